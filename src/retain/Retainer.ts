// The actor that owns the RetainedTree. Connections send it the messages to retain. Sessions read `cursor` and `get`
// directly, in their own turn.
// Invariants: the limits always hold, and each message above a limit is counted and logged. A crash loses only the
// message that caused it.
import type { RetainSettings } from "../config/Settings.ts"
import type { Message } from "../mqtt/Message.ts"
import { isSystemTopic } from "../mqtt/Topic.ts"
import { MailboxActor } from "../otp/MailboxActor.ts"
import type { Scheduler } from "../otp/Scheduler.ts"
import type { Journal } from "../store/Journal.ts"
import { nothingRetained, type RetainedReading } from "./RetainedCursor.ts"
import type { RetainedReplicas } from "./RetainedReplicas.ts"
import type { RetainedNode } from "./RetainedNode.ts"
import { RetainedTree } from "./RetainedTree.ts"

/** The limits that can prevent a message from being retained. */
export type RetainLimit = "max_messages" | "max_payload" | "max_total" | "mailbox" | "store" | "space"

/** The settings of these limits. */
export const limitNames: Readonly<Record<RetainLimit, string>> = {
  max_messages: "retain.max_messages",
  max_payload: "retain.max_payload",
  max_total: "retain.max_total",
  mailbox: "retain.mailbox_capacity",
  store: "store.max_pending",
  space: "store.max_size or the disk"
}

/** The broker's timer wheel, which calls `onTimer` at the deadline. */
export interface RetainWheel {
  schedule(deadlineMillis: number, item: { onTimer(): void }): unknown
}

export interface RetainerOptions {
  readonly scheduler: Scheduler
  readonly settings: RetainSettings
  /** Without a wheel, expired messages are not returned, but they stay in memory. */
  readonly wheel?: RetainWheel
  /**
   * Called when a limit prevented a message from being retained, at most once in `warnMillis` for each limit.
   * `rejected` is the number since the last call.
   */
  readonly onLimit?: (limit: RetainLimit, rejected: number, message: Message) => void
  readonly warnMillis?: number
  /** Stores the changes for the next start. Without a journal nothing is stored. */
  readonly journal?: Journal
  /** Only for tests, to pass a tree that throws. */
  readonly tree?: RetainedTree
}

/**
 * Number of nodes in one step of the sweep, about 0.2 ms. A short pause follows each step, and a long one follows the
 * end of the tree.
 */
const sweepSteps = 2_000
const sweepPauseMillis = 100
const sweepRestMillis = 5_000

interface Warning {
  notBefore: number
  rejected: number
}

const mostWithControl = 100

export class Retainer extends MailboxActor<Message> {
  /** Null if there are no other nodes. Set before the broker listens. */
  replicas: RetainedReplicas | null = null
  /** Only `changeLimits` sets them. */
  settings: RetainSettings
  /** The messages that were waiting at the last change of the limits may be acknowledged. They keep their limits. */
  private former: { readonly settings: RetainSettings; waiting: number } | undefined
  private tree: RetainedTree
  /** The topics under `$SYS`: a few messages about this node and the others. They are not stored. */
  private readonly system: RetainedTree
  private readonly options: RetainerOptions
  private readonly warnings = new Map<RetainLimit, Warning>()
  /** True while the tree changes. If it is still true after a crash, the tree is rebuilt. */
  private changing = false
  private sweepScheduled = false
  private sweepDue = false
  /**
   * Topics whose message was rejected in this batch. The journal entries of later messages for these topics were
   * overwritten and must be written again.
   */
  private readonly rejectedNow = new Set<string>()
  /** The latest topics with a control character. Their messages may be gone. */
  readonly topicsWithControl = new Set<string>()
  /** How often the tree was rebuilt after a crash. */
  rebuilds = 0

  constructor(options: RetainerOptions) {
    super("retainer", options.scheduler, options.settings.mailboxCapacity)
    this.options = options
    this.settings = options.settings
    this.tree = options.tree ?? new RetainedTree(() => this.scheduler.now)
    this.system = new RetainedTree(() => this.scheduler.now)
  }

  /** Number of retained messages. A few of them may have expired without being removed yet. */
  get count(): number {
    return this.tree.size
  }

