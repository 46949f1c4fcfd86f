// Hands the logs of this node's streams over to other members, and takes theirs. A log keeps its id and its offsets, so
// the positions of readers stay valid. It travels in parts, and the receiver commits each before it responds.
// Invariant: a log is closed before it is copied. It is deleted only when a member that is not giving it away itself has
// committed all of it. A crash or a lost response leaves two copies, and `dropCopy` later deletes one.
import { Effect, Result, Schedule, Semaphore } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { type LogRow, readLog, type Segment, writeLog } from "../../broker/stream/log/records.ts"
import { StreamLog } from "../../broker/stream/log/StreamLog.ts"
import type { Stream } from "../../broker/stream/Stream.ts"
import type { Streams } from "../../broker/stream/Streams.ts"
import type { Engine } from "../../store/Engine.ts"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { highWatermarkOf } from "../../store/Space.ts"
import type { HandOver, Receivers } from "../../store/StoredState.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import type { Bus, BusPart, Peer } from "../Bus.ts"
import type { PeerRequests } from "../requests/PeerRequests.ts"
import { requestKind } from "../requests/RequestKind.ts"

export interface StreamNode {
  readonly links: Bus
  readonly requests: PeerRequests
  readonly lifecycle: { readonly state: "member" | "leaving" | "left"; readonly isStopping: boolean }
}

interface Options {
  readonly streams: Streams
  readonly node: StreamNode
  readonly engine: Pick<Engine, "space" | "usedBytes"> | undefined
}

/** Without a `part`, the request is an offer and changes nothing. */
interface Request {
  readonly log: string
  readonly row: LogRow
  /** The size of the whole log. */
  readonly bytes: number
  /** The sender's clock. Each store has its own, and the messages keep their age. */
  readonly steadyNow: number
  /** The last part has no segment. `block` is the number of the first of `blocks`. */
  readonly part: { readonly index: number; readonly segment?: Segment; readonly block: number } | undefined
  /** A damaged block stays missing, so that readers are told. */
  readonly blocks: ReadonlyArray<Uint8Array | undefined>
}

/** `bytes` is the size of the stream on the receiver. */
type Response = { readonly hasLog: boolean; readonly bytes: number } | { readonly message: string }

const blocksAtOnce = 64
/** A part gets this time, and a further millisecond for each KiB. */
const partMillis = 10_000
/** An incomplete copy is deleted with its link, or after this time without a part. */
const maxIdleSeconds = 300

const logRequest = requestKind<Request, Response>("stream log", {
  // A full segment may end with a message of the largest size that MQTT allows.
  maxBytes: 264 * 1024 * 1024,
  request: {
    write: ({ blocks, row, ...head }) => {
      const to = new RecordWriter()
      to.text(JSON.stringify({ ...head, sizes: blocks.map((block) => block?.length) }))
      to.data(writeLog(row))
      for (const block of blocks) if (block !== undefined) to.raw(block)
      return to.written()
    },
    read: (bytes) => {
      const from = new RecordReader(bytes)
      const { sizes, ...head }: Request & { sizes: Array<number | null> } = JSON.parse(from.text())
      return {
        ...head,
        row: readLog(from.data()),
        blocks: sizes.map((size) => size === null ? undefined : from.take(size))
      }
    }
  }
})

interface Arrival {
  readonly log: StreamLog
  /** The lead of this broker's clock over the sender's. */
  readonly ahead: number
  nextPart: number
  idleSeconds: number
}

export class LogHandOver implements HandOver, BusPart {
  private readonly options: Options
  private readonly streams: Streams
  /** A node sends one log at a time. */
  private readonly turn = Semaphore.makeUnsafe(1)
  /** By their senders. */
  private readonly arrivals = new Map<string, Arrival>()

  constructor(options: Options) {
    this.options = options
    this.streams = options.streams
    options.node.requests.serve(logRequest, (request, { peer, signal }) => {
      const response = this.take(peer, request)
      if ("message" in response) this.discard(peer)
      const stored = Effect.match(this.committed, {
        onSuccess: () => response,
        onFailure: ({ message }) => ({ message })
      })
      return Effect.runPromise(stored, { signal })
    })
  }

