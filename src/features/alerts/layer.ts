// Restores the alerts of a node, and stores their changes.
import { Effect, Layer } from "effect"
import { addHooks } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { StoredAlerts } from "./StoredAlerts.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const node = yield* parts("alertKinds", "clock", "engine", "journal", "log", "losses")
  const stored = yield* StoredAlerts.restore(node.log.alerts, node, node.clock, node.alertKinds)
  yield* addHooks({ afterChecks: stored.saveDue, status: ({ channels }) => ({ channels: channels.length }) })
}))
