// The state of one message for one receiver: a session, a shared group, or the sessions of another node. Plain state.
// A move or a broken link can leave several copies of the message, so the receiver lists their holders.
// Invariants: an acknowledgement is never undone. A loss counts only while nobody holds a copy.
import { kindOf, shownId } from "../../config/sessionIds.ts"
import type { DeliveryEvent, LossReason } from "../../metrics/DeliveryTracker.ts"

/** The number of a session or queue on this node, or the name of another node. */
export type HolderId = number | string

export type Holding = readonly [holder: HolderId, copies: number]

/**
 * The outcome cannot be learned. "restart": the copy was only in memory when its node crashed. "unreported": it has left
 * for another node, which has never reported it. "cancelled_in_flight": it was cancelled after it had been sent.
 */
const unknowns = ["restart", "unreported", "cancelled_in_flight"] as const
type Unknown = (typeof unknowns)[number]

/** "arrived" ends the way to another node. */
export type Change = DeliveryEvent | Unknown | "queued" | "arrived"

type Success = Extract<Change, "acknowledged" | "sent" | "arrived">

/** The outcome of a receiver that waits no more. */
export const outcomeOf = (state: string) =>
  state === "acknowledged" || state === "sent" || state === "replaced" || state === "cancelled"
    ? state
    : unknowns.includes(state as Unknown)
    ? "unknown"
    : "lost"

/** No session id and no key of a group has U+0000. */
export const nameOfNode = (node: string): string => `\0${node}`
export const nameOfGroup = (key: string): string => `\0\0${key}`
/** Stands for all receivers of a message that a plugin has dropped. */
export const nameOfPlugin = "\0\0"

export const noHoldings: ReadonlyArray<Holding> = []

export class Receiver {
  readonly name: string
  /** Each change makes a new list. */
  holdings = noHoldings
  isInFlight = false
  success: Success | undefined = undefined
  loss: LossReason | Unknown | "cancelled" | "replaced" | undefined = undefined
  /** True if a copy was sent with QoS 0, while another one may still be acknowledged. */
  wasSent = false
  /** True until the archive of its receipt has been searched for an earlier outcome of this receiver. */
  mayBeArchived = false
  /** The code with which the client has refused the message. */
  reasonCode = 0
  /** False if a copy on this node is only in memory. */
  isStored = true
  /** When the copies on this node expire. 0: never. */
  expiresAt = 0
  /** The time and the batch of the last change. */
  at = 0
  batch = 0
  /** Its position in its receipt. */
  index = 0

  constructor(name: string) {
    this.name = name
  }

  get kind(): "client" | "bridge" | "rule" | "group" | "node" | "plugin" {
    const { name } = this
    if (!name.startsWith("\0")) return kindOf(name)
    return name === nameOfPlugin ? "plugin" : name.startsWith("\0\0") ? "group" : "node"
  }

  get state(): Change {
    if (this.success !== undefined) return this.success
    if (this.holdings.length > 0) return this.isInFlight ? "in_flight" : "queued"
    return this.loss ?? "moved"
  }

  /** True while the message may still arrive. */
  get isOpen(): boolean {
    return this.success === undefined && (this.holdings.length > 0 || this.loss === undefined)
  }

  get isLost(): boolean {
    return this.success === undefined && !this.isOpen && outcomeOf(this.state) === "lost"
  }

  /** The name that the operator sees. Clients of two tenants can have the same one. */
  get shownName(): string {
    const { kind, name } = this
    if (kind === "client") return shownId(name)
    return kind === "bridge" || kind === "rule" ? name.split(":")[1] ?? name : name.replaceAll("\0", "")
  }

  get nodes(): ReadonlyArray<string> {
    return this.holdings.flatMap(([holder]) => typeof holder === "string" ? holder : [])
  }

  get isHeldHere(): boolean {
    return this.holdings.some(([holder]) => typeof holder === "number")
  }

  isHeldBy(holder: HolderId): boolean {
    return this.holdings.some(([one]) => one === holder)
  }

  /** Another node tells only the state of all its copies. `copies` is the number of copies that end. */
  apply(holder: HolderId, change: Change, copies = 1): void {
    if (this.success !== undefined) {
      if (change === "acknowledged") this.success = change
      return
    }
    if (change === "queued" || change === "in_flight") return this.hold(holder, change)
    this.release(holder, typeof holder === "string" ? Infinity : copies)
    if (change === "moved") return
    const isLast = this.holdings.length === 0
    if (change !== "acknowledged" && change !== "sent" && change !== "arrived") {
      if (this.wasSent && isLast) this.succeed("sent")
      else this.loss = change
    } else if (this.kind === "rule") {
      // A message rule makes several results of one message, and its sink has to take them all.
      if (isLast && this.loss === undefined) this.succeed(change)
    } else if (change === "sent" && !isLast) this.wasSent = true
    else this.succeed(change)
  }

  private succeed(success: Success): void {
    this.success = success
    this.holdings = noHoldings
    this.loss = undefined
  }

  private hold(holder: HolderId, change: "queued" | "in_flight"): void {
    const isHere = typeof holder === "number"
    this.isInFlight = change === "in_flight" ||
      ((isHere || this.isHeldHere) && this.isInFlight && this.kind !== "group")
    if (isHere && change === "in_flight") return
    const held = this.holdings.find(([one]) => one === holder)?.[1] ?? 0
    // An expired copy still moves with its session, and expires again without a report.
    if (held === 0 && this.kind !== "rule" && this.loss !== "expired") this.loss = undefined
    this.release(holder, Infinity)
    const holding: Holding = [holder, isHere && this.kind !== "group" ? held + 1 : 1]
    this.holdings = this.holdings.length === 0 ? [holding] : [...this.holdings, holding]
  }

  /** On each node, a shared group has the message in one place: its queue or one member. */
  private release(holder: HolderId, copies: number): void {
    if (this.holdings.length === 0) return
    const isAnyHere = typeof holder === "number" && this.kind === "group"
    const left: Array<Holding> = []
    for (const holding of this.holdings) {
      const [one, held] = holding
      if (isAnyHere && typeof one === "number") continue
      if (one !== holder) left.push(holding)
      else if (held > copies) left.push([one, held - copies])
    }
    this.holdings = left.length === 0 ? noHoldings : left
  }
}
