// Telemetry: the export of metrics and traces to a collector of OpenTelemetry.
import { Context } from "effect"
import { processEnvironment } from "../../config/environment.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import { IsEmbedded } from "../../manage/feature/HostProgram.ts"

export const telemetry: Feature = {
  name: "telemetry",
  extensions: [{
    noun: "telemetry",
    phase: "ready",
    inRecovery: true,
    isNeeded: (_settings, _node, context) =>
      !Context.get(context, IsEmbedded) && Object.keys(processEnvironment()).some((name) => name.startsWith("OTEL_")),
    load: () => import("./layer.ts")
  }]
}
