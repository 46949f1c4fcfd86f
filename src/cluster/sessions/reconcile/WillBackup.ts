// Keeps the wills that peers have copied to this node (WillCopies.ts), and publishes them if their node is lost. The
// copies are in memory only, and the limits of their nodes keep their number bounded.
// Invariant: a node that sees less than half of the members publishes no wills, because it may be the one that is cut
// off.
import type { WillCopy } from "../../../session/move/RemoteSessions.ts"
import { BodyReader } from "../../BodyReader.ts"
import { type BusPart, FrameKind, type Peer } from "../../Bus.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import type { Absences } from "./Absences.ts"
import { readWill } from "./WillCopies.ts"

export interface WillBackupOptions extends ClusterContext {
  readonly absences: Pick<Absences, "absent">
  /** True if the member renews its lease in the shared database. Then it is only cut off, and still has its clients. */
  readonly hasLease?: (name: string) => boolean
  /** The caller drops the will if the connection records say that its client has connected again. */
  readonly publish: (node: string, clientId: string, will: WillCopy) => void
}

interface KeptCopy {
  /** As Latin-1, because a text needs much less memory than a buffer. */
  readonly bytes: string
  readonly receivedAt: number
}

/** The wills of a node whose link has broken. Each start of that node has its own set. */
interface LostNode {
  readonly peer: Peer
  readonly wills: Map<string, KeptCopy>
  readonly lostAt: number
  /** The last tick at which the node did not count as lost. */
  doubtedAt: number
  unchecked: Iterator<[string, KeptCopy]>
}

/** The clients of a dead node have this long to connect to another one, in ms. */
const graceMillis = 10_000
/** If a node is still alive this long after its link broke, that node has chosen another backup node. In ms. */
const replacedMillis = 30_000
const willsPerTick = 500

export class WillBackup implements BusPart {
  readonly kinds = [FrameKind.Wills]
  private readonly options: WillBackupOptions
  private readonly copies = new Map<string, Map<string, KeptCopy>>()
  private readonly lostNodes = new Set<LostNode>()

  constructor(options: WillBackupOptions) {
    this.options = options
  }

  /**
   * After a restart the copies stay, because the node may have lost its store. If it still has its store, it publishes
   * the wills first.
   */
  linkUp({ epoch, name }: Peer): void {
    for (const lost of this.lostNodes) {
      if (lost.peer.name !== name) continue
      if (lost.peer.epoch === epoch) this.lostNodes.delete(lost)
      else lost.doubtedAt = this.options.now()
    }
  }

  linkDown(peer: Peer): void {
    const wills = this.copies.get(peer.name)
    if (wills === undefined) return
    this.copies.delete(peer.name)
    const lostAt = this.options.now()
    this.lostNodes.add({ peer, wills, lostAt, doubtedAt: lostAt, unchecked: wills.entries() })
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    const wills = (reader.uint8() === 1 ? undefined : this.copies.get(name)) ?? new Map<string, KeptCopy>()
    this.copies.set(name, wills)
    while (!reader.atEnd) {
      const clientId = reader.text()
      const bytes = reader.take(reader.uint32())
      if (bytes.length === 0) wills.delete(clientId)
      else {
        // Invalid bytes have to close the link now.
        readWill(bytes)
        wills.set(clientId, { bytes: bytes.toString("latin1"), receivedAt: this.options.now() })
      }
    }
  }

  tick(now: number): void {
    const { absences, bus, hasLease, members } = this.options
    for (const lost of this.lostNodes) {
      const { name } = lost.peer
      const status = members.status(name)
      const mayRun = !bus.peers.has(name) && (status === "alive" || status === "suspect" || hasLease?.(name) === true)
      if (mayRun || absences.absent.size > bus.peers.size + 1) lost.doubtedAt = now
      if (now - lost.doubtedAt >= graceMillis) this.publishDue(lost, now)
      const isReplaced = mayRun && status === "alive" && now - lost.lostAt >= replacedMillis
      if (isReplaced || lost.wills.size === 0) this.lostNodes.delete(lost)
    }
  }

  private publishDue(lost: LostNode, now: number): void {
    // A node that has come back may have the will too. The margin lets that node publish the will first.
    const margin = this.options.bus.peers.has(lost.peer.name) ? 2 * graceMillis : 0
    for (let left = willsPerTick; left > 0; left--) {
      const { done, value } = lost.unchecked.next()
      if (done === true) return void (lost.unchecked = lost.wills.entries())
      const [clientId, { bytes, receivedAt }] = value
      const will = readWill(Buffer.from(bytes, "latin1"))
      if (now < (will.isArmed ? receivedAt : lost.lostAt) + will.delayMillis + margin) continue
      lost.wills.delete(clientId)
      this.options.publish(lost.peer.name, clientId, will)
    }
  }
}
