// Remembers which logs the other members have, with one record for each stream and member. If a member is gone or has
// restarted, and no node has one of its logs, this node writes a tombstone. Readers meet that like any other gap.
// Invariant: a log counts as lost only when all members have responded. If it turns up again, its tombstone is deleted.
import { Effect, Latch, Option, Schema } from "effect"
import { historyDamaged } from "../../broker/stream/alerts.ts"
import { holderKind, tombstoneOf } from "../../broker/stream/log/records.ts"
import type { LogSource } from "../../broker/stream/reading/LogSource.ts"
import type { Stream } from "../../broker/stream/Stream.ts"
import { forever } from "../../broker/stream/streamFilter.ts"
import type { Streams } from "../../broker/stream/Streams.ts"
import type { RecordRow } from "../../store/Engine.ts"
import type { BusPart, MemberChange, MembersListener, Peer } from "../Bus.ts"
import type { LogHandOver, StreamNode } from "./LogHandOver.ts"

interface Options {
  readonly streams: Streams
  readonly node: StreamNode
  /** The other workers of this node. */
  readonly workers: ReadonlyArray<string>
  readonly sourceOf: (member: string) => LogSource
  readonly handOver: LogHandOver
}

/** The logs of a member in one of its runs. `missing` are those of earlier runs that it has no longer. */
const MemberLogs = Schema.Struct({
  stream: Schema.String,
  member: Schema.String,
  epoch: Schema.Number,
  logs: Schema.Array(Schema.String),
  missing: Schema.Array(Schema.String)
})
type MemberLogs = typeof MemberLogs.Type
const decodeMemberLogs = Schema.decodeUnknownOption(Schema.fromJsonString(MemberLogs))

/** A member is asked on each new link, and then at this interval. */
const refreshSeconds = 60
/** A worker near its share asks about so many others for their sizes in a second. */
const workersPerSecond = 4
const maxMissing = 1_024

export class LogCatalog implements BusPart, MembersListener {
  private readonly options: Options
  private readonly holdings = new Map<string, MemberLogs>()
  /** The keys of the holdings that need no question at the moment. */
  private readonly fresh = new Set<string>()
  private readonly upToDate = Latch.makeUnsafe(true)
  /** See `RemoteSources`. */
  readonly settled = this.upToDate.await
  /** The members that have come or gone since the running survey began. */
  private readonly changed = new Set<string>()
  private isSurveying = false
  private isComparing = false
  private seconds = 0
  /** Before the cluster runs, the stored members may not have been read, and would look removed. */
  private hasStarted = false

  constructor(options: Options) {
    this.options = options
  }

  restore({ key, value }: RecordRow): boolean {
    return Option.isSome(
      Option.map(decodeMemberLogs(Buffer.from(value).toString()), (one) => this.holdings.set(key, one))
    )
  }

  streamsOf(member: string): ReadonlyArray<string> {
    return [...this.holdings.values()].flatMap((one) => one.member === member ? one.stream : [])
  }

  linkUp({ name }: Pick<Peer, "name">): void {
    if (this.options.streams.all().length === 0) return
    this.changed.add(name)
    this.upToDate.closeUnsafe()
    this.survey()
    this.options.streams.relist(name)
  }

  tick(): void {
    this.hasStarted = true
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.linkUp({ name })
  }

  onSecond(): void {
    const { node, streams, workers } = this.options
    if (++this.seconds % refreshSeconds === 0) this.fresh.clear()
    for (const { bytes, name, share } of streams.all()) {
      if (bytes < share / 2 || this.seconds % Math.ceil(workers.length / workersPerSecond) !== 0) continue
      for (const worker of workers) this.fresh.delete(`${name}/${worker}`)
    }
    if (workers.length > 0) this.compareParts()
    for (const one of this.holdings.values()) {
      if (node.lifecycle.state === "left" || streams.find(one.stream) === undefined) {
        this.record({ ...one, logs: [], missing: [] })
      }
    }
    if (this.hasStarted && streams.all().length > 0) this.survey()
  }

  /** The workers share the limit of a tenant's part. The catalog has no entries of parts, so it asks for their sizes. */
  private compareParts(): void {
    const { streams, workers } = this.options
    if (this.isComparing || this.seconds % Math.ceil(workers.length / workersPerSecond) !== 0) return
    const large = streams.ofTenants.checked.filter(({ bytes, share }) => bytes >= share / 2)
    if (large.length === 0) return
    const compare = (stream: Stream) =>
      Effect.forEach(workers, (worker) =>
        Effect.map(this.list(stream, worker, []), (response) => {
          if (response !== undefined) stream.bytesOfWorkers.set(worker, response.bytes ?? 0)
        }))
    this.isComparing = true
    streams.sources.fork(Effect.ensuring(
      Effect.forEach(large, compare, { concurrency: 8, discard: true }),
      Effect.sync(() => this.isComparing = false)
    ))
  }

  private get isActive(): boolean {
    return this.options.node.lifecycle.state === "member" && !this.options.node.lifecycle.isStopping
  }

