// One reader of a stream. It reads the logs of all nodes and merges them by time. The past and the present come from
// the same logs, so there is neither a gap nor a duplicate between them. Plain code: a session takes messages in its
// turn, and the HTTP API uses `next`.
// Invariant: a message is given out only when each other log has a later one, or has reached its end after this message
// had come. So a publisher's messages stay in order if it moves to another node, unless its former node is absent.
import { Effect } from "effect"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import type { Stream } from "../Stream.ts"
import { findLast } from "./findLast.ts"
import { LogCursor, type LogReader } from "./LogCursor.ts"
import type { LogRequestName, LogRequests, LossCause, LossReason, Responses, Subject } from "./LogSource.ts"
import type { Position } from "./Position.ts"
import type { Sources } from "./Sources.ts"
import type { Clocks, StreamMessage } from "./StreamMessage.ts"

/** The seconds after which a node is asked again for its logs: if it is absent or has none, and otherwise. */
const soonSeconds = 1
const laterSeconds = 15

export interface CursorOptions {
  readonly subject: Subject
  /** The cursor changes it. */
  readonly position: Position
  /** Later messages are not read, in ms since 1970. */
  readonly until: number
  /** Readers with the same owner share their turns. */
  readonly owner: Owner
  /** Says whether the reader would deliver a message. Only those count for "lastN". */
  readonly delivers?: (message: StreamMessage) => boolean
  /** `next` takes this off the topics. */
  readonly mountpoint?: string
  /** `next` skips the messages of these topics. */
  readonly hides?: ((topic: string) => boolean) | undefined
  /** Called when `take` may have a result. Without it, the cursor does not wait for new messages. */
  readonly wake?: (() => void) | undefined
}

export interface StreamLoss {
  readonly node: string
  readonly reason: LossReason
  readonly cause?: LossCause
  /** An operator has deleted the messages. */
  readonly isCleared?: true
}

export interface MissingNode {
  readonly node: string
  readonly reason: string
}

export interface CursorPage {
  readonly messages: ReadonlyArray<StreamMessage>
  /** True if the nodes that respond have no further message in the range. */
  readonly isAtEnd: boolean
  readonly missing: ReadonlyArray<MissingNode>
  readonly losses: ReadonlyArray<StreamLoss>
}

interface NodeState {
  /** False while the cursor waits for the list of the node's logs. Nothing is given out meanwhile. */
  isSettled: boolean
  /** The revision of the stream in the node's last response. */
  revision: number
  absence: string | undefined
  /** The tick since which the stream gets no new messages of the filter on this node. Infinity: it gets them. */
  removedAt: number
  /** The seconds until the next question for the logs. */
  asksIn: number
  cancelSeek: (() => void) | undefined
}

export interface CursorParts extends Clocks {
  readonly sources: Sources
  readonly stream: Stream
  readonly isRemoved: (message: StreamMessage) => boolean
  readonly onClose: (cursor: StreamCursor) => void
}

export class StreamCursor implements LogReader {
  readonly owner: Owner
  readonly subject: Subject
  readonly position: Position
  readonly until: number
  readonly sources: Sources
  readonly clocks: Clocks
  private readonly options: CursorOptions
  private readonly parts: CursorParts
  private readonly nodes = new Map<string, NodeState>()
  private logs: ReadonlyArray<LogCursor> = []
  private losses: Array<StreamLoss> = []
  /** The logs whose last question has timed out. */
  private stalled: Set<string> | undefined = undefined
  private unsettled = 0
  /** True if a log may have reached a node after that node has listed its logs. */
  private isListStale = false
  private hasListed = false
  private ticks = 0
  private wake: (() => void) | undefined
  /** Set while the start of the last messages is searched. */
  private cancelSearch: (() => void) | undefined = undefined
  private isClosed = false

  constructor(options: CursorOptions, parts: CursorParts) {
    this.options = options
    this.parts = this.clocks = parts
    this.owner = options.owner
    this.subject = options.subject
    this.position = options.position
    this.until = options.until
    this.sources = parts.sources
    this.wake = options.wake
    if (this.position.last === 0) this.meetNodes()
    else {
      const search = this.sources.search(options.owner, findLast({ ...options, ...parts }))
      this.cancelSearch = this.sources.fork(Effect.map(search, () => {
        this.cancelSearch = undefined
        this.meetNodes()
      }))
    }
  }

  // --- for the reader ----------------------------------------------------------------------------------------------

  /** Returns the next message, unless `accepts` leaves it for later. If there is none, the cursor asks for more. */
  take(accepts?: (message: StreamMessage) => boolean): StreamMessage | undefined {
    const { isRemoved, stream } = this.parts
    for (;;) {
      const message = this.takeAny(accepts)
      if (message === undefined) return undefined
      if (isRemoved(message)) continue
      stream.totals.read++
      return message
    }
  }

