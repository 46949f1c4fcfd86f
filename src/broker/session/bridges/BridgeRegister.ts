// The data about bridges that all nodes of a cluster share: orders of an operator, the number of connections, and the
// name under which remote brokers know this cluster. Each entry is a record of the store, and the cluster copies it to
// all nodes. It also has the notes about the queues of bridges and message rules. Owned by Sessions.
// Invariant: an entry is the same on all nodes that see each other, and the latest change wins.
import { getOrInsert } from "../../../base/std/collections.ts"
import { bridgeClientId, bridgeZone, isBridgeZone, isOfBridge } from "../../../config/sessionIds.ts"
import type { RecordKind } from "../../../store/RecordKind.ts"
import { type RecordJournal, ReplicatedRecords } from "../../../store/ReplicatedRecords.ts"
import { BridgeSpread } from "./BridgeSpread.ts"
import { decodeMade, encodeMade, type MadeBridge, madeBridgeName } from "./MadeBridge.ts"

/** An operator has started or stopped the bridge. */
export type BridgeOrder = "started" | "stopped"

/** The name under which the remotes know a cluster, and the time at which a node created it, in ms since 1970. */
export interface BridgeIdentity {
  readonly name: string
  readonly madeAt: number
}

/** How many sessions share the messages of a bridge. */
export interface BridgeSize {
  readonly connections: number
  /**
   * Set after the number has grown. This many sessions have older messages, which must be sent before those of the new
   * sessions.
   */
  readonly older: number | undefined
}

/** How far the remote broker of a connection has the retained messages (ConfirmedValues.ts). */
export interface RetainedSync {
  /** It has read those from before this time. Undefined before the first connection. */
  readonly since: number | undefined
  /** The hash of its address. Undefined before the first connection. */
  readonly remote: number | undefined
}

/** Replaced values are kept only while the register has fewer entries, so that they leave room for all others. */
const maxWithReplaced = 20_000

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export const bridgeKind = {
  name: "bridge",
  title: "bridges",
  codec: { decode: (_key, value) => decoder.decode(value), encode: (text) => encoder.encode(text) },
  // This keeps another node from filling the memory of this one.
  limit: () => 100_000,
  share: { by: "operator" },
  // The operator has made these entries. The bridges write the others by themselves.
  join: { needsConsent: (key) => /^(?:made|order) /.test(key), kept: () => [] },
  deletion: "permanent",
  damage: "report",
  backup: "whole",
  state: "bridge_queues"
} satisfies RecordKind<string>

export class BridgeRegister extends ReplicatedRecords<string> {
  private readonly spreads = new Map<string, BridgeSpread>()
  private readonly followers: Array<() => void> = []

  constructor(journal: RecordJournal) {
    super(journal, bridgeKind, bridgeKind.limit)
  }

  /** `changed` is called when an entry has changed, here or on another node. */
  follow(changed: () => void): void {
    this.followers.push(changed)
  }

  // --- orders ------------------------------------------------------------------------------------------------------

  /** Undefined: the settings decide. */
  orderOf(bridge: string): BridgeOrder | undefined {
    const order = this.entries.get(`order ${bridge}`)
    return order === "started" || order === "stopped" ? order : undefined
  }

  order(bridge: string, order: BridgeOrder | undefined): void {
    this.set(`order ${bridge}`, order)
  }

  // --- bridges that were made while the broker ran -----------------------------------------------------------------

  get made(): ReadonlyArray<MadeBridge> {
    return [...this.entries].flatMap(([key, value]) => key.startsWith("made ") ? decodeMade(value) ?? [] : [])
  }

  /** The capacity of the queue, if `zone` is that of such a bridge. */
  capacityOf(zone: string): number | undefined {
    const text = isBridgeZone(zone) ? this.entries.get(`made ${zone.slice(bridgeZone("").length)}`) : undefined
    return text === undefined ? undefined : decodeMade(text)?.queue
  }

  make(bridge: MadeBridge): void {
    this.set(`made ${madeBridgeName(bridge)}`, encodeMade(bridge))
  }

  /** Returns false if there is no such bridge. */
  unmake(name: string): boolean {
    if (!this.entries.has(`made ${name}`)) return false
    this.set(`made ${name}`, undefined)
    return true
  }

  // --- connections -------------------------------------------------------------------------------------------------

  /** Decides which session of a bridge takes a message. `zone` is the zone of the sessions. */
  spreadOf(zone: string): BridgeSpread {
    const make = () => new BridgeSpread(zone, this.sizeOf(zone.slice(bridgeZone("").length)).connections)
    return getOrInsert(this.spreads, zone, make)
  }

  /** The bridges that have had a session on this node. */
  named(): ReadonlyArray<string> {
    return [...this.spreads.keys()].map((zone) => zone.slice(bridgeZone("").length))
  }

  sizeOf(bridge: string): BridgeSize {
    const [connections = 1, older] = this.entries.get(`connections ${bridge}`)?.split(" ").map(Number) ?? []
    return { connections, older }
  }

  resize(bridge: string, { connections, older }: BridgeSize): void {
    const size = older === undefined ? String(connections) : `${connections} ${older}`
    this.set(`connections ${bridge}`, size === "1" ? undefined : size)
  }

