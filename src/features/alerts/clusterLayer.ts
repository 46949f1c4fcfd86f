// Moves the alerts of a node that leaves to another member. Those about lost messages stay active there, and the others
// join its history. They never keep a node from leaving.
import { Effect, Layer } from "effect"
import { randomUUID } from "node:crypto"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import { giveToFirst } from "../../manage/cluster/giveToFirst.ts"
import { addHooks, ownCluster } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { type Alert, isLoss, thisNode } from "../../metrics/Alerts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import { alertOfRecord, type AlertRecord, recordOfAlert } from "./alertRecord.ts"

/** The response comes when the alerts are on disk. A repeated request has the same `move`. */
const alertRecords = requestKind<{ readonly move: string; readonly records: ReadonlyArray<AlertRecord> }, boolean>(
  "alerts"
)

const recordsAtOnce = 200
const maxRemembered = 10_000

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const { requests } = yield* ownCluster
  const node = yield* parts("alertKinds", "currentSettings", "journal", "log", "scheduler")
  const { alertKinds, currentSettings: { node: { name } }, journal, log, log: { alerts }, scheduler: { clock } } = node
  /** The counts of the alerts that have arrived, so that a repeated request adds only the difference. */
  const arrived = new BoundedMap<string, number>(maxRemembered, { unshared: "only a member that leaves adds entries" })
  requests.serve(alertRecords, ({ move, records }) => {
    for (const record of records) {
      const key = `${move} ${record.id}`
      const count = record.count - (arrived.get(key) ?? 0)
      if (count <= 0 && arrived.has(key)) continue
      arrived.set(key, record.count)
      alerts.take(alertOfRecord({ ...record, count }, clock, alertKinds))
    }
    return Effect.runPromise(Effect.as(awaitBatch(journal, journal.barrier()), true))
  })

  const asMoved = (alert: Alert): AlertRecord => {
    const subject = alert.subject === thisNode ? name : alert.subject
    const endedAt = alert.endedAt ?? (isLoss(alert) ? undefined : clock.now())
    const node = endedAt === undefined ? undefined : alert.node ?? name
    return recordOfAlert({ ...alert, subject, endedAt, node }, clock)
  }

  let move = randomUUID()

  const warn = (reason: string) => {
    for (const { count, detail, kind, subject } of alerts.active.filter(isLoss)) {
      const fields = { kind: kind.name, subject, count, detail, reason }
      log.always("warning", "cluster: an alert about lost messages is not handed over", fields)
    }
    log.warning("cluster: alerts not handed over", { reason }, raisedBeside)
  }

  const afterHandOvers = Effect.fnUntraced(function* (receivers: () => ReadonlyArray<string>) {
    const all = [...alerts.active.filter(isLoss), ...alerts.ended, ...alerts.active.filter((one) => !isLoss(one))]
    for (let at = 0; at < all.length; at += recordsAtOnce) {
      const some = all.slice(at, at + recordsAtOnce)
      const records = some.map(asMoved)
      yield* giveToFirst(receivers(), (peer) => requests.ask(alertRecords, peer, { move, records }))
      move = randomUUID()
      for (const [index, alert] of some.entries()) alerts.remove(alert, records[index]?.count)
    }
  }, Effect.catch(({ message }) => Effect.sync(() => warn(message))))
  yield* addHooks({ afterHandOvers })
}))
