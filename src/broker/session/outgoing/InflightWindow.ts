// The window of flow control: the QoS 1 and 2 messages that have a packet identifier and whose exchange is not
// finished. Owned by one session.
// Invariant: an identifier names at most one entry. An entry leaves only when the client has finished its exchange or
// the session ends.
import { invariant } from "../../../base/std/invariant.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import type { Route } from "../../router/Route.ts"
import type { AckBatches } from "./AckBatches.ts"
import { sizeOf } from "./MemoryHolder.ts"
import { QueuedMemory } from "./QueuedMemory.ts"

/** The acknowledgement that the session waits for. */
export const ExchangeState = { Free: 0, AwaitingPuback: 1, AwaitingPubrec: 2, AwaitingPubcomp: 3 } as const
export type ExchangeState = (typeof ExchangeState)[keyof typeof ExchangeState]

/** One exchange. Entries are reused. `message` is null after PUBREC, because the message is no longer needed. */
export class InflightEntry {
  packetIdentifier = 0
  state: ExchangeState = ExchangeState.Free
  qos: QoS = 1
  retain = false
  /** True while the exchange counts against the window of the present connection. */
  sent = false
  /** Grows with each entry, so it gives the order in which messages were first sent [MQTT-4.6.0-1]. */
  order = 0
  sentAt = 0
  message: Message | null = null
  route: Route | null = null
  /**
   * True once the message has gone out on some connection. From then on it has DUP, and the client may acknowledge it.
   */
  written = false
  /** The record of the message in the store. Null: the store has none. */
  record: DurableDelivery | null = null
  /** The store has to commit this batch before the next packet of this exchange goes out. */
  batch = 0
}

const initialSlots = 8
/** A window with more slots releases them when it is idle. */
const keptSlots = 64
/** Shared by windows without exchanges. Nothing is ever written to it. */
const noSlots: Array<InflightEntry> = []

/**
 * The low bits of an identifier are the index of its entry, so a lookup is one array read. An identifier whose slot is
 * taken is skipped. `capacity` is the limit of exchanges at a time, 1 to 65,535.
 */
export class InflightWindow {
  capacity = 1
  /** Number of open exchanges, including those that have not been sent on this connection. */
  size = 0
  /** Total size of the packets that are kept for the exchanges, in bytes. */
  bytes = 0
  /** Set while the capacity may grow for the present connection. */
  batches: AckBatches | null = null
  private readonly memory: QueuedMemory
  private slots: Array<InflightEntry>
  private lastIdentifier = 0
  /** The first packet identifier for new exchanges. */
  first = 1
  /** The last packet identifier for new exchanges. */
  last = 65_535
  private nextOrder = 1

  constructor(capacity: number, memory = new QueuedMemory(Infinity)) {
    this.memory = memory
    this.slots = noSlots
    this.limit(capacity)
  }

  /** Open exchanges above a lower limit stay. */
  limit(capacity: number): void {
    this.capacity = Math.max(1, Math.min(capacity, this.identifiers))
  }

  /** The highest number of exchanges for which there are packet identifiers. */
  get identifiers(): number {
    const { first, last } = this
    return first === 1 && last === 65_535 ? last : (last - first) >> 1
  }

  /**
   * New exchanges only get identifiers from this range, so that two sessions of one client do not use the same ones. At
   * most half of them are in use, so one is always free.
   */
  useRange(first: number, last: number): void {
    this.first = first
    this.last = last
    this.limit(this.capacity)
  }

  /** Number of exchanges that have ended so far. */
  get finished(): number {
    return this.nextOrder - 1 - this.size
  }

  /** The identifier of the next exchange. The caller must first check that there are fewer than `identifiers`. */
  get next(): number {
    if (this.size * 4 >= this.slots.length * 3) this.grow()
    const mask = this.slots.length - 1
    let identifier = this.lastIdentifier
    do identifier = identifier < this.first || identifier >= this.last ? this.first : identifier + 1
    while (this.slots[identifier & mask]?.state !== ExchangeState.Free)
    return identifier
  }

  /** If the identifiers have passed this one of their range, they go on from there. */
  returnTo(identifier: number): void {
    if (identifier >= this.first) this.lastIdentifier = Math.min(this.lastIdentifier, identifier - 1)
  }

