// Restores the alerts of a node, and stores their changes.
import { Effect, Layer } from "effect"
import { parts } from "../../manage/feature/parts.ts"
import { StoredAlerts } from "./StoredAlerts.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const { alertKinds, engine, losses, monitor, services } = yield* parts(
    "alertKinds",
    "engine",
    "losses",
    "monitor",
    "services"
  )
  const { journal, log, scheduler } = services
  const stored = yield* StoredAlerts.restore(log.alerts, { engine, losses, journal }, scheduler.clock, alertKinds)
  monitor.afterRound.listen(stored.saveDue)
}))
