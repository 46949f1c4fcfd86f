// Acts on the marks of a store whose database has gone back in time (store/Rewind.ts), once its sessions are read.
// Invariant: a mark is deleted in the batch that stores its alert and its effect on the sessions, or in a later one.
import { Effect } from "effect"
import { timeText } from "../../base/terminal/render.ts"
import { restoreStale } from "../../broker/session/outgoing/StaleIdentifiers.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { commitsLost } from "../../store/alerts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { RecordRow } from "../../store/Engine.ts"
import { readRewind, type Rewind, rewindKind } from "../../store/Rewind.ts"
import type { Core } from "../start/startCore.ts"
import type { DurableStore } from "./openStore.ts"

/** Runs before any session moves or gets a client. Call its result when the sessions have begun. */
export const reportRewinds = Effect.fnUntraced(
  function* ({ services, sessions }: Core, { engine, journal }: DurableStore) {
    const marks: Array<RecordRow> = []
    yield* eachRecord(engine, rewindKind, (row) => marks.push(row))
    if (marks.length === 0) return () => {}
    // A subscription with QoS 2 may be among the lost commits, so this concerns every session.
    for (const { durable } of sessions.ofClients()) restoreStale(durable, { staleFrom: 1 })
    const { log, settings } = services
    const rewinds = marks.map(readRewind)
    const certain = rewinds.filter(({ isUnchecked }) => isUnchecked !== true)
    const span = spanOf(certain.length > 0 ? certain : rewinds)
    const cause = certain.length > 0
      ? "The database has gone back in time."
      : `An asynchronous standby was promoted, and ${settings.node.name} failed before it could check its commits.`
    log.error(
      "store: the database has lost commits, or may have, and the broker goes on",
      { cause, span },
      raisedBeside
    )
    return () => {
      const message = `${cause} Messages and other changes that were acknowledged ${span} may be lost.`
      log.alerts.report(commitsLost, thisNode, message)
      for (const session of sessions.ofClients()) session.save()
      for (const { key } of marks) journal.deleteRecord(rewindKind, key)
    }
  }
)

/** Several nodes may have marked the store, each by its own clock. The text has whole seconds, so it rounds outwards. */
const spanOf = (rewinds: ReadonlyArray<Rewind>): string => {
  const times = rewinds.flatMap(({ from, until }) => [from, until])
  const [from, until] = [Math.min(...times), timeText(Math.ceil(Math.max(...times) / 1000) * 1000)]
  return from === 0 ? `before ${until}` : `from ${timeText(from)} until ${until}`
}
