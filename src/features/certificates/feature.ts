import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"

export const certificates: Feature = { name: "certificates", management }