  private takeAny(accepts?: (message: StreamMessage) => boolean): StreamMessage | undefined {
    if (!this.isReady) return undefined
    let earliest: LogCursor | undefined
    for (const log of this.logs) if (log.time < (earliest?.time ?? Infinity)) earliest = log
    if (earliest === undefined) return void this.askForMore()
    let isSure = true
    for (const log of this.logs) {
      if (!log.isEmpty || log.endedAt > earliest.cameAt || log.isFinal) continue
      log.read()
      isSure = false
    }
    return isSure ? earliest.take(accepts) : undefined
  }

  /** Brings the position up to date. `next` and `close` do this by themselves. */
  notePosition(): void {
    for (const log of this.logs) log.notePosition()
  }

  /** Returns the oldest loss that the reader has not been told of. Ask for it before `take`. */
  takeLoss(): StreamLoss | undefined {
    return this.losses.shift()
  }

  /** True if the position has passed a loss that the reader has not taken. */
  get hasLoss(): boolean {
    return this.losses.length > 0
  }

  /**
   * Undefined unless the stream has stopped keeping the filter on this node, and the reader has got the rest. Then it
   * returns the nodes that still keep it.
   */
  checkRemoval(): ReadonlyArray<string> | undefined {
    if (!this.isRemovedHere || !this.isAtEnd) return undefined
    const keeps = (node: string) => this.removedAt(node) === Infinity
    const unsure = this.logs.filter(({ endedAt, node }) => !keeps(node) && endedAt < this.removedAt(node))
    for (const log of unsure) log.read()
    if (unsure.length > 0 || [...this.nodes.values()].some(({ absence, cancelSeek }) => cancelSeek && !absence)) {
      return undefined
    }
    return [...this.nodes].flatMap(([node, { absence }]) => absence === undefined && keeps(node) ? node : [])
  }

  private removedAt(node: string): number {
    return this.nodes.get(node)?.removedAt ?? Infinity
  }

  get isRemovedHere(): boolean {
    return this.removedAt(this.sources.self) < Infinity
  }

  /** True if the nodes that respond have no further message at the moment. */
  get isAtEnd(): boolean {
    return this.isReady && this.logs.every(({ endedAt, isEmpty }) => isEmpty && endedAt > 0)
  }

  /** True if the range is over, and the nodes that respond have no further message in it. */
  get isFinished(): boolean {
    return this.isAtEnd && this.parts.now() > this.until && this.logs.every(({ isFinal }) => isFinal)
  }

  get missing(): ReadonlyArray<MissingNode> {
    return [...this.nodes].flatMap(([node, { absence }]) => absence === undefined ? [] : { node, reason: absence })
  }

