import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { settings } from "./usage/settings.ts"

export const tenants: Feature = { name: "tenants", settings, management }
