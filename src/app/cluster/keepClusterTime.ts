// Stores how far the cluster's time is ahead of the broker's clock. A node that starts may serve clients before it reaches
// the node with the fastest clock. Without the record, these connections and changes would lose against earlier ones.
import { Effect } from "effect"
import type { ClusterTime } from "../../cluster/replicas/ClusterTime.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { DurableStore } from "../store/openStore.ts"
import { clockKind } from "../store/StoredClock.ts"

const key = "cluster"
/** Earlier releases would take a plain number for the offset of their own clock. */
const unit = " ms"

export const keepClusterTime = Effect.fnUntraced(function* (time: ClusterTime, { engine, journal }: DurableStore) {
  if (engine === undefined) return
  yield* eachRecord(engine, clockKind, (row) => {
    if (row.key === key) time.restore(Number.parseInt(Buffer.from(row.value).toString()))
  })
  time.onOffset = (millis) => journal.putRecord(clockKind, key, Buffer.from(`${Math.floor(millis)}${unit}`))
})
