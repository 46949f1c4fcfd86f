// Traces: follows live what clients send and get.
import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { TracerService } from "./TracerService.ts"

export const trace: Feature = {
  name: "trace",
  management,
  extensions: [{
    noun: "trace",
    phase: "core",
    provides: TracerService,
    isNeeded: () => false,
    load: () => import("./layer.ts")
  }]
}