  /** Returns the number of the next range of packet identifiers for this client id. It cycles from 0 to `count` - 1. */
  nextRange(clientId: string, count: number): number {
    const range = (Number(this.entries.get(`range ${clientId}`) ?? -1) + 1) % count
    this.setQuietly(`range ${clientId}`, String(range))
    return range
  }

  /** True from the time that the remote had no session until this connection has sent it all retained messages. */
  hasPendingRetained(clientId: string): boolean {
    return this.entries.has(`retained ${clientId}`)
  }

  setPendingRetained(clientId: string, isPending: boolean): void {
    this.setQuietly(`retained ${clientId}`, isPending ? "owed" : undefined)
  }

  syncOf(clientId: string): RetainedSync {
    const [since, remote] = this.entries.get(`sync ${clientId}`)?.split(" ").map(Number) ?? []
    return { since, remote }
  }

  setSync(clientId: string, since: number, remote: number): void {
    this.setQuietly(`sync ${clientId}`, `${since} ${remote}`)
  }

  /** The topics on which the values of both brokers have crossed, in the format of features/bridges/states/Crossings.ts. */
  crossingsOf(bridge: string): string {
    return this.entries.get(`crossed ${bridge}`) ?? ""
  }

  setCrossings(bridge: string, text: string): void {
    if (text !== this.crossingsOf(bridge)) this.setQuietly(`crossed ${bridge}`, text === "" ? undefined : text)
  }

  /** The digest of the remote broker's retained message that a local one has replaced. */
  replacedOf(bridge: string, topicKey: string): number | undefined {
    const digest = this.entries.get(`replaced ${bridge} ${topicKey}`)
    return digest === undefined ? undefined : Number(digest)
  }

  setReplaced(bridge: string, topicKey: string, digest: number | undefined): void {
    const key = `replaced ${bridge} ${topicKey}`
    const hasRoom = digest !== undefined && this.size < maxWithReplaced
    if (hasRoom || this.entries.has(key)) this.setQuietly(key, digest?.toString())
  }

  /** Forgets what is known of the remote broker's values, when a bridge is removed. */
  forgetValues(bridge: string): void {
    this.setCrossings(bridge, "")
    for (const key of [...this.entries.keys()]) {
      const isSync = key.startsWith("sync ") && isOfBridge(key.slice("sync ".length), bridge)
      if (isSync || key.startsWith(`replaced ${bridge} `)) this.setQuietly(key, undefined)
    }
  }

  // --- the name at the remote brokers ------------------------------------------------------------------------------

  /** Nodes may bring different names. The oldest name counts, because remote brokers have known it longest. */
  get identity(): BridgeIdentity | undefined {
    let oldest: BridgeIdentity | undefined
    for (const [key, value] of this.entries) {
      if (!key.startsWith("identity ")) continue
      const [name, madeAt] = [key.slice("identity ".length), Number(value)]
      if (oldest === undefined || madeAt < oldest.madeAt || (madeAt === oldest.madeAt && name < oldest.name)) {
        oldest = { name, madeAt }
      }
    }
    return oldest
  }

  /** All names, including those that an older name has replaced. */
  get identities(): ReadonlyArray<string> {
    return [...this.entries.keys()].flatMap((key) => key.startsWith("identity ") ? [key.slice("identity ".length)] : [])
  }

  addIdentity({ madeAt, name }: BridgeIdentity): void {
    this.set(`identity ${name}`, String(madeAt))
  }

  // --- notes about the queues of a zone: what they are for, and which settings have filled them ---------------------

  note(zone: string, name: string): string | undefined {
    return this.entries.get(`${zone} ${name}`)
  }

  setNote(zone: string, name: string, value: string | undefined): void {
    this.set(`${zone} ${name}`, value)
  }

  /** The notes whose names begin with `prefix`, by the rest of their names. */
  notes(zone: string, prefix: string): ReadonlyMap<string, string> {
    const start = `${zone} ${prefix}`
    return new Map(this.keysOfNotes(start).map((key) => [key.slice(start.length), this.entries.get(key) ?? ""]))
  }

  /** A key is the zone, a space and the name. */
  keysOfNotes(start: string): ReadonlyArray<string> {
    return [...this.entries.keys()].filter((key) => key.startsWith(start))
  }

  /** The id of the session that takes the new messages of this connection. */
  sessionIdOf(bridge: string, connection: number): string {
    return bridgeClientId(bridge, connection, this.note(bridgeZone(bridge), "generation") ?? "")
  }

  // --- inside ------------------------------------------------------------------------------------------------------

  protected override accept(key: string, value: string): boolean {
    if (!this.hasRoomFor(key)) return false
    this.set(key, value)
    return true
  }

  protected override acceptRemoval(key: string): boolean {
    this.set(key, undefined)
    return true
  }

  private set(key: string, value: string | undefined): void {
    if (this.entries.get(key) === value) return
    this.setQuietly(key, value)
    for (const changed of this.followers) changed()
  }

  /** For changes within a turn of a session. The callbacks of `follow` do not need them. */
  private setQuietly(key: string, value: string | undefined): void {
    if (value === undefined) this.erase(key)
    else this.write(key, value)
  }
}
