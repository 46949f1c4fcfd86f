// What one node knows of a receipt. The node of the publisher is its home, and has the request and all receivers. Another
// node has only its own receivers, until it has reported them. Plain state of the Receipts.
import { randomBytes } from "node:crypto"
import type { Subject } from "../../access/rules/Rule.ts"
import type { Timed, Timer } from "../../base/otp/TimerWheel.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { fnv1a } from "../../base/std/hash.ts"
import { noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import { Census } from "./Census.ts"
import type { Receiver } from "./Receiver.ts"

export interface ReceiptRequest {
  /** As the publisher wrote it. */
  readonly topic: string
  readonly owner: Owner
  /** The name of the principal that may read the receipt without a role. */
  readonly author: string
  /** The topic of the outcome messages, with its mount point. Only an MQTT publisher has one. */
  readonly outcomeTopic?: string | undefined
  /** In base64. */
  readonly correlationData?: string | undefined
  /** The publisher of the outcome messages: the id of its session, its `subjectText`, and the key of its token. */
  readonly publisher?: string | undefined
  readonly by?: string | undefined
  readonly signer?: Subject["signer"]
}

/** The finished receivers of a receipt that are only on disk (Archive.ts). */
export interface Archived {
  /** Their number for each state. */
  readonly counts: Map<string, number>
  /** The number and the size of their records. */
  buckets: number
  bytes: number
  /** True if `counts` has receivers that no record names, as in a migrated receipt. Then no new receiver counts. */
  readonly isPartial: boolean
}

/** A receipt shows this many receivers. If more than these have finished, they leave the memory. */
export const maxListed = 100
export const receiverBytes = 200
const receiptBytes = 350
/** A short list needs no index. */
const searchedAtMost = 8

export class Receipt {
  readonly id: string
  /** Undefined on all nodes but the home. */
  request: ReceiptRequest | undefined
  /** By the broker's clock. */
  publishedAt: number
  receivers: Array<Receiver> = []
  archived: Archived | undefined = undefined
  /** The message, until the receipt is first written. */
  command: Message | undefined = undefined
  /** The size of the record with the message, which a resend needs. 0: there is none. */
  commandBytes = 0
  /** At least this many receivers were not followed, because the memory was full. */
  unfollowed = 0
  open = 0
  lost = 0
  /** The open receivers whose message is between two nodes. */
  underWay = 0
  /** The receivers with `mayBeArchived`. */
  unchecked = 0
  /** True if the message or a session has gone to another node. */
  isSpread = false
  /** Until this time a loss may be that of an old copy, and another node may report the message. */
  doubtUntil = 0
  /** The batch with the last change. */
  batch = 0
  /** A digest of the last outcome message that a restart cannot lose. */
  told = ""
  /** A digest of a later outcome message, which other nodes have yet to acknowledge. */
  telling: string | undefined
  /** When the last outcome message was published. */
  toldAt = 0
  /** When the message has last reached another node. */
  lastArrival = -Infinity
  /** What the Receipts have charged for it, and to which half of the memory. */
  charged = 0
  isChargedAsFinal = false
  timer: Timer<Timed> | undefined = undefined
  timerAt = Infinity
  private byName: Map<string, Receiver> | undefined = undefined
  /** Only a long list has these two. The first has the receivers whose shown name is not their name. */
  private byShownName: Map<string, Array<Receiver>> | undefined = undefined
  private census: Census | undefined = undefined

  constructor(id: string, request: ReceiptRequest | undefined, publishedAt: number) {
    this.id = id
    this.request = request
    this.publishedAt = publishedAt
  }

  get owner(): Owner {
    return this.request?.owner ?? noOwner
  }

  get bytes(): number {
    return bytesOf(this.request) + this.receivers.length * receiverBytes
  }

  get diskBytes(): number {
    return this.commandBytes + (this.archived?.bytes ?? 0)
  }

  get hasReceivers(): boolean {
    return this.unfollowed > 0 || this.archived !== undefined ||
      this.receivers.some(({ success }) => success !== "arrived")
  }

  find(name: string): Receiver | undefined {
    const { receivers } = this
    if (receivers.length <= searchedAtMost) return receivers.find((one) => one.name === name)
    return (this.byName ??= new Map(receivers.map((one) => [one.name, one]))).get(name)
  }

  /** The name "" finds the other nodes and the plugin, which stand for any receiver. */
  named(shownName: string): ReadonlyArray<Receiver> {
    const { byShownName, receivers } = this
    const found = byShownName === undefined
      ? receivers
      : [this.find(shownName) ?? [], byShownName.get(shownName) ?? []].flat()
    return found.filter((one) => keyOf(one) === shownName)
  }

  /** Returns receivers, each with the number of those that are like it. Its time does not grow with a long list. */
  groups(committed: number): Iterable<readonly [Receiver, number]> {
    return this.census?.groups(committed) ?? this.receivers.map((one) => [one, 1] as const)
  }

  add(receiver: Receiver): void {
    receiver.index = this.receivers.length
    if (receiver.index === 0) this.receivers = [receiver]
    else this.receivers.push(receiver)
    this.byName?.set(receiver.name, receiver)
    this.addShownName(receiver)
    this.count(receiver, 1)
    this.indexIfLong()
  }

  /** The indexes grow with the list, because making them for its first reader would hold up all clients. */
  private indexIfLong(): void {
    if (this.census !== undefined || this.receivers.length <= 2 * maxListed) return
    this.census = new Census(this.receivers)
    this.byShownName = new Map()
    for (const receiver of this.receivers) this.addShownName(receiver)
  }

  private addShownName(receiver: Receiver): void {
    if (this.byShownName === undefined) return
    const key = keyOf(receiver)
    if (key !== receiver.name) getOrInsert(this.byShownName, key, () => []).push(receiver)
  }

  /** Call it with -1 before a change of the receiver, and with 1 after it. */
  count(receiver: Receiver, sign: 1 | -1): void {
    const { holdings, isOpen, mayBeArchived } = receiver
    if (isOpen && holdings.length === 0) this.underWay += sign
    if (isOpen) this.open += sign
    else if (receiver.isLost) this.lost += sign
    if (mayBeArchived) this.unchecked += sign
    this.census?.count(receiver, sign)
  }

  noteCommit(committed: number): void {
    this.census?.noteCommit(committed)
  }

  noteArrival({ at, success }: Receiver): void {
    if (success === "arrived") this.lastArrival = Math.max(this.lastArrival, at)
  }

  /** True if archiving would at least halve the list, or finish it. The first failures stay in the list. */
  get isWorthArchiving(): boolean {
    const { lost, open, receivers: { length } } = this
    const finished = length - open - Math.min(lost, maxListed)
    return finished > maxListed && (open === 0 || finished >= 2 * Math.max(open, maxListed))
  }

  /** Removes receivers from the list. */
  retain(stays: (receiver: Receiver) => boolean | undefined): void {
    this.byName = this.byShownName = this.census = undefined
    this.receivers = this.receivers.filter((one) => stays(one) || void this.count(one, -1))
    this.receivers.forEach((one, index) => one.index = index)
    this.indexIfLong()
  }
}

const keyOf = (receiver: Receiver): string =>
  receiver.kind === "node" || receiver.kind === "plugin" ? "" : receiver.shownName

export const bytesOf = (request: ReceiptRequest | undefined): number => {
  const { author = "", by = "", correlationData = "", outcomeTopic = "", publisher = "", topic = "" } = request ?? {}
  const ofOutcomes = by.length + correlationData.length + outcomeTopic.length + publisher.length
  return receiptBytes + author.length + topic.length + ofOutcomes
}

// --- ids -------------------------------------------------------------------------------------------------------------

/** Crockford's base 32, which people can read out. */
const digits = "0123456789abcdefghjkmnpqrstvwxyz"
const randomDigits = 11

/** The id of each receipt begins with a hash of its first home, so that others ask this node first. */
export const prefixOf = (node: string): string => {
  const hash = fnv1a(node)
  return `r-${digits.charAt(hash & 31)}${digits.charAt(hash >>> 5 & 31)}`
}

/** Returns the function that makes the ids of a node. */
export const receiptIds = (node: string): () => string => {
  const prefix = prefixOf(node)
  let [pool, used]: [Uint8Array, number] = [new Uint8Array(0), 0]
  return () => {
    if (used + randomDigits > pool.length) [pool, used] = [randomBytes(1_024), 0]
    let id = prefix
    for (let left = randomDigits; left > 0; left--) id += digits.charAt((pool[used++] ?? 0) & 31)
    return id
  }
}
