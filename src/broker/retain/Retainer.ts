// The actor that owns the RetainedTree. Connections send it the messages to retain. Sessions read `cursor` and `get`
// directly, in their own turn.
// The limits decide in the publisher's turn, so a message in the mailbox will be retained. Each message above
// a limit is counted and logged. A crash loses only the message that caused it.
import { MailboxActor } from "../../base/otp/MailboxActor.ts"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { Timed, TimerWheel } from "../../base/otp/TimerWheel.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import { retainedFor } from "../../config/sections/retain.ts"
import type { RetainSettings } from "../../config/Settings.ts"
import { Ledger } from "../../metrics/ledger/Ledger.ts"
import { messageOwner, noOwner } from "../../metrics/ledger/Owner.ts"
import type { Tally } from "../../metrics/ledger/Tally.ts"
import { Message, wholeSize } from "../../mqtt/Message.ts"
import { isSystemTopic } from "../../mqtt/Topic.ts"
import type { Journal } from "../../store/Journal.ts"
import { refundExpiry } from "../refundExpiry.ts"
import { retainedMemory, RetainedTallies } from "./RetainedTallies.ts"
import { nothingRetained, type RetainedNode, type RetainedReading, RetainedTree } from "./RetainedTree.ts"

/**
 * Tells other nodes about changes of retained messages. Declared here and implemented by the cluster. A node
 * without a cluster has none.
 * The retainer reports each accepted change in the publisher's turn, before the journal records it.
 */
export interface RetainedReplicas {
  /**
   * The retainer has accepted a message. An empty payload deletes the retained message. Messages from other nodes are
   * reported too. The cluster recognises those by object identity.
   */
  taken(message: Message): void
  /** The retainer takes this deletion next. It must not replace a later message on another node. */
  purges?(deletion: Message, foundBy: FoundBy): void
  /** The message expired on this node. It expires on the other nodes as well. */
  expired(topic: string): void
}

/** Names the nodes that find a removed retained message. With "each node", its deletion is not replicated. */
export type FoundBy = "each node" | "this node"

export interface RetainLimits extends RetainSettings {
  /** The part of the memory below the watermark that retained messages may take. */
  readonly maxMemoryBytes?: number
}

const memoryLimit = "node.memory_high_watermark"

export interface RetainerOptions {
  readonly scheduler: Scheduler
  readonly settings: RetainLimits
  readonly ledger?: Ledger
  /** Without a wheel, expired messages are not returned, but they stay in memory. */
  readonly wheel?: Pick<TimerWheel<Timed>, "schedule">
  /** Called when a limit prevented a message from being retained. `limit` names the setting. */
  readonly onLimit?: (limit: string, message: Message) => void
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

export class Retainer extends MailboxActor<Message> {
  /** Null if there are no other nodes. Set before the broker listens. */
  readonly replicas = new SetOnce<RetainedReplicas>()
  /** New limits apply to the next message. The size of the mailbox stays. */
  settings: RetainLimits
  /** Delayed messages that will be retained when they are due. DelayedMessages counts them here. */
  readonly promised = new RetainedTallies()
  private readonly ledger: Ledger
  /** At least the memory of the messages in the mailbox. */
  private waitingBytes = 0
  private tree: RetainedTree
  /** The topics under `$SYS`: a few messages about this node and the others. They are not stored. */
  private readonly system: RetainedTree
  private readonly options: RetainerOptions
  /** True while the tree changes. If it is still true after a crash, the tree is rebuilt. */
  private changing = false
  private sweepScheduled = false
  private sweepDue = false
  /** The topics whose retained message has a control character in its topic or in a property. */
  readonly topicsWithControl = new Set<string>()
  /** No retained message was received later than this. */
  newestAt = -Infinity
  /** How often the tree was rebuilt after a crash. */
  rebuilds = 0

  constructor(options: RetainerOptions) {
    super("retainer", options.scheduler, options.settings.mailboxCapacity)
    this.options = options
    this.settings = options.settings
    this.ledger = options.ledger ?? new Ledger()
    this.tree = options.tree ?? new RetainedTree(() => this.scheduler.now, new RetainedTallies(this.ledger))
    this.system = new RetainedTree(() => this.scheduler.now)
  }

  /** Number of retained messages. A few of them may have expired without being removed yet. */
  get count(): number {
    return this.tree.size
  }

