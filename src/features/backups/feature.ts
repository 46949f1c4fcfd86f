import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { settings } from "./settings.ts"

export const backups: Feature = { name: "backups", settings, management }