  get payloadBytes(): number {
    return this.tree.payloadBytes
  }

  get(topic: string): Message | undefined {
    return this.tree.get(topic)
  }

  /** Only for reading, level by level. The messages under `$SYS` have a tree of their own. */
  get root(): RetainedNode {
    return this.tree.root
  }

  get systemRoot(): RetainedNode {
    return this.system.root
  }

  /** All topics with a retained message. */
  topics(): Iterable<string> {
    return this.tree.topics()
  }

  /**
   * Only a filter that begins with `$SYS` can match topics under `$SYS`, because no wildcard matches them
   * [MQTT-4.7.2-1].
   */
  cursor(filter: string): RetainedReading {
    const tree = isSystemTopic(filter) ? this.system : this.tree
    return tree.mayMatch(filter) ? tree.cursor(filter) : nothingRetained
  }

  /**
   * Retains a message of the broker itself under `$SYS`. An empty payload deletes it. These messages are neither
   * counted, nor stored on disk, nor sent to other nodes. The caller limits their number.
   */
  keepSystem(message: Message): void {
    if (message.payloadLength === 0) this.system.delete(message.topic)
    else this.system.set(message)
  }

  /**
   * Sends a message with RETAIN 1 to the retainer. An empty payload deletes the retained message. Returns false and
   * reports the message if it cannot be retained because the mailbox or the store is full. Call `limitFor` first to
   * learn about other limits.
   */
  store(message: Message): boolean {
    const { journal } = this.options
    const isFull = journal?.failing !== null && journal?.isFull === true
    if (isFull || (journal?.isOverQuota === true && message.payloadLength > 0)) {
      this.warn(isFull ? "store" : "space", message)
      return false
    }
    if (this.cast(message)) {
      // Recorded in the publisher's turn, so that the acknowledgement can wait for the right batch.
      const kept = message.payloadLength === 0 ? null : message
      if (message.qos === 0) journal?.retainLazily(message.topic, kept)
      else journal?.retain(message.topic, kept)
      this.replicas?.taken(message)
      // A later SUBSCRIBE must find this message, so the retainer runs before the queued actors.
      this.wakeNext()
      return true
    }
    this.warn("mailbox", message)
    return false
  }

  /** Like `store`, for a message that the broker or another node has accepted earlier. A full store takes it too. */
  storeAccepted(message: Message): boolean {
    return this.options.journal?.withoutQuota(() => this.store(message)) ?? this.store(message)
  }

  /** New limits apply to the next message. The size of the mailbox stays. */
  changeLimits(settings: RetainSettings): void {
    this.former = { settings: this.limitsOfNext, waiting: this.mailbox.size }
    this.settings = settings
  }

  private get limitsOfNext(): RetainSettings {
    return this.former !== undefined && this.former.waiting > 0 ? this.former.settings : this.settings
  }

  /** The setting that prevents this message from being retained at the moment. For the acknowledgement with 0x97. */
  limitFor(message: Message): string | undefined {
    // Each waiting message counts as a new topic. This may reject too early, but the broker never acknowledges a
    // message that it then cannot retain.
    const waiting = this.mailbox.size
    if (waiting > 0 && this.tree.size + waiting >= this.settings.maxMessages && this.get(message.topic) === undefined) {
      return message.payloadLength > 0 ? limitNames.max_messages : undefined
    }
    const limit = this.mailbox.isFull ? "mailbox" : this.limitOf(message, this.settings)
    return limit === undefined ? undefined : limitNames[limit]
  }

  /** Called by the timer wheel. */
  onTimer(): void {
    this.sweepScheduled = false
    this.sweepDue = true
    this.wake()
  }

  protected override receive(): void {
    super.receive()
    this.rejectedNow.clear()
    if (this.sweepDue) this.sweep()
  }