  get payloadBytes(): number {
    return this.tree.payloadBytes
  }

  /** The `sequence` of the message that was retained last. */
  get lastSequence(): number {
    return this.tree.sequence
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
   * reports the message if it cannot be retained.
   */
  store(message: Message): boolean {
    const limit = this.limitFor(message)
    return limit === undefined ? this.accept(message) : this.reject(limit, message)
  }

  /** Like `store`, for a message that has passed the limits before: on another node, or before its delay. */
  storeAccepted(message: Message): boolean {
    return this.options.journal?.admission.withoutQuota(() => this.accept(message)) ?? this.accept(message)
  }

  /** Deletes the message of a removed tenant or user, unless it is replaced. No subscriber hears of it. */
  purge(message: Message, foundBy: FoundBy): void {
    const { topic } = message
    this.run()
    if (this.tree.get(topic) !== message) return
    const { now } = this.scheduler
    const deletion = Message.make({ topic, payload: "", qos: 1, retain: true, publisher: "", properties: null, now })
    this.replicas.value?.purges?.(deletion, foundBy)
    this.storeAccepted(deletion)
  }

  /** The setting that prevents this message from being retained at the moment. For the acknowledgement with 0x97. */
  limitFor(message: Message): string | undefined {
    const { ledger: { hasQuota }, mailbox, settings, tree } = this
    if (mailbox.isFull) return "retain.mailbox_capacity"
    if (message.payloadLength === 0) return undefined
    if (message.payloadLength > settings.maxPayloadBytes) return "retain.max_payload"
    const maxAdded = this.waitingBytes + retainedMemory(message)
    const hasRoom = tree.size + mailbox.size < settings.maxMessages &&
      tree.tallies.bytes.total + maxAdded <= settings.maxTotalBytes &&
      tree.tallies.memory.total + maxAdded <= (settings.maxMemoryBytes ?? Infinity)
    if (hasRoom && !hasQuota.retained_messages && !hasQuota.retained_bytes) return undefined
    // The decision depends on what the waiting messages add and replace, so the retainer takes its turn now.
    this.run()
    return this.limitOfOwner(message)
  }

  /**
   * For a delayed message, at its arrival. It is retained later even above the limits, so the messages that wait must
   * fit into the limits by themselves too.
   */
  limitForDelayed(message: Message): string | undefined {
    if (message.payloadLength === 0) return undefined
    const { ledger, promised: { bytes, memory, messages }, settings } = this
    const [owner, size] = [messageOwner(message), wholeSize(message)]
    if (messages.of(owner) >= ledger.quotaOf("retained_messages", owner)) {
      return ledger.nameOf("retained_messages", owner)
    }
    if (bytes.of(owner) + size > ledger.quotaOf("retained_bytes", owner)) return ledger.nameOf("retained_bytes", owner)
    if (!messages.admits(owner, 1, settings.maxMessages)) return "retain.max_messages"
    if (!bytes.admits(owner, size, settings.maxTotalBytes)) return "retain.max_total"
    if (!memory.admits(owner, retainedMemory(message), (settings.maxMemoryBytes ?? Infinity) / 4)) return memoryLimit
    return this.limitFor(message)
  }

  onTimer(): void {
    this.sweepScheduled = false
    this.sweepDue = true
    this.wake()
  }

  protected override receive(): void {
    super.receive()
    if (this.mailbox.size === 0) this.waitingBytes = 0
    if (this.sweepDue) this.sweep()
  }

  protected override handle(message: Message): void {
    const { tree } = this
    if (message.payloadLength === 0) {
      // [MQTT-3.3.1-10] [MQTT-3.3.1-11] [MQTT5-3.3.1-6] [MQTT5-3.3.1-7] An empty payload deletes the retained message
      // and is not retained itself.
      this.changing = true
      tree.delete(message.topic)
      this.changing = false
      this.topicsWithControl.delete(message.topic)
      return
    }
    // The message is kept, so it must not keep the received chunk in memory.
    message.detach()
    // [MQTT-3.3.1-5] [MQTT-3.3.1-7] [MQTT-3.1.2-7] A message is retained with any QoS, and it outlives its publisher's
    // session.
    this.changing = true
    tree.set(message, this.expiryOf(message))
    this.changing = false
    this.newestAt = Math.max(this.newestAt, message.receivedAt)
    this.noteControl(message)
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

  private accept(message: Message): boolean {
    const { journal } = this.options
    const kept = message.payloadLength === 0 ? null : message
    if (journal?.admission.isOverflowing === true) return this.reject("store.max_pending", message)
    if (journal?.admission.isOverQuota === true && kept !== null) {
      return this.reject("store.max_size or the disk", message)
    }
    if (!this.cast(message)) return this.reject("retain.mailbox_capacity", message)
    this.waitingBytes += retainedMemory(message)
    // Recorded in the publisher's turn, so that the acknowledgement can wait for the right batch.
    if (message.qos === 0) journal?.retained.putLazily(message.topic, kept, this.tree)
    else journal?.retained.put(message.topic, kept)
    this.replicas.value?.taken(message)
    // A later SUBSCRIBE must find this message, so the retainer runs before the queued actors.
    this.wakeNext()
    return true
  }

  /** A replacement counts only with what it adds. */
  private limitOfOwner(message: Message): string | undefined {
    const { ledger, settings, tree } = this
    const owner = messageOwner(message)
    const held = tree.held(message.topic)
    const size = wholeSize(message)
    const addedMessages = held?.message === undefined ? 1 : 0
    const addedBytes = held?.message === undefined ? size : size - wholeSize(held.message)
    // Two owners must not grow without end when one makes topics and the other takes them over.
    const isOfAnother = held !== undefined && held.owner !== owner && held.owner !== noOwner
    const quota = ledger.exceededQuota("retained_messages", owner, isOfAnother ? 1 : addedMessages) ??
      ledger.exceededQuota("retained_bytes", owner, isOfAnother ? size : addedBytes)
    if (quota !== undefined) return quota
    const { bytes, memory, messages } = tree.tallies
    const admits = (tally: Tally, added: number, whole: number, limit: number): boolean =>
      tally.admits(owner, added, limit) && !(isOfAnother && tally.of(owner) + whole > limit)
    if (!admits(messages, addedMessages, 1, settings.maxMessages)) return "retain.max_messages"
    if (!admits(bytes, addedBytes, size, settings.maxTotalBytes)) return "retain.max_total"
    const cost = retainedMemory(message)
    const addedMemory = held?.message === undefined ? cost : addedBytes
    return admits(memory, addedMemory, cost, settings.maxMemoryBytes ?? Infinity) ? undefined : memoryLimit
  }

  /** When a retained message expires, in ms. 0: never. */
  expiryOf(message: Message): number {
    const { downtimes } = this.scheduler.clock
    if (message.expiresAt !== 0) return refundExpiry(downtimes, message).expiresAt
    const millis = retainedFor(this.settings, message.topic)
    return millis === Infinity ? 0 : message.receivedAt + millis + downtimes.refundOf(message.receivedAt)
  }

  /** The system clock was corrected. */
  refundExpiries(): void {
    this.tree.postpone((message) => this.expiryOf(message))
  }

  /** Loads a stored message before the broker listens. */
  restore(message: Message): void {
    this.tree.set(message, this.expiryOf(message))
    this.newestAt = Math.max(this.newestAt, message.receivedAt)
    this.noteControl(message)
    if (this.tree.expiring > 0 && !this.sweepScheduled) this.scheduleSweep(sweepRestMillis)
  }

  private noteControl(message: Message): void {
    if (message.topicName.hasControl || message.hasControlProperty) this.topicsWithControl.add(message.topic)
    else if (this.topicsWithControl.size > 0) this.topicsWithControl.delete(message.topic)
  }

  private reject(limit: string, message: Message): false {
    this.options.onLimit?.(limit, message)
    return false
  }

  private sweep(): void {
    const { clock: { downtimes }, now } = this.scheduler
    const isInDoubt = (message: Message) =>
      downtimes.inDoubt > 0 && downtimes.keptUntil(message.receivedAt, this.expiryOf(message)) > now
    this.sweepDue = false
    this.changing = true
    const ended = this.tree.sweep(sweepSteps, (message) => {
      this.topicsWithControl.delete(message.topic)
      this.options.journal?.retained.put(message.topic, null)
      this.replicas.value?.expired(message.topic)
    }, isInDoubt)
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
