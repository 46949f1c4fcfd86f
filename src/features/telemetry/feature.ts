import type { Feature } from "../../manage/feature/Feature.ts"

export const telemetry: Feature = { name: "telemetry" }
