// Subscribes at the router for one event stream of the HTTP API. The stream has no session. The messages wait here
// until the reader has room.
// Invariants: the queue has a limit in bytes. Messages above it are dropped, and the reader learns how many messages
// are missing and where. After a change of the access rules the subscriptions are checked again before the next message
// is sent. A message of a shared group that the reader does not get goes back to the group.
import type { RetainedReading } from "../../broker/retain/RetainedTree.ts"
import type { Route, Subscriber } from "../../broker/router/Route.ts"
import type { Subscription } from "../../broker/router/Subscription.ts"
import type { Groups } from "../../broker/session/groups/Groups.ts"
import {
  costOf,
  littleBytes,
  type MemoryHolder,
  MemoryUsage,
  partOf,
  sizeOf
} from "../../broker/session/outgoing/MemoryHolder.ts"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import { noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"

type Entry =
  | { readonly _tag: "Message"; readonly message: Message; readonly isRetained: boolean }
  | { readonly _tag: "Dropped"; readonly count: number }
  | { readonly _tag: "End"; readonly reason: string }
  /** The search went through many retained messages without a match. It continues in another turn. */
  | { readonly _tag: "Pause" }

interface Waiting {
  readonly message: Message
  readonly route: Route
}

/** The memory of a waiting message besides its packet. */
const bytesPerMessage = 100

/** One search step visits this many nodes of the retained tree, which takes about 0.1 ms. */
const cursorSteps = 2_000

/** Taken entries stay in the array until there are this many, because moving the others costs time. */
const keptTaken = 1_024

export interface StreamOptions {
  readonly clientId: string
  readonly subscriptions: ReadonlyArray<Subscription>
  readonly groups: Pick<Groups, "passOn" | "wakeQueuesOf">
  /** While this many messages wait, shared groups give the reader no more with QoS 1 or 2. */
  readonly window: number
  readonly maxBytes: () => number
  readonly now: () => number
  /** `limit` is the setting whose limit was reached. */
  readonly onDropped: (limit: string) => void
  /** Without it, the waiting messages are charged to nobody and never dropped for memory. */
  readonly account?: Pick<SessionServices, "ledger" | "memory"> & { readonly owner: Owner }
}

export class MessageStream implements MemoryHolder, Subscriber {
  readonly owner: Owner
  readonly clientId: string
  connected = true
  readonly subscriptions: ReadonlyArray<Subscription>
  /** Says whether the reader may read this topic. Null if the rules allow every topic that the filters match. */
  mayRead: ((topic: string) => boolean) | null = null
  private readonly options: StreamOptions
  private readonly retained: Array<RetainedReading> = []
  /** The waiting messages. A number in the queue says how many messages were dropped at that point. */
  private queue: Array<Waiting | number | undefined> = []
  private taken = 0
  private bytes = 0
  private onArrival: (() => void) | undefined
  private endedBecause: string | undefined

  constructor(options: StreamOptions) {
    this.options = options
    this.clientId = options.clientId
    this.subscriptions = options.subscriptions
    this.owner = options.account?.owner ?? noOwner
    options.account?.memory.add(this)
  }

  hasRoom(message?: Message): boolean {
    const { account, window } = this.options
    const isBehind = message?.qos !== 0 &&
      this.queue.length - this.taken >= (account?.memory.isFull === true ? 1 : window)
    if (!this.connected || isBehind) return false
    return this.exceededLimit(message === undefined ? this.bytes : sizeOf(message)) === undefined
  }

  private exceededLimit(packetBytes: number): string | undefined {
    const { bytes, options: { account, maxBytes } } = this
    // A message that is larger than the whole queue still fits into an empty one.
    if (bytes > 0 && bytes + packetBytes + bytesPerMessage > maxBytes()) return "http.stream_buffer"
    // A reader that keeps up loses nothing because others have used up the quota.
    return bytes <= littleBytes ? undefined : account?.ledger.exceededQuota("queued_bytes", this.owner, packetBytes)
  }

  deliver(message: Message, route: Route): void {
    if (this.endedBecause !== undefined) return
    if (this.mayRead !== null && !this.mayRead(message.topic)) return
    const limit = this.exceededLimit(sizeOf(message))
    if (limit !== undefined) {
      this.options.onDropped(limit)
      return this.addGap(1)
    }
    message.detach()
    this.charge(message, 1)
    this.queue.push({ message, route })
    this.options.account?.memory.watch()
    this.arrived()
  }

  private addGap(count: number): void {
    const last = this.queue.at(-1)
    if (typeof last === "number") this.queue[this.queue.length - 1] = last + count
    else this.queue.push(count)
  }

  private charge(message: Message, sign: 1 | -1): void {
    const { account } = this.options
    this.bytes += sign * (sizeOf(message) + bytesPerMessage)
    account?.ledger.held.queued_bytes.add(this.owner, sign * sizeOf(message))
    if (sign > 0) account?.memory.hold(message)
    else account?.memory.release(message)
  }

  measure(): MemoryUsage | null {
    if (this.bytes === 0) return null
    const usage = new MemoryUsage()
    for (const entry of this.queue) {
      if (typeof entry !== "object") continue
      if (isJob(entry)) usage.pinned += partOf(entry.message)
      else usage.addDroppable(entry.message)
    }
    return usage
  }

  /** Keeps the oldest messages. */
  giveBack(keptBytes: number): void {
    let cost = 0
    for (const entry of this.takeAll()) {
      if (typeof entry === "number") this.addGap(entry)
      else if (isJob(entry) || (cost += costOf(sizeOf(entry.message), 1)) <= keptBytes) this.queue.push(entry)
      else {
        this.charge(entry.message, -1)
        this.options.onDropped("queue.max_memory")
        this.addGap(1)
      }
    }
    this.options.account?.memory.responded(this)
  }

  private takeAll(): ReadonlyArray<Waiting | number> {
    const entries = this.queue.filter((entry) => entry !== undefined)
    this.queue = []
    this.taken = 0
    return entries
  }

  /** These messages come before all others. */
  addRetained(cursor: RetainedReading): void {
    this.retained.push(cursor)
  }

  /** The reader gets the waiting messages first, and then this reason. */
  end(reason: string): void {
    this.endedBecause ??= reason
    this.connected = false
    this.arrived()
  }

  /** The reader gets this reason, and none of the messages that wait. */
  endNow(reason: string): void {
    this.end(reason)
    this.options.account?.memory.remove(this)
    this.retained.length = 0
    for (const entry of this.takeAll()) {
      if (typeof entry === "number") continue
      this.charge(entry.message, -1)
      this.passOn(entry)
    }
  }

  private passOn({ message, route }: Waiting): void {
    if (route.group !== undefined) this.options.groups.passOn(message, route.topicFilter)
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
      const next = this.queue[this.taken]
      this.queue[this.taken++] = undefined
      if (this.taken >= keptTaken && this.taken * 2 >= this.queue.length) {
        this.queue = this.queue.slice(this.taken)
        this.taken = 0
      }
      if (next === undefined) break
      if (typeof next === "number") return { _tag: "Dropped", count: next }
      const { message } = next
      this.charge(message, -1)
      // The rules may have changed since the message came.
      if (this.mayRead?.(message.topic) === false) this.passOn(next)
      else if (!message.isExpired(now)) return { _tag: "Message", message, isRetained: false }
    }
    this.queue = []
    this.taken = 0
    this.options.groups.wakeQueuesOf(this)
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

/** Such a message is like one in flight: it is not dropped for memory, because its group may get it back. */
const isJob = ({ message, route }: Waiting): boolean => route.group !== undefined && message.qos > 0
