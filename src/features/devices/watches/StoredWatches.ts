// Keeps what the watches know as records of this node's store: the topics, what is late, and when the node has run.
// Nothing waits for a write, and a broker without messages writes nothing. All times are in ms on the broker's clock.
import { Effect, Schema } from "effect"
import type { Work } from "../../../base/otp/inSlices.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { TokenBucket } from "../../../base/std/TokenBucket.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import type { Journal } from "../../../store/Journal.ts"
import { jsonCodec } from "../../../store/RecordKind.ts"
import { loader, recordState, watchedTopicsKind, watchStateKind } from "../../../store/StoredState.ts"
import { topicEvents, type TopicRow, type WatchedTopics } from "./WatchedTopics.ts"

const Times = Schema.Array(Schema.Tuple([Schema.String, Schema.Finite]))
const State = Schema.Struct({
  runs: Schema.Array(Schema.Tuple([Schema.Finite, Schema.Finite])),
  late_devices: Times,
  late_topics: Times,
  expected: Times
})
export type WatchState = typeof State.Type

const stateCodec = jsonCodec(State)
const topicsCodec = jsonCodec(Schema.Array(Schema.Tuple([Schema.String, Schema.Literals(topicEvents), Schema.Finite])))

/** After a restart, further late devices or topics are reported again when the grace period ends. */
export const maxStored = 1_000
const topicsPerRecord = 500
/** A write costs one token, and another one for each `bytesPerToken`. That makes at most 6 MB a day. */
const tokenMillis = 15 * 60_000
const bytesPerToken = 64 * 1024
const spareTokens = 20
/** New times alone are written this rarely, and use no spare tokens. */
const timesMillis = 60 * 60_000

export class StoredWatches {
  state: WatchState = { runs: [], late_devices: [], late_topics: [], expected: [] }
  /** True if `state` has changed in more than its runs. */
  isStateUnsaved = false
  private readonly journal: Journal
  private readonly topics: WatchedTopics
  private readonly budget: TokenBucket
  private savedAt: number
  private records = 0

  constructor(journal: Journal, topics: WatchedTopics, now: number) {
    this.journal = journal
    this.topics = topics
    this.budget = new TokenBucket(1000 / tokenMillis, spareTokens, now)
    this.savedAt = now
  }

  restore(node: Parts<"engine" | "losses">) {
    const takeTopics = loader(topicsCodec.decode, (rows) => rows.forEach((row) => this.topics.merge(...row)))
    return recordState(node, {
      [watchStateKind]: loader(stateCodec.decode, (state) => this.state = state),
      [watchedTopicsKind]: (row) => {
        // A damaged record leaves a gap in the keys.
        this.records = Math.max(this.records, Number(row.key) + 1 || 0)
        return takeTopics(row)
      }
    }).restore.pipe(Effect.map(() => void (this.topics.unsaved = "nothing")))
  }

  /** `hasTraffic`: times of devices have changed, so the length of this run is worth a write. */
  isDue(now: number, hasTraffic: boolean): boolean {
    const { budget, journal, topics: { unsaved } } = this
    if (!journal.storesLazyRecords) return false
    if (this.isStateUnsaved || unsaved === "topics") return budget.waitMillis(now) === 0
    return (hasTraffic || unsaved === "times") && now - this.savedAt >= timesMillis && budget.isFull(now)
  }

  /** All records join one batch, so the runs never claim more than the topics know. */
  *save(state: WatchState, now: number): Work<void> {
    const { journal, topics } = this
    const values: Array<Uint8Array> = []
    const hasTopics = topics.unsaved !== "nothing"
    topics.unsaved = "nothing"
    this.isStateUnsaved = false
    let rows: Array<TopicRow> = []
    for (const { at, event, topic } of hasTopics ? atMost(topics.all.size, topics.all.values()) : []) {
      if (rows.push([topic, event, Math.round(at)]) < topicsPerRecord) continue
      values.push(Buffer.from(JSON.stringify(rows)))
      rows = []
      yield topicsPerRecord
    }
    if (rows.length > 0) values.push(Buffer.from(JSON.stringify(rows)))
    if (hasTopics) {
      for (const [index, value] of values.entries()) journal.putRecordLazily(watchedTopicsKind, String(index), value)
      for (let index = values.length; index < this.records; index++) {
        journal.deleteRecordLazily(watchedTopicsKind, String(index))
      }
      this.records = values.length
    }
    const value = Buffer.from(JSON.stringify(state))
    journal.putRecordLazily(watchStateKind, "state", value)
    this.budget.owe(1 + sumOf([value, ...values], ({ length }) => length) / bytesPerToken, now)
    this.savedAt = now
  }
}