  private survey(): void {
    if (this.isSurveying) return
    this.isSurveying = true
    const { node: { links }, streams } = this.options
    const surveyStream = (stream: Stream) => {
      for (const member of this.changed) this.fresh.delete(`${stream.name}/${member}`)
      const due = [...links.peers.keys()].filter((member) => !this.fresh.has(`${stream.name}/${member}`))
      const refreshed = Effect.forEach(due, (member) => this.refresh(stream, member), { concurrency: "unbounded" })
      return Effect.andThen(refreshed, this.search(stream))
    }
    const rounds = Effect.gen({ self: this }, function* () {
      // The other parts of the cluster learn of the change first.
      yield* Effect.yieldNow
      do {
        const surveys = this.isActive ? streams.all().map(surveyStream) : []
        this.changed.clear()
        yield* Effect.all(surveys, { concurrency: "unbounded" })
      } while (this.changed.size > 0)
    })
    streams.sources.fork(Effect.ensuring(
      rounds,
      Effect.sync(() => {
        this.isSurveying = false
        this.upToDate.openUnsafe()
      })
    ))
  }

  /** Undefined if the member does not respond. Readers name it as missing then, and the next survey asks again. */
  private list({ name: stream }: Stream, member: string, known: ReadonlyArray<string>) {
    const asking = this.options.sourceOf(member).ask("seek", { stream, filter: "#", since: forever, known })
    return Effect.orElseSucceed(asking, () => undefined)
  }

  private readonly refresh = Effect.fnUntraced(
    { self: this },
    function* (this: LogCatalog, stream: Stream, member: string) {
      const { node: { links }, workers } = this.options
      const key = `${stream.name}/${member}`
      const epoch = links.peers.get(member)?.epoch
      const response = yield* this.list(stream, member, [])
      if (response === undefined || epoch === undefined || epoch !== links.peers.get(member)?.epoch) return
      if (workers.includes(member)) stream.bytesOfWorkers.set(member, response.bytes ?? 0)
      const logs = response.logs.flatMap(({ isExpendable, log }) => isExpendable ? [] : log)
      // The member leaves, or lacks the stream in its settings.
      if (logs.length === 0) return
      this.fresh.add(key)
      const before = this.holdings.get(key)
      // Within one run, a member gives up only logs that have moved or expired.
      const former = before === undefined ? [] : [...before.missing, ...before.epoch === epoch ? [] : before.logs]
      const missing = former.filter((log) => !logs.includes(log)).slice(0, maxMissing)
      this.record({ stream: stream.name, member, epoch, logs, missing })
      for (const log of logs) this.found(stream, log, member)
    }
  )

  private found(stream: Stream, id: string, member: string): void {
    const { handOver, streams: { parts, sources } } = this.options
    stream.delete(tombstoneOf(id))
    const copy = stream.logs.get(id)
    if (copy?.row.state === "open") stream.closeOwnLog() // This store is a backup from before the log moved.
    if (copy === undefined || stream.moving !== undefined) return
    // If both nodes ask at the same time, both refuse. So the one with the first name waits.
    const dropping = Effect.delay(handOver.dropCopy(stream, copy, member), member < sources.self ? 0 : 15_000)
    sources.fork(
      Effect.catch(
        dropping,
        ({ message: reason }) =>
          Effect.sync(() => parts.log.info("stream: the second copy of a log stays", { stream: stream.name, reason }))
      )
    )
  }

  /** Asks all members for the logs whose holder is gone or lacks them. */
  private readonly search = Effect.fnUntraced({ self: this }, function* (this: LogCatalog, stream: Stream) {
    const { node: { links }, streams } = this.options
    const members = streams.sources.nodes.slice(1)
    for (const holding of [...this.holdings.values()].filter((one) => one.stream === stream.name)) {
      const { epoch, logs, member, missing } = holding
      const isMember = members.includes(member)
      const sought = isMember ? missing : [...missing, ...logs]
      if (sought.length === 0 || !members.every((one) => links.peers.has(one))) continue
      const seen = new Set(stream.logs.keys())
      // A log that moves meanwhile can escape one round.
      for (let round = 0; round < 2 && !sought.every((log) => seen.has(log)); round++) {
        const responses = yield* Effect.forEach(members, (one) => this.list(stream, one, sought), {
          concurrency: "unbounded"
        })
        if (responses.includes(undefined) || this.changed.size > 0 || !this.isActive) return
        for (const response of responses) for (const { log } of response?.logs ?? []) seen.add(log)
        for (const log of stream.logs.keys()) seen.add(log)
      }
      this.record({ ...holding, logs: isMember ? logs : [], missing: [] })
      const [lost] = sought.filter((log) => !seen.has(log)).sort()
      if (lost === undefined) continue
      if (!seen.has(tombstoneOf(lost))) stream.addTombstone(lost, member, epoch)
      streams.parts.log.warning(
        "stream: the history of a member is gone",
        { stream: stream.name, node: member },
        historyDamaged
      )
      streams.relist()
    }
  })

  private record(holding: MemberLogs): void {
    const { journal } = this.options.streams.parts
    const [key, text] = [`${holding.stream}/${holding.member}`, JSON.stringify(holding)]
    if (holding.logs.length === 0) {
      this.holdings.delete(key)
      this.fresh.delete(key)
      journal.deleteRecord(holderKind, key)
    } else if (text !== JSON.stringify(this.holdings.get(key))) {
      this.holdings.set(key, holding)
      journal.putRecord(holderKind, key, Buffer.from(text))
    }
  }
}
