// What one node knows of a receipt. The node of the publisher is its home, and has the request and all receivers. Another
// node has only its own receivers, until it has reported them. Plain state of the Receipts.
import { randomBytes } from "node:crypto"
import type { Subject } from "../../access/rules/Rule.ts"
import type { Timed, Timer } from "../../base/otp/TimerWheel.ts"
import { increment } from "../../base/std/collections.ts"
import { fnv1a } from "../../base/std/hash.ts"
import { noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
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

/** A receipt lists this many receivers. Of further ones it keeps counts, once they have finished. */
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
  /** The finished receivers that are no longer listed, by their states. Once it is set, no new receiver counts. */
  folded: Map<string, number> | undefined = undefined
  /** At least this many receivers were not followed, because the memory was full. */
  unfollowed = 0
  open = 0
  lost = 0
  /** The open receivers whose message is between two nodes. */
  underWay = 0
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

  get hasReceivers(): boolean {
    return this.unfollowed > 0 || this.receivers.some(({ success }) => success !== "arrived")
  }

  find(name: string): Receiver | undefined {
    const { receivers } = this
    if (receivers.length <= searchedAtMost) return receivers.find((one) => one.name === name)
    return (this.byName ??= new Map(receivers.map((one) => [one.name, one]))).get(name)
  }

  add(receiver: Receiver): void {
    receiver.index = this.receivers.length
    if (receiver.index === 0) this.receivers = [receiver]
    else this.receivers.push(receiver)
    this.byName?.set(receiver.name, receiver)
    this.count(receiver, 1)
  }

  count({ holdings, isLost, isOpen }: Receiver, sign: 1 | -1): void {
    if (isOpen && holdings.length === 0) this.underWay += sign
    if (isOpen) this.open += sign
    else if (isLost) this.lost += sign
  }

  noteArrival({ at, success }: Receiver): void {
    if (success === "arrived") this.lastArrival = Math.max(this.lastArrival, at)
  }

  /** True if folding would at least halve the list, or finish it. */
  get isWorthFolding(): boolean {
    const { open, receivers: { length } } = this
    return length - open > maxListed && (open === 0 || length - open >= 2 * Math.max(open, maxListed))
  }

  /** Keeps the open receivers and the first finished ones, of which failures come first. */
  fold(): void {
    const folded = this.folded ??= new Map<string, number>()
    const rank = ({ isOpen, success }: Receiver) => isOpen ? 0 : success === undefined ? 1 : 2
    const groups = Map.groupBy(this.receivers.filter(({ success }) => success !== "arrived"), rank)
    const finished = [...groups.get(1) ?? [], ...groups.get(2) ?? []]
    for (const { state } of finished.slice(maxListed)) increment(folded, state)
    this.keep([...finished.slice(0, maxListed), ...groups.get(0) ?? []])
  }

  keep(receivers: Array<Receiver>): void {
    this.receivers = receivers
    this.byName = undefined
    receivers.forEach((one, index) => one.index = index)
  }
}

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
