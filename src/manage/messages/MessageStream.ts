// Subscribes at the router for one event stream of the HTTP API. The stream has no session. The messages wait here
// until the reader has room.
// Invariants: the queue has a limit in bytes. Messages above it are dropped, and the reader learns how many messages
// are missing and where. After a change of the access rules the subscriptions are checked again before the next message
// is sent.
import type { Message } from "../../mqtt/Message.ts"
import type { RetainedReading } from "../../retain/RetainedCursor.ts"
import type { Route } from "../../router/Route.ts"
import type { Subscriber, Subscription } from "../../router/Subscriber.ts"

type Entry =
  | { readonly _tag: "Message"; readonly message: Message; readonly isRetained: boolean }
  | { readonly _tag: "Dropped"; readonly count: number }
  | { readonly _tag: "End"; readonly reason: string }
  /** The search went through many retained messages without a match. It continues in another turn. */
  | { readonly _tag: "Pause" }

/** The memory of a waiting message besides its packet. */
const bytesPerMessage = 100

/** One search step visits this many nodes of the retained tree, which takes about 0.1 ms. */
const cursorSteps = 2_000

/** Taken entries stay in the array until there are this many, because moving the others costs time. */
const keptTaken = 1_024

export interface StreamOptions {
  readonly clientId: string
  readonly subscriptions: ReadonlyArray<Subscription>
  readonly maxBytes: () => number
  readonly now: () => number
  readonly onDropped: () => void
}

export class MessageStream implements Subscriber {
  readonly clientId: string
  readonly connected = true
  readonly subscriptions: ReadonlyArray<Subscription>
  /** Says whether the reader may read this topic. Null if the rules allow every topic that the filters match. */
  mayRead: ((topic: string) => boolean) | null = null
  private readonly options: StreamOptions
  private readonly retained: Array<RetainedReading> = []
  /** The waiting messages. A number in the queue says how many messages were dropped at that point. */
  private queue: Array<Message | number> = []
  private taken = 0
  private bytes = 0
  private onArrival: (() => void) | undefined
  private endedBecause: string | undefined

  constructor(options: StreamOptions) {
    this.options = options
    this.clientId = options.clientId
    this.subscriptions = options.subscriptions
  }

  get hasRoom(): boolean {
    return this.endedBecause === undefined && this.bytes * 2 <= this.options.maxBytes()
  }

  deliver(message: Message, _route: Route): void {
    if (this.endedBecause !== undefined) return
    if (this.mayRead !== null && !this.mayRead(message.topic)) return
    const size = sizeOf(message)
    // A message that is larger than the whole queue still fits into an empty one.
    if (this.bytes > 0 && this.bytes + size > this.options.maxBytes()) {
      this.options.onDropped()
      const last = this.queue.at(-1)
      if (typeof last === "number") this.queue[this.queue.length - 1] = last + 1
      else this.queue.push(1)
      return
    }
    message.detach()
    this.bytes += size
    this.queue.push(message)
    this.arrived()
  }

  /** These messages come before all others. */
  addRetained(cursor: RetainedReading): void {
    this.retained.push(cursor)
  }

  /** The reader gets the waiting messages first, and then this reason. */
  end(reason: string): void {
    this.endedBecause ??= reason
    this.arrived()
  }

  /** The reader gets this reason, and none of the messages that wait. */
  endNow(reason: string): void {
    this.retained.length = this.taken = this.bytes = 0
    this.queue = []
    this.end(reason)
  }

  /** Returns undefined if no entry waits. Then `whenArrived` says when to ask again. */
  take(): Entry | undefined {
    const now = this.options.now()
    for (let [cursor] = this.retained; cursor !== undefined; [cursor] = this.retained) {
      const message = cursor.next(cursorSteps)
      if (message !== undefined && (this.mayRead === null || this.mayRead(message.topic))) {
        return { _tag: "Message", message, isRetained: true }
      }
      if (message !== undefined) continue
      if (!cursor.done) return { _tag: "Pause" }
      this.retained.shift()
    }
    while (this.taken < this.queue.length) {
      const next = this.queue[this.taken++]
      if (this.taken >= keptTaken && this.taken * 2 >= this.queue.length) {
        this.queue = this.queue.slice(this.taken)
        this.taken = 0
      }
      if (next === undefined) break
      if (typeof next === "number") return { _tag: "Dropped", count: next }
      this.bytes -= sizeOf(next)
      // The rules may have changed since the message came.
      const isReadable = this.mayRead === null || this.mayRead(next.topic)
      if (isReadable && !next.isExpired(now)) return { _tag: "Message", message: next, isRetained: false }
    }
    this.queue = []
    this.taken = 0
    return this.endedBecause === undefined ? undefined : { _tag: "End", reason: this.endedBecause }
  }

  /** Calls back once, when there is something to take. */
  whenArrived(callback: () => void): void {
    this.onArrival = callback
    if (this.taken < this.queue.length || this.endedBecause !== undefined) this.arrived()
  }

  private arrived(): void {
    const arrived = this.onArrival
    this.onArrival = undefined
    arrived?.()
  }
}

const sizeOf = ({ end, start }: Message): number => end - start + bytesPerMessage
