// The installed devices that the watches cover, on this node and on the others. Each node tells its changes to its
// peers and to its store, so a device is still missed when its node or its entry in the list is lost. Plain code.
// Invariant: an entry ends only when its node withdraws it, another node has the device, or an operator removes it.
import { Schema } from "effect"
import type { Work } from "../../../base/otp/inSlices.ts"
import { getOrInsert } from "../../../base/std/collections.ts"

/** The times are on the broker's clock in memory and in the store, and ages between nodes. */
export const Enrolled = Schema.Struct({
  node: Schema.String,
  firstSeenAt: Schema.Finite,
  protocol: Schema.Finite,
  /** Its former node, while it is missing since the loss of that node. */
  lostWith: Schema.optional(Schema.String),
  /** Set while the device is late. */
  failure: Schema.optional(Schema.Struct({
    cause: Schema.String,
    since: Schema.Finite,
    foundAt: Schema.Finite,
    isInSummary: Schema.Boolean
  }))
})
export type Enrolled = typeof Enrolled.Type

/** Without an entry, the sender withdraws the device. */
export type RosterRow = readonly [clientId: string, entry: Enrolled | null]

/** Turns times into ages, and ages into times. */
const mirrored = ({ failure, ...entry }: Enrolled, now: number): Enrolled => ({
  ...entry,
  firstSeenAt: now - entry.firstSeenAt,
  failure: failure && { ...failure, since: now - failure.since, foundAt: now - failure.foundAt }
})

export class Roster {
  /** The devices in the list of this node. */
  readonly own = new Map<string, Enrolled>()
  /** The devices of other nodes, and of the former run of this one. */
  readonly others = new Map<string, Enrolled>()
  /** The part of `others` that no node has confirmed since a link was lost, or since the start. */
  readonly stranded = new Set<string>()
  /** The nodes that share their devices. The workers of this node do not. */
  readonly sharers = new Set<string>()
  /** A removal must not wait for the budget of writes, or a crash would bring the device back. */
  unsaved: "nothing" | "changes" | "removal" = "nothing"
  /**
   * The ids that each peer has to hear of, each with whether the peer may have an entry of it. They also wait while it is
   * away. An id that comes and goes meanwhile leaves nothing, so these are at most the own ids and those of that peer.
   */
  private readonly unsent = new Map<string, Map<string, boolean>>()
  private readonly restored = new WeakSet<Enrolled>()

  restore(clientId: string, entry: Enrolled): void {
    this.others.set(clientId, entry)
    this.stranded.add(clientId)
    this.restored.add(entry)
    this.sharers.add(entry.node)
  }

  /** This node was down meanwhile, so it may have missed the withdrawal of such an entry. */
  isRestored(entry: Enrolled): boolean {
    return this.restored.has(entry)
  }

  /** Enrols a device of this node, or withdraws it. */
  setOwn(clientId: string, entry: Enrolled | undefined): void {
    const wasListed = this.own.has(clientId) || this.others.has(clientId)
    if (entry === undefined) this.own.delete(clientId)
    else this.own.set(clientId, entry)
    for (const ids of this.unsent.values()) {
      const mayBeKnown = ids.get(clientId) ?? wasListed
      if (entry === undefined && !mayBeKnown) ids.delete(clientId)
      else ids.set(clientId, mayBeKnown)
    }
    this.changed()
  }

  dropOther(clientId: string): void {
    this.stranded.delete(clientId)
    if (this.others.delete(clientId)) this.changed()
  }

  remove(clientId: string): void {
    if (this.own.has(clientId) || this.others.has(clientId)) this.unsaved = "removal"
    if (this.own.has(clientId)) this.setOwn(clientId, undefined)
    this.dropOther(clientId)
  }

  take(node: string, rows: ReadonlyArray<RosterRow>, now: number): void {
    this.sharers.add(node)
    for (const [clientId, entry] of rows) {
      if (entry !== null) {
        this.others.set(clientId, mirrored({ ...entry, node }, now))
        this.stranded.delete(clientId)
        this.changed()
      } else if (this.others.get(clientId)?.node === node) this.dropOther(clientId)
    }
  }

  /** Call this when a link is lost. */
  *strand(node: string): Work<void> {
    for (const [clientId, entry] of this.others) {
      if (entry.node === node) this.stranded.add(clientId)
      yield 1
    }
  }

  /** Call this when a link is new. */
  *resendTo(node: string): Work<void> {
    const ids = this.unsentTo(node)
    for (const clientId of this.own.keys()) {
      ids.set(clientId, true)
      yield 1
    }
  }

  unsentTo(node: string): Map<string, boolean> {
    return getOrInsert(this.unsent, node, () => new Map())
  }

  rowOf(clientId: string, now: number): RosterRow {
    const entry = this.own.get(clientId)
    return [clientId, entry === undefined ? null : mirrored(entry, now)]
  }

  keepPeers(members: ReadonlyArray<string>): void {
    for (const node of this.unsent.keys()) if (!members.includes(node)) this.unsent.delete(node)
  }

  private changed(): void {
    if (this.unsaved === "nothing") this.unsaved = "changes"
  }
}
