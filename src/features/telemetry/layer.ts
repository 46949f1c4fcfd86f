// Starts the export if the environment names a collector. An error in the variables or in the exporter never keeps the
// broker from starting.
import { Effect, Layer } from "effect"
import { parts } from "../../manage/feature/parts.ts"
import { setupProblem, upkeepFailed } from "../../metrics/generalAlerts.ts"
import { openTelemetrySettings } from "./openTelemetry.ts"

export const layer = Layer.effectDiscard(
  Effect.flatMap(parts("counters", "currentSettings", "log", "recorders"), (broker) => {
    const settings = openTelemetrySettings()
    if (settings === undefined) return Effect.void
    const { log } = broker
    for (const error of settings.errors) {
      log.warning("variable of OpenTelemetry ignored", { fault: error }, setupProblem)
    }
    return Effect.promise(() => import("./exportTelemetry.ts")).pipe(
      Effect.flatMap(({ exportTelemetry }) => exportTelemetry(broker, settings)),
      // The text of the defect may contain a value, such as a password in OTEL_EXPORTER_OTLP_HEADERS.
      Effect.catchDefect((defect) =>
        Effect.sync(() =>
          log.error("OpenTelemetry export not started", {
            reason: defect instanceof Error ? defect.name : "unknown",
            remedy: "check the values of the variables OTEL_*"
          }, upkeepFailed)
        )
      )
    )
  })
)