  /**
   * Opens an exchange under an identifier that is not in use [MQTT-2.3.1-4] [MQTT5-2.2.1-4]. The caller must first
   * check that there are fewer exchanges than `identifiers`.
   */
  open(message: Message, route: Route | null, qos: 1 | 2, retain: boolean, now: number): InflightEntry {
    const identifier = this.next
    const entry = this.slots[identifier & (this.slots.length - 1)]
    invariant(entry !== undefined, "the next identifier has a slot")
    this.lastIdentifier = identifier
    this.size++
    entry.packetIdentifier = identifier
    entry.state = qos === 1 ? ExchangeState.AwaitingPuback : ExchangeState.AwaitingPubrec
    entry.qos = qos
    entry.retain = retain
    entry.sent = true
    entry.order = this.nextOrder++
    entry.sentAt = now
    this.keep(entry, message)
    entry.route = route
    entry.written = false
    entry.record = null
    entry.batch = 0
    return entry
  }

  /** Restores an exchange from before a restart; the oldest comes first. Undefined: its identifier is in use. */
  restore(message: Message, route: Route, record: DurableDelivery): InflightEntry | undefined {
    const { packetIdentifier } = record
    if (this.get(packetIdentifier) !== undefined) return undefined
    let entry: InflightEntry | undefined
    for (;;) {
      entry = this.slots[packetIdentifier & (this.slots.length - 1)]
      if (entry !== undefined && entry.state === ExchangeState.Free) break
      this.grow()
    }
    this.size++
    this.lastIdentifier = packetIdentifier
    entry.packetIdentifier = packetIdentifier
    entry.state = record.state as ExchangeState
    entry.qos = record.qos
    entry.retain = record.retain
    entry.sent = false
    entry.order = this.nextOrder++
    entry.sentAt = 0
    if (entry.state !== ExchangeState.AwaitingPubcomp) this.keep(entry, message)
    entry.route = route
    entry.written = true
    entry.record = record
    entry.batch = 0
    return entry
  }

  get(packetIdentifier: number): InflightEntry | undefined {
    const entry = this.slots[packetIdentifier & (this.slots.length - 1)]
    return entry !== undefined && entry.state !== ExchangeState.Free && entry.packetIdentifier === packetIdentifier
      ? entry
      : undefined
  }

  private keep(entry: InflightEntry, message: Message): void {
    entry.message = message
    this.bytes += sizeOf(message)
    this.memory.hold(message)
  }

  /** After PUBREC only the identifier is needed. */
  forgetMessage(entry: InflightEntry): void {
    const { message } = entry
    if (message === null) return
    entry.message = null
    this.bytes -= sizeOf(message)
    this.memory.release(message)
  }

  close(entry: InflightEntry): void {
    entry.state = ExchangeState.Free
    this.forgetMessage(entry)
    entry.route = null
    entry.record = null
    entry.sent = false
    this.size--
  }

  /** All exchanges in no particular order. */
  *unordered(): Iterable<InflightEntry> {
    for (const entry of this.slots) if (entry.state !== ExchangeState.Free) yield entry
  }

  /** Returns all exchanges, oldest first. It sorts them, so it is for reconnects and not for packets. */
  inOrder(): Array<InflightEntry> {
    const entries = this.slots.filter((entry) => entry.state !== ExchangeState.Free)
    invariant(entries.length === this.size, "the window counts its exchanges")
    return entries.sort((a, b) => a.order - b.order)
  }

  /** Returns true if the window was empty, and has released its slots. */
  shrink(): boolean {
    if (this.size === 0) this.slots = noSlots
    return this.size === 0
  }

  private grow(): void {
    const old = this.slots
    const length = Math.max(initialSlots, old.length * 2)
    if (length > keptSlots) this.memory.largeWindows.add(this)
    const mask = length - 1
    const slots: Array<InflightEntry | undefined> = new Array(length).fill(undefined)
    for (const entry of old) {
      if (entry.state !== ExchangeState.Free) slots[entry.packetIdentifier & mask] = entry
    }
    this.slots = slots.map((entry) => entry ?? new InflightEntry())
  }
}
