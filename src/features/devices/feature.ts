import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { settings } from "./settings/index.ts"

export const devices: Feature = { name: "devices", settings, management }
