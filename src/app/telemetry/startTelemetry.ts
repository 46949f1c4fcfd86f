// Starts the export to a collector of OpenTelemetry if the environment names one. Otherwise it loads nothing.
import { Effect, type Scope } from "effect"
import { openTelemetrySettings } from "../../config/openTelemetry.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"

/** An error in the variables or in the exporter never keeps the broker from starting. */
export const startTelemetry = (broker: ManagedNode): Effect.Effect<void, never, Scope.Scope> =>
  Effect.suspend(() => {
    const settings = openTelemetrySettings()
    if (settings === undefined) return Effect.void
    const { log } = broker.services
    for (const error of settings.errors) log.warning("variable of OpenTelemetry ignored", { fault: error })
    return Effect.promise(() => import("./exportTelemetry.ts")).pipe(
      Effect.flatMap(({ exportTelemetry }) => exportTelemetry(broker, settings)),
      // The text of the defect may contain a value, such as a password in OTEL_EXPORTER_OTLP_HEADERS.
      Effect.catchDefect((defect) =>
        Effect.sync(() =>
          log.error("OpenTelemetry export not started", {
            reason: defect instanceof Error ? defect.name : "unknown",
            remedy: "check the values of the variables OTEL_*"
          })
        )
      )
    )
  })
