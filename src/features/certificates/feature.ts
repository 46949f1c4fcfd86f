import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { settings } from "./settings/index.ts"

export const certificates: Feature = { name: "certificates", settings, management }