  private readonly committed = Effect.suspend(() => {
    const { journal } = this.streams.parts
    return awaitBatch(journal, journal.barrier())
  })

  onSecond(): void {
    for (const [peer, arrival] of this.arrivals) if (++arrival.idleSeconds > maxIdleSeconds) this.discard(peer)
    for (const stream of [...this.streams.all(), ...this.streams.ofTenants.checked]) {
      stream.hasSpareLog &&= this.options.node.lifecycle.state !== "member"
    }
  }

  // --- the sender --------------------------------------------------------------------------------------------------

  held(): number {
    return sumOf(this.streams.withParts(), ({ logs }) => sumOf(logs.values(), (log) => log.messages))
  }

  /** The open log goes last, and also if it is empty. It proves to LogCatalog.ts that nothing has stayed behind. */
  readonly move = Effect.fnUntraced({ self: this }, function* (this: LogHandOver, receivers: Receivers) {
    const isOpen = ({ row }: StreamLog) => Number(row.state === "open")
    const moveStream = (stream: Stream) =>
      Effect.forEach(
        [...stream.logs.values()].filter((log) => !stream.isSpare(log)).sort((one, other) =>
          isOpen(one) - isOpen(other)
        ),
        (log) =>
          this.deleteAfter(stream, log, this.place(stream, log, receivers)).pipe(
            Effect.retry({ times: 2, schedule: Schedule.spaced(200) })
          )
      )
    // The log of a declared stream stands for the parts of its tenants, so it stays if one of them does.
    yield* Effect.forEach([...this.streams.ofTenants.values()], moveStream, { discard: true })
    const results = yield* Effect.forEach(this.streams.all(), (stream) => Effect.result(moveStream(stream)))
    const failed = results.find(Result.isFailure)
    if (failed !== undefined) return yield* Effect.fail(failed.failure)
  })

  /** Deletes a closed log if the peer has it too. */
  dropCopy(stream: Stream, log: StreamLog, peer: string) {
    return this.deleteAfter(stream, log, Effect.map(this.ask(peer, log), ({ hasLog }) => hasLog))
  }

  private deleteAfter(
    stream: Stream,
    log: StreamLog,
    isElsewhere: Effect.Effect<boolean, { readonly message: string }>
  ) {
    return Effect.gen({ self: this }, function* () {
      stream.moving = log
      if (stream.logs.get(log.id) !== log || !(yield* isElsewhere)) return
      // A reader that found this log half deleted would skip messages that the receiver has.
      stream.logs.delete(log.id)
      stream.revision++
      log.change({ state: "partial" })
      while (log.segments.length > 0) {
        log.deleteOldest()
        yield* this.committed
      }
    }).pipe(
      Effect.ensuring(Effect.sync(() => {
        if (!stream.logs.has(log.id)) log.delete()
        stream.moving = undefined
      })),
      Effect.andThen(this.committed),
      this.turn.withPermits(1)
    )
  }

  /** Copies the log to the receiver that has the least of its stream, unless one has the log already. */
  private place(stream: Stream, log: StreamLog, receivers: Receivers) {
    return Effect.gen({ self: this }, function* () {
      const offers = yield* Effect.forEach(receivers(), (peer) => Effect.result(this.ask(peer, log)), {
        concurrency: "unbounded"
      })
      const [best] = offers.filter(Result.isSuccess).map(({ success }) => success)
        .sort((one, other) => Number(other.hasLog) - Number(one.hasLog) || one.bytes - other.bytes)
      if (best === undefined) {
        return yield* Effect.fail(
          offers.find(Result.isFailure)?.failure ?? { message: "no member can take the history" }
        )
      }
      if (log.row.state === "open") {
        stream.closeOwnLog()
        stream.hasSpareLog = true
      }
      yield* this.committed
      const { expiredBefore } = log.row
      let index = 0
      for (const segment of best.hasLog ? [] : [...log.segments]) {
        for (let block = 0; block <= segment.blocks; block += blocksAtOnce) {
          const count = Math.min(blocksAtOnce, segment.blocks + 1 - block)
          const blocks = yield* this.streams.parts.blocks.read(log.id, segment.first, block, count)
          yield* this.ask(best.peer, log, { index: index++, segment, block }, blocks)
        }
      }
      if (log.row.expiredBefore !== expiredBefore) {
        return yield* Effect.fail({ message: "the stream was cleared meanwhile" })
      }
      return (yield* this.ask(best.peer, log, best.hasLog ? undefined : { index, block: 0 })).hasLog
    })
  }

