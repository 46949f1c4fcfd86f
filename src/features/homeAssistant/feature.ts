import type { Feature } from "../../manage/feature/Feature.ts"
import { settings } from "./homeAssistant.ts"

export const homeAssistant: Feature = { name: "homeAssistant", settings }
