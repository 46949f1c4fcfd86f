import type { Feature } from "../../manage/feature/Feature.ts"
import { settings } from "./settings.ts"

export const homeAssistant: Feature = { name: "homeAssistant", settings }
