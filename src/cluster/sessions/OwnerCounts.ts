// Tells the peers how many connections and sessions each tenant and each owner with a quota has on this node, and keeps
// their reports. So a CONNECT needs no round trip. Without such owners nothing is sent. A part of the cluster; the
// registry and the sessions call `countOf` and `changed` in their own turns.
// Invariant: only peers with a link count. Reports are absolute, and each link begins with all of them.
import { forNext } from "../../base/std/collections.ts"
import type { ClusterResource } from "../../broker/session/Admission.ts"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import { isTenant, type Owner, parseOwner } from "../../metrics/ledger/Owner.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"

export interface OwnerCountsOptions extends Pick<SessionServices, "ledger" | "tallies"> {
  readonly bus: Bus
  /** Runs the task in a turn of the cluster. Returns false if the mailbox is full. */
  readonly post: (task: () => void) => boolean
}

/** The counts that one peer has not received yet. */
interface Unsent {
  /** True if the peer has to drop all earlier reports. */
  isFirst: boolean
  /** All owners, for a new link or new quotas. */
  all: Iterator<Owner> | null
  readonly changed: Set<Owner>
}

const resources = ["connections", "sessions"] as const
/** One turn sends each peer one frame, within these limits. */
const frameBytes = 32 * 1024
const ownersPerFrame = 1_000
/** If a link is so far behind, it begins again with all owners. */
const maxChanged = 100_000

export class OwnerCounts implements BusPart {
  readonly kinds = [FrameKind.OwnerCounts]
  private readonly options: OwnerCountsOptions
  private readonly reports = new Map<string, Map<Owner, Record<ClusterResource, number>>>()
  private readonly unsent = new Map<string, Unsent>()
  private readonly body = new BodyWriter()
  private hasQuota: Readonly<Record<ClusterResource, boolean>>
  private counted: Readonly<Record<ClusterResource, boolean>>
  private isPosted = false

  constructor(options: OwnerCountsOptions) {
    this.options = options
    this.hasQuota = options.ledger.hasQuota
    this.counted = countedIn(options.ledger)
  }

  countOf(resource: ClusterResource, owner: Owner, except?: ReadonlyArray<string>): number {
    let count = 0
    for (const [peer, owners] of this.reports) {
      if (except?.includes(peer) !== true) count += owners.get(owner)?.[resource] ?? 0
    }
    return count
  }

  changed(owner: Owner): void {
    if (!this.isLimited(owner)) return
    for (const [peer, { changed }] of this.unsent) if (changed.add(owner).size > maxChanged) this.begin(peer)
    this.sendSoon()
  }

  linkUp({ name }: Peer): void {
    if (this.isOn) this.begin(name)
  }

  linkDown({ name }: Peer): void {
    this.reports.delete(name)
    this.unsent.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, bytes: Buffer): void {
    const reader = new BodyReader(bytes)
    if (reader.uint8() === 1) this.reports.set(name, new Map())
    const owners = this.reports.get(name)
    while (!reader.atEnd) {
      const owner = parseOwner(reader.data().toString())
      const counts = { connections: reader.uint32(), sessions: reader.uint32() }
      if (counts.connections + counts.sessions === 0) owners?.delete(owner)
      else owners?.set(owner, counts)
    }
  }

  tick(): void {
    const { bus, ledger } = this.options
    if (this.hasQuota !== ledger.hasQuota) {
      const wasOn = this.isOn
      this.hasQuota = ledger.hasQuota
      this.counted = countedIn(ledger)
      if (wasOn || this.isOn) { for (const peer of bus.peers.keys()) this.begin(peer) }
    }
    this.sendAll()
  }

  private get isOn(): boolean {
    return this.counted.connections || this.counted.sessions
  }

  private isLimited(owner: Owner): boolean {
    return isTenant(owner) || resources.some((resource) => this.options.ledger.quotaOf(resource, owner) < Infinity)
  }

  private begin(peer: string): void {
    this.unsent.set(peer, { isFirst: true, all: this.owners(), changed: new Set() })
    this.sendSoon()
  }

  /** Each connection has a session. */
  private *owners(): Iterator<Owner> {
    if (this.isOn) {
      yield* this.options.tallies.tallyOf(this.counted.sessions ? "sessions" : "connections").byOwner.keys()
    }
  }

  private sendSoon(): void {
    this.isPosted ||= this.options.post(() => this.sendAll())
  }

  private sendAll(): void {
    this.isPosted = false
    for (const [peer, unsent] of this.unsent) {
      if (hasWork(unsent) && !this.options.bus.isCongested(peer)) this.send(peer, unsent)
    }
  }

  private send(peer: string, unsent: Unsent): void {
    const { body, counted, options: { bus, tallies } } = this
    const { changed } = unsent
    unsent.all = forNext(unsent.all, ownersPerFrame - changed.size, (owner) => {
      if (this.isLimited(owner)) changed.add(owner)
    })
    body.reset().uint8(unsent.isFirst ? 1 : 0)
    const written: Array<Owner> = []
    for (const owner of changed) {
      if (body.length >= frameBytes) break
      body.data(Buffer.from(owner))
      for (const resource of resources) body.uint32(counted[resource] ? tallies.tallyOf(resource).of(owner) : 0)
      written.push(owner)
    }
    if (!bus.send(peer, FrameKind.OwnerCounts, body.written())) return
    unsent.isFirst = false
    for (const owner of written) changed.delete(owner)
    if (hasWork(unsent)) this.sendSoon()
  }
}

const countedIn = ({ hasQuota, hasTenants }: OwnerCountsOptions["ledger"]) => ({
  connections: hasQuota.connections || hasTenants,
  sessions: hasQuota.sessions
})

const hasWork = ({ all, changed, isFirst }: Unsent): boolean => isFirst || all !== null || changed.size > 0
