// Declares the requests about usage between nodes, and responds to them.
import { Effect } from "effect"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { Day } from "../../../metrics/ledger/UsageCalendar.ts"
import { UsageLogService } from "./UsageLogService.ts"
import type { UsageRecord } from "./UsageRecord.ts"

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
const unlessLeaving = ({ clusteredNode }: Parts<"clusteredNode">) =>
  Effect.suspend(() =>
    clusteredNode?.state === "leaving" ? Effect.fail({ message: "it leaves the cluster" }) : Effect.void
  )

export const ownDays = Effect.fnUntraced(
  function* (node: Parts<"clusteredNode" | "extensions">, { from, until }: DayRange) {
    const usage = yield* node.extensions.load(UsageLogService)
    yield* unlessLeaving(node)
    usage.beforeRead.emit()
    return yield* usage.days(from, until)
  }
)

export const ownRecords = (node: Parts<"clusteredNode" | "extensions">, prefix: string) =>
  node.extensions.load(UsageLogService).pipe(
    Effect.flatMap((usage) => usage.read(prefix)),
    Effect.tap(unlessLeaving(node))
  )