  /**
   * Waits for up to `limit` messages, or fewer if their sizes reach `maxBytes`. The page is empty only at the end.
   * Only for a cursor without `wake`.
   */
  next(limit: number, maxBytes = 1024 * 1024): Effect.Effect<CursorPage> {
    return Effect.callback<CursorPage>((resume) => {
      const messages: Array<StreamMessage> = []
      let bytes = 0
      const fill = (): void => {
        while (messages.length < limit && bytes < maxBytes) {
          const message = this.take()
          if (message === undefined && !this.isAtEnd) return
          if (message === undefined) break
          if (this.options.hides?.(message.topic) === true) continue
          message.unmount(this.options.mountpoint ?? "")
          messages.push(message)
          bytes += message.bytes
        }
        this.wake = undefined
        this.notePosition()
        resume(
          Effect.succeed({ messages, isAtEnd: this.isAtEnd, missing: this.missing, losses: this.losses.splice(0) })
        )
      }
      this.wake = fill
      fill()
    })
  }

  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.cancelSearch?.()
    for (const node of this.nodes.keys()) this.leave(node)
    this.parts.onClose(this)
  }

  private get isReady(): boolean {
    return this.unsettled === 0 && this.nodes.size > 0
  }

  private askForMore(): void {
    this.meetNodes()
    for (const log of this.logs) {
      if (log.endedAt === 0) log.read()
      else if (this.options.wake !== undefined) log.watch(this.until - this.parts.now())
    }
  }

  // --- nodes -------------------------------------------------------------------------------------------------------

  /** Called every second. Only a cursor that waits for new messages asks an absent node again. */
  onSecond(): void {
    if (this.cancelSearch !== undefined || this.options.wake === undefined) return
    this.meetNodes()
    for (const [node, state] of this.nodes) if (--state.asksIn === 0) this.seek(node, state)
  }

  /** Asks all nodes for their logs again within a second. */
  seekSoon(): void {
    for (const state of this.nodes.values()) state.asksIn = Math.min(state.asksIn, soonSeconds)
  }

  /** See `Streams.relist`. */
  relist(returned = ""): void {
    if (this.cancelSearch !== undefined) return
    // Cancels the requests on the former link of the node. Their errors would mark it as absent again.
    // A range without `wake` keeps its order, and names the node as missing.
    if (this.options.wake !== undefined) this.leave(returned)
    this.isListStale = true
    this.meetNodes()
  }

  private relistIfStale(): void {
    if (!this.isListStale || this.unsettled > 0) return
    this.isListStale = false
    const present = [...this.nodes].filter(([, { absence }]) => absence === undefined)
    this.unsettled = present.length
    for (const [node, state] of present) {
      state.isSettled = false
      this.seek(node, state)
    }
  }

  private meetNodes(): void {
    const { nodes } = this.sources
    for (const node of this.nodes.keys()) {
      if (nodes.includes(node)) continue
      this.leave(node)
      this.nodes.delete(node)
    }
    for (const node of nodes) {
      if (this.nodes.has(node)) continue
      const state = {
        isSettled: false,
        revision: 0,
        absence: undefined,
        removedAt: Infinity,
        asksIn: 0,
        cancelSeek: undefined
      }
      this.nodes.set(node, state)
      this.unsettled++
      this.seek(node, state)
    }
    this.relistIfStale()
  }

  private seek(node: string, state: NodeState): void {
    const { position, subject, until } = this
    const { beganAt, since } = position
    const question = { ...subject, since, until, beganAt, known: [...position.offsets.keys()] }
    state.cancelSeek?.()
    state.asksIn = 0
    state.cancelSeek = this.ask(node, "seek", question, ({ logs, isKept = logs.length > 0 }) => {
      position.beganAt ||= Math.max(0, this.parts.now())
      state.removedAt = isKept ? Infinity : Math.min(state.removedAt, this.tick())
      this.settle(state, logs.length === 0 || (isKept && this.isRemovedHere) ? soonSeconds : laterSeconds, undefined)
      const isOpen = (id: string) => this.logs.some(({ log }) => log === id)
      for (const { log, start } of logs) {
        // While a log moves, two nodes have it.
        if (isOpen(log)) continue
        if (!position.offsets.has(log)) {
          position.makeRoom(isOpen)
          position.move(log, start)
        }
        this.logs = [...this.logs, new LogCursor(this, node, log, position.offsets.get(log) ?? start)]
      }
      // A removed stream leaves no log when it has expired. So nobody knows whether the reader had got all of it.
      const isGone = this.isReady && this.isRemovedHere && this.logs.length + this.missing.length === 0
      if (!this.hasListed && isGone && position.offsets.size > 0) this.lost(this.sources.self, "expired", undefined)
      this.hasListed ||= this.isReady
    })
  }

  private settle(state: NodeState, asksIn: number, absence: string | undefined): void {
    if (!state.isSettled) this.unsettled--
    Object.assign(state, { isSettled: true, absence, asksIn, cancelSeek: undefined })
  }

  /** Ends all questions to the node. Its offsets stay in the position, so its messages can follow later. */
  private leave(node: string, absence?: string): void {
    const state = this.nodes.get(node)
    const leaving = this.logs.filter((log) => log.node === node)
    this.logs = this.logs.filter((log) => log.node !== node)
    for (const log of leaving) log.close()
    state?.cancelSeek?.()
    // Another node may have its logs now.
    if (state?.absence === undefined || absence === undefined) this.isListStale = true
    if (state !== undefined) this.settle(state, soonSeconds, absence)
  }

  /**
   * A silent link recovers without an event. So a question has to wait in it, or the cursor would skip a node that is
   * back. A log that times out twice in a row waits for `onSecond`, so that the other logs get their turn.
   */
  private seekAfterTimeout(node: string, log: string | undefined): void {
    const state = this.nodes.get(node)
    if (state === undefined || this.options.wake === undefined) return
    if (log !== undefined) {
      this.stalled ??= new Set()
      if (this.stalled.has(log)) return
      this.stalled.add(log)
    }
    this.seek(node, state)
  }

  // --- for its logs ------------------------------------------------------------------------------------------------

  tick(): number {
    return ++this.ticks
  }

  ask<Kind extends LogRequestName>(
    node: string,
    kind: Kind,
    question: LogRequests[Kind],
    done: (response: Responses[Kind]) => void
  ): () => void {
    const asking = this.sources.ask({ owner: this.owner, node }, kind, question)
    const log = "log" in question ? question.log : undefined
    return this.sources.fork(Effect.match(asking, {
      onSuccess: (response) => {
        if (log !== undefined) this.stalled?.delete(log)
        const state = this.nodes.get(node)
        const { revision }: { readonly revision?: number; readonly [other: string]: unknown } = response
        if (state !== undefined && revision !== undefined && revision !== state.revision) {
          state.revision = revision
          this.isListStale = true
        }
        done(response)
        this.relistIfStale()
        this.wake?.()
      },
      onFailure: ({ isTimeout, lacksLog, reason }) => {
        this.leave(node, lacksLog ? undefined : reason)
        if (isTimeout) this.seekAfterTimeout(node, log)
        this.meetNodes()
        this.wake?.()
      }
    }))
  }

  lost(node: string, reason: LossReason, cause: LossCause | undefined, isCleared = false): void {
    if (this.losses.some((one) => one.node === node && one.reason === reason && one.cause === cause)) return
    this.parts.stream.totals.losses++
    this.losses.push({ node, reason, ...(cause && { cause }), ...(isCleared && { isCleared }) })
  }
}
