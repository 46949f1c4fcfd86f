// Keeps what the watches know as records of this node's store: the topics, what is late, and when the node has run.
// Nothing waits for a write, and a broker without messages writes nothing. All times are in ms on the broker's clock.
import { Effect, Schema } from "effect"
import { hash } from "node:crypto"
import type { Work } from "../../../base/otp/inSlices.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { fnv1a, mixed } from "../../../base/std/hash.ts"
import { TokenBucket } from "../../../base/std/TokenBucket.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import type { Journal } from "../../../store/Journal.ts"
import { jsonCodec } from "../../../store/RecordKind.ts"
import { loader, recordState, watchedTopicsKind, watchStateKind } from "../../../store/StoredState.ts"
import { Report } from "../gateways/Report.ts"
import { Placement } from "./Failures.ts"
import { Enrolled } from "./Roster.ts"
import { Reading } from "./values/Reading.ts"
import { topicEvents, type TopicRow, topicRow, type WatchedTopics } from "./WatchedTopics.ts"

const Times = Schema.Array(Schema.Tuple([Schema.String, Schema.Finite]))
const Placements = Schema.Array(Schema.Tuple([Schema.String, Placement]))
const State = Schema.Struct({
  runs: Schema.Array(Schema.Tuple([Schema.Finite, Schema.Finite])),
  late_devices: Times,
  late_topics: Times,
  expected: Times,
  failed_devices: Placements,
  failed_topics: Placements,
  failed_values: Schema.optionalKey(Placements),
  roster: Schema.Array(Schema.Tuple([Schema.String, Enrolled]))
})
type WatchState = typeof State.Type
type ListName = Exclude<keyof WatchState, "runs">
type Lists = {
  readonly [Name in ListName]: ReadonlyArray<ReadonlyMap<string, NonNullable<WatchState[Name]>[number][1]>>
}

const stateCodec = jsonCodec(State)
const Detail = Schema.optionalKey(Schema.Union([Schema.String, Report, Reading]))
const topicsCodec = jsonCodec(
  Schema.Array(Schema.Tuple([Schema.String, Schema.Literals(topicEvents), Schema.Finite, Detail]))
)

/** The lists are spread over records by the hash of each name, so that a change rewrites only one of them. */
const rowsPerPart = 1_000
/** The first write of a large fleet must not hold up the next ones for a day. */
const maxTokensOfLists = 4
const topicsPerRecord = 500
/** A write costs one token, and another one for each `bytesPerToken`. That makes at most 6 MB a day. */
const tokenMillis = 15 * 60_000
const bytesPerToken = 64 * 1024
const spareTokens = 20
/** New times alone are written this rarely, and use no spare tokens. */
const timesMillis = 60 * 60_000

export class StoredWatches {
  /** True if the lists have changed. */
  isStateUnsaved = false
  private readonly journal: Journal
  private readonly topics: WatchedTopics
  private readonly budget: TokenBucket
  private savedAt: number
  private records = 0
  /** The digest of each part that the store has, by its key. */
  private readonly digests = new Map<string, string>()

  constructor(journal: Journal, topics: WatchedTopics, now: number) {
    this.journal = journal
    this.topics = topics
    this.budget = new TokenBucket(1000 / tokenMillis, spareTokens, now)
    this.savedAt = now
  }

  restore(node: Parts<"engine" | "losses">, takePart: (part: WatchState) => void) {
    const takeTopics = loader(topicsCodec.decode, (rows) => rows.forEach((row) => this.topics.merge(...row)))
    return recordState(node, {
      [watchStateKind]: (row) => {
        this.digests.set(row.key, hash("sha256", row.value))
        return loader(stateCodec.decode, takePart)(row)
      },
      [watchedTopicsKind]: (row) => {
        // A damaged record leaves a gap in the keys.
        this.records = Math.max(this.records, Number(row.key) + 1 || 0)
        return takeTopics(row)
      }
    }).restore.pipe(Effect.map(() => void (this.topics.unsaved = "nothing")))
  }

  /** `hasTraffic`: times of devices have changed, so the length of this run is worth a write. */
  isDue(now: number, hasTraffic: boolean, isUrgent: boolean): boolean {
    const { budget, journal, topics: { unsaved } } = this
    if (!journal.admission.storesLazyRecords) return false
    if (isUrgent) return true
    if (this.isStateUnsaved || unsaved === "topics") return budget.waitMillis(now) === 0
    return (hasTraffic || unsaved === "times") && now - this.savedAt >= timesMillis && budget.isFull(now)
  }

  /** All records join one batch, so the runs never claim more than the topics know. */
  *save(runs: WatchState["runs"], lists: Lists, now: number): Work<void> {
    const parts = yield* partsOf(runs, lists)
    const { journal, topics } = this
    const values: Array<Uint8Array> = []
    const hasTopics = topics.unsaved !== "nothing"
    topics.unsaved = "nothing"
    this.isStateUnsaved = false
    let rows: Array<TopicRow> = []
    for (const one of hasTopics ? atMost(topics.all.size, topics.all.values()) : []) {
      if (rows.push(topicRow(one, Math.round(one.at))) < topicsPerRecord) continue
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
    const tokensOfLists = Math.min(maxTokensOfLists, this.writeParts(parts) / bytesPerToken)
    this.budget.owe(1 + tokensOfLists + sumOf(values, ({ length }) => length) / bytesPerToken, now)
    this.savedAt = now
  }

  /** Returns the bytes of those that have changed. */
  private writeParts(parts: ReadonlyMap<string, Part>): number {
    const { digests, journal } = this
    for (const key of digests.keys()) {
      if (!parts.has(key) && digests.delete(key)) journal.deleteRecordLazily(watchStateKind, key)
    }
    const changed = [...parts].filter(([key, { digest }]) => digests.get(key) !== digest)
    for (const [key, { digest, value }] of changed) {
      digests.set(key, digest)
      journal.putRecordLazily(watchStateKind, key, value)
    }
    return sumOf(changed, ([, { value }]) => value.length)
  }
}

interface Part {
  readonly value: Uint8Array
  readonly digest: string
}

/** The first part has the runs. */
function* partsOf(runs: WatchState["runs"], lists: Lists): Work<ReadonlyMap<string, Part>> {
  const rows = sumOf(Object.values(lists).flat(), ({ size }) => size)
  const length = 2 ** Math.ceil(Math.log2(Math.max(1, rows / rowsPerPart)))
  const spread = Array.from(
    { length },
    () => new Map<string, Array<unknown>>(Object.keys(lists).map((name) => [name, []]))
  )
  for (const [name, tables] of Object.entries(lists)) {
    for (const table of tables) {
      for (const row of table) {
        spread[mixed(fnv1a(row[0])) % length]?.get(name)?.push(row)
        yield 1
      }
    }
  }
  const parts = new Map<string, Part>()
  for (const [index, part] of spread.entries()) {
    const value = Buffer.from(JSON.stringify({ runs: index === 0 ? runs : [], ...Object.fromEntries(part) }))
    parts.set(`part ${index}`, { value, digest: hash("sha256", value) })
    yield rows / length
  }
  return parts
}
