// Traces: follows live what clients send and get.
import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"

export const trace: Feature = {
  name: "trace",
  management
}
