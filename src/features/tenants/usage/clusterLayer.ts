// Gives other members the usage records that they ask for, and moves those of a node that leaves to another member.
// They never keep a node from leaving. A record keeps its key, so a repeated or interrupted move counts nothing twice.
// It also records the gap that a lost store leaves.
import { Effect, Layer } from "effect"
import { ascending } from "../../../base/std/collections.ts"
import { giveToFirst } from "../../../manage/cluster/giveToFirst.ts"
import { asRefused } from "../../../manage/errors.ts"
import { addHooks, ownCluster } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { dayOf } from "../../../metrics/ledger/UsageCalendar.ts"
import { leaseOf } from "../../../store/shared/HeldLease.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { usageGapKind } from "./UsageGap.ts"
import { UsageLogService } from "./UsageLogService.ts"
import type { UsageRecord } from "./UsageRecord.ts"
import { movedUsage, ownDays, ownRecords, usageDays, usageRecords } from "./usageRequests.ts"

type Failing<A> = Effect.Effect<A, { readonly message: string }>

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const { membership, requests, routes } = yield* ownCluster
  const broker = yield* parts("builtIn", "clusteredNode", "engine", "extensions", "journal", "log", "scheduler")
  const onAbsent = (name: string) => {
    // A store with a lease is still adopted.
    if (leaseOf(broker.engine)?.watch.row(name) === undefined) noteGap(broker, name)
  }
  routes.parts.replaced.onCertain.listen((name) => noteGap(broker, name))
  membership.onRemove.listen(onAbsent)
  membership.listen({ memberChanged: (name, status) => void (status === "forgotten" && onAbsent(name)) })
  const usage = yield* broker.extensions.load(UsageLogService)
  const served =
    <Request, Response>(respond: (node: typeof broker, request: Request) => Failing<Response>) => (request: Request) =>
      Effect.runPromise(Effect.mapError(respond(broker, request), asRefused))
  requests.serve(usageDays, served(ownDays))
  requests.serve(usageRecords, served(ownRecords))
  requests.serve(movedUsage, served(takeOver))

  const afterHandOvers = Effect.fnUntraced(function* (receivers: () => ReadonlyArray<string>) {
    const { log, scheduler: { clock } } = broker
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
  yield* addHooks({ afterHandOvers })
}))

const noteGap = (
  { builtIn, scheduler: { clock } }: Parts<"builtIn" | "scheduler">,
  name: string
): void => {
  if (!builtIn.tenants.wereUsed) return
  const gaps = builtIn.records.of(usageGapKind)
  // The latest gap covers the days of all earlier ones.
  const [oldest] = [...gaps.all()].sort((one, other) => ascending(one.until, other.until))
  if (oldest !== undefined && !gaps.hasRoomFor(name)) gaps.remove(oldest.name)
  const today = dayOf(clock.toSystemTime(clock.now()))
  if ((gaps.find(name)?.until ?? "") < today) gaps.put({ name, until: today })
}

const takeOver = Effect.fnUntraced(
  function* (broker: Parts<"clusteredNode" | "extensions" | "journal">, records: ReadonlyArray<UsageRecord>) {
    const { clusteredNode, journal } = broker
    if (clusteredNode?.state !== "member") return yield* Effect.fail({ message: "it leaves too" })
    const usage = yield* broker.extensions.load(UsageLogService)
    for (const record of records) usage.put(record)
    if (!usage.save()) return yield* Effect.fail({ message: "its store takes no changes" })
    yield* awaitBatch(journal, journal.barrier())
    return true
  }
)
