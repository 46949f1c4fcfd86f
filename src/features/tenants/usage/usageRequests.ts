// Declares the requests about usage between nodes, and responds to them.
import { Effect } from "effect"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { ManagedNode } from "../../../manage/server/ManagedNode.ts"
import { usageLogOf } from "./UsageLog.ts"
import type { Day, UsageRecord } from "./UsageRecord.ts"

export interface DayRange {
  readonly from: Day
  readonly until: Day | undefined
}

export const usageDays = requestKind<DayRange, ReadonlyArray<Day>>("usage days")
/** The request is the prefix of the keys. */
export const usageRecords = requestKind<string, ReadonlyArray<UsageRecord>>("usage records")
/** The response comes when the records are on disk. */
export const movedUsage = requestKind<ReadonlyArray<UsageRecord>, boolean>("moved usage")

/** Records that move could be missed on both nodes. */
const unlessLeaving = ({ clusteredNode }: ManagedNode) =>
  Effect.suspend(() =>
    clusteredNode?.state === "leaving" ? Effect.fail({ message: "it leaves the cluster" }) : Effect.void
  )

export const ownDays = Effect.fnUntraced(function* (node: ManagedNode, { from, until }: DayRange) {
  yield* unlessLeaving(node)
  usageLogOf(node).beforeRead.emit()
  return yield* usageLogOf(node).days(from, until)
})

export const ownRecords = (node: ManagedNode, prefix: string) =>
  Effect.tap(usageLogOf(node).read(prefix), unlessLeaving(node))