  private ask(peer: string, log: StreamLog, part?: Request["part"], blocks: Request["blocks"] = []) {
    const limitMillis = partMillis + sumOf(blocks, (block) => (block?.length ?? 0) >> 10)
    return Effect.promise((signal) => {
      const request = {
        log: log.id,
        row: log.row,
        bytes: log.bytes,
        steadyNow: this.streams.parts.steadyNow(),
        part,
        blocks
      }
      return this.options.node.requests.ask(logRequest, peer, request, { limitMillis, signal })
    }).pipe(Effect.flatMap((result) => {
      const response = "error" in result ? { message: result.reason } : result.response
      return "message" in response
        ? Effect.fail({ message: `${peer} does not take the stream ${log.row.stream}: ${response.message}` })
        : Effect.succeed({ ...response, peer })
    }))
  }

  // --- the receiver ------------------------------------------------------------------------------------------------

  linkDown({ name }: Peer): void {
    this.discard(name)
  }

  private take(peer: string, { blocks, bytes, log: id, part, row, steadyNow }: Request): Response {
    const { node, streams, streams: { arriving, parts } } = this.options
    const stream = streams.find(row.stream)
    const present = stream?.logs.get(id)
    const accepted = { hasLog: present !== undefined, bytes: stream?.bytes ?? 0 }
    if (node.lifecycle.state !== "member" || stream?.moving?.id === id) {
      return { message: "it hands its own history over" }
    }
    if (present !== undefined) {
      // A restored backup may have continued a log that had moved.
      return row.isTombstone || present.segmentsEnd >= row.segmentsEnd
        ? accepted
        : { message: "it has a shorter copy of a log" }
    }
    if (part === undefined || part.index === 0) this.discard(peer)
    if (!this.hasRoom(bytes - (this.arrivals.get(peer)?.log.bytes ?? 0))) {
      return { message: "its store has no space for it" }
    }
    if (part === undefined) return accepted
    if (part.index === 0 && !arriving.has(id)) {
      const log = new StreamLog(id, row, parts)
      const ahead = parts.steadyNow() - steadyNow
      log.change({ state: "partial", origin: row.origin || peer, deletedBehind: row.deletedBehind - ahead })
      arriving.set(id, log)
      this.arrivals.set(peer, { log, ahead, nextPart: 0, idleSeconds: 0 })
    }
    const arrival = this.arrivals.get(peer)
    if (arrival?.log.id !== id || arrival.nextPart++ !== part.index) return { message: "the transfer was interrupted" }
    arrival.idleSeconds = 0
    const { block, segment } = part
    if (segment === undefined) {
      this.arrivals.delete(peer)
      arriving.delete(id)
      streams.streamOf(row.stream).inherit(arrival.log)
      return { ...accepted, hasLog: true }
    }
    if (block === 0) arrival.log.putSegment({ ...segment, behind: segment.behind - arrival.ahead })
    for (const [nth, one] of blocks.entries()) {
      if (one !== undefined) parts.blocks.put(id, segment.first, block + nth, one)
    }
    return accepted
  }

  /** Above its watermark, the store would delete history. */
  private hasRoom(bytes: number): boolean {
    const { space, usedBytes = 0 } = this.options.engine ?? {}
    return bytes === 0 || usedBytes + bytes < highWatermarkOf(space?.limitBytes ?? Infinity)
  }

  private discard(peer: string): void {
    const log = this.arrivals.get(peer)?.log
    if (log === undefined) return
    log.delete()
    this.arrivals.delete(peer)
    this.streams.arriving.delete(log.id)
  }
}
