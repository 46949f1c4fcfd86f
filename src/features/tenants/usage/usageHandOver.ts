// Gives other members the usage records that they ask for, and moves those of a node that leaves to another member.
// They never keep a node from leaving. A record keeps its key, so a repeated or interrupted move counts nothing twice.
import { Effect } from "effect"
import type { RestoredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { asRefused } from "../../../manage/errors.ts"
import type { ManagedNode } from "../../../manage/server/ManagedNode.ts"
import { usageLogOf } from "./UsageLog.ts"
import { dayOf, type UsageRecord } from "./UsageRecord.ts"
import { movedUsage, ownDays, ownRecords, usageDays, usageRecords } from "./usageRequests.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { giveToFirst } from "../../../manage/cluster/giveToFirst.ts"

type Failing<A> = Effect.Effect<A, { readonly message: string }>

/** Call this before the first link is up. */
export const usageHandOver = ({ requests }: RestoredNode, started: () => ManagedNode | undefined) => {
  const served = <Request, Response>(respond: (broker: ManagedNode, request: Request) => Failing<Response>) =>
  (
    request: Request
  ) => {
    const broker = started()
    if (broker === undefined) throw new Error("the node is starting")
    return Effect.runPromise(Effect.mapError(respond(broker, request), asRefused))
  }
  requests.serve(usageDays, served(ownDays))
  requests.serve(usageRecords, served(ownRecords))
  requests.serve(movedUsage, served(takeOver))

  return Effect.fnUntraced(function* (receivers: () => ReadonlyArray<string>) {
    const broker = started()
    if (broker === undefined) return
    const { log, scheduler: { clock } } = broker.services
    const usage = usageLogOf(broker)
    usage.beforeMove.emit()
    const today = dayOf(clock.toSystemTime(clock.now()))
    yield* Effect.gen(function* () {
      for (const day of yield* usage.days()) {
        const records = yield* usage.read(day)
        // The members that have taken over this node's messages count their stored bytes from now on.
        const emptied = (one: UsageRecord) => ({ ...one, at: one.at + 1, held_bytes: 0, retained_bytes: 0 })
        const moved = day === today ? records.map(emptied) : records
        yield* giveToFirst(receivers(), (peer) => requests.ask(movedUsage, peer, moved))
        usage.remove(records)
      }
    }).pipe(
      Effect.catch(({ message: reason }) =>
        Effect.sync(() => log.warning("cluster: the usage of tenants is not handed over", { reason }, upkeepFailed))
      )
    )
  })
}

const takeOver = Effect.fnUntraced(function* (broker: ManagedNode, records: ReadonlyArray<UsageRecord>) {
  const { clusteredNode, services: { journal } } = broker
  if (clusteredNode?.state !== "member") return yield* Effect.fail({ message: "it leaves too" })
  const usage = usageLogOf(broker)
  for (const record of records) usage.put(record)
  if (!usage.save()) return yield* Effect.fail({ message: "its store takes no changes" })
  yield* awaitBatch(journal, journal.barrier())
  return true
})