  protected override handle(message: Message): void {
    const { former, limitsOfNext, tree } = this
    if (former !== undefined && --former.waiting <= 0) this.former = undefined
    if (message.payloadLength === 0) {
      // [MQTT-3.3.1-10] [MQTT-3.3.1-11] [MQTT5-3.3.1-6] [MQTT5-3.3.1-7] An empty payload deletes the retained message
      // and is not retained itself.
      this.changing = true
      tree.delete(message.topic)
      this.changing = false
      if (this.rejectedNow.has(message.topic)) this.options.journal?.retain(message.topic, null)
      return
    }
    const limit = this.limitOf(message, limitsOfNext)
    if (limit !== undefined) {
      this.reject(limit, message)
      return
    }
    // The message is kept, so it must not keep the received chunk in memory.
    message.detach()
    // [MQTT-3.3.1-5] [MQTT-3.3.1-7] [MQTT-3.1.2-7] A message is retained with any QoS, and it outlives its publisher's
    // session.
    this.changing = true
    tree.set(message, this.expiryOf(message))
    this.changing = false
    if (message.topicName.hasControl) this.noteControl(message.topic)
    if (this.rejectedNow.has(message.topic)) this.options.journal?.retain(message.topic, message)
    if (tree.expiring > 0 && !this.sweepScheduled) this.scheduleSweep(sweepRestMillis)
  }

  protected override restarted(): void {
    super.restarted()
    if (this.changing) {
      this.changing = false
      this.tree = this.tree.salvage()
      this.rebuilds++
    }
    if (this.tree.expiring > 0 && !this.sweepScheduled) this.scheduleSweep(sweepRestMillis)
  }

  private limitOf(message: Message, settings: RetainSettings): RetainLimit | undefined {
    const { maxMessages, maxPayloadBytes, maxTotalBytes } = settings
    const bytes = message.payloadLength
    if (bytes === 0) return undefined
    if (bytes > maxPayloadBytes) return "max_payload"
    const tree = this.tree
    // Topics and properties also need memory.
    const total = tree.packetBytes + message.end - message.start
    if (tree.size < maxMessages && total <= maxTotalBytes) return undefined
    const held = tree.held(message.topic)
    if (held === undefined) return tree.size >= maxMessages ? "max_messages" : "max_total"
    return total - (held.end - held.start) <= maxTotalBytes ? undefined : "max_total"
  }

  /** When a retained message expires, in ms. 0: never. */
  expiryOf(message: Message): number {
    if (message.expiresAt !== 0 || this.settings.expiryMillis === Infinity) return message.expiresAt
    return message.receivedAt + this.settings.expiryMillis
  }

  /** Loads a stored message before the broker listens. */
  restore(message: Message): void {
    this.tree.set(message, this.expiryOf(message))
    if (message.topicName.hasControl) this.noteControl(message.topic)
    if (this.tree.expiring > 0 && !this.sweepScheduled) this.scheduleSweep(sweepRestMillis)
  }

  private noteControl(topic: string): void {
    const [oldest = ""] = this.topicsWithControl.add(topic)
    if (this.topicsWithControl.size > mostWithControl) this.topicsWithControl.delete(oldest)
  }

  private reject(limit: RetainLimit, message: Message): void {
    this.rejectedNow.add(message.topic)
    // The journal has recorded the rejected message already. This records the message that is still retained.
    this.options.journal?.retain(message.topic, this.tree.held(message.topic) ?? null)
    this.warn(limit, message)
  }

  private warn(limit: RetainLimit, message: Message): void {
    const { onLimit, warnMillis = 10_000 } = this.options
    if (onLimit === undefined) return
    let warning = this.warnings.get(limit)
    if (warning === undefined) this.warnings.set(limit, warning = { notBefore: 0, rejected: 0 })
    warning.rejected++
    const now = this.scheduler.now
    if (now < warning.notBefore) return
    warning.notBefore = now + warnMillis
    const rejected = warning.rejected
    warning.rejected = 0
    onLimit(limit, rejected, message)
  }

  private sweep(): void {
    this.sweepDue = false
    this.changing = true
    const ended = this.tree.sweep(sweepSteps, (message) => {
      this.options.journal?.retain(message.topic, null)
      this.replicas?.expired(message.topic)
    })
    this.changing = false
    if (this.tree.expiring > 0) this.scheduleSweep(ended ? sweepRestMillis : sweepPauseMillis)
  }

  private scheduleSweep(inMillis: number): void {
    const wheel = this.options.wheel
    if (wheel === undefined) return
    this.sweepScheduled = true
    wheel.schedule(this.scheduler.now + inMillis, this)
  }
}
