// The links to all other nodes, incoming and outgoing. Implements the cluster's `Bus`.
// Invariant: there is at most one link to each node. Parts get `linkUp` and `linkDown` in turn. The number and the
// duration of unauthenticated connections are limited (PendingHandshakes.ts).
import { randomBytes } from "node:crypto"
import type { Scheduler, Task } from "../../base/otp/Scheduler.ts"
import { isLoopback, networkKey } from "../../base/platform/addresses.ts"
import { type ClientTls, connect } from "../../base/platform/outbound/connect.ts"
import { hostPort, type TcpHandlers, type TcpSocket } from "../../base/platform/Tcp.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { ClusterSettings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { strangersCauseIt } from "../../metrics/generalAlerts.ts"
import { clusterTrouble, linkRefused } from "../alerts.ts"
import type { Bus, FrameKind, Parts, Peer } from "../Bus.ts"
import type { Carrier } from "../Cluster.ts"
import { Dialer, keyOf, type Target } from "./Dialer.ts"
import {
  type Identity,
  isOfGate,
  nonceBytes,
  reasonOf,
  Refusal,
  type Role,
  type Versions,
  versionsSpoken
} from "./handshake.ts"
import { lastBytesMillis, Link, type LinkGuard, type LinkOwner, type Objection } from "./Link.ts"
import { type LocalSecret, readLocalSecret } from "./localSecret.ts"
import { PendingHandshakes } from "./PendingHandshakes.ts"
import { WritePacer } from "./SendQueue.ts"

/** Number of heartbeat intervals without any input after which a link is closed. */
const silentHeartbeats = 5
/** Limit of unauthenticated incoming connections from all networks together. */
export const maxHandshakes = 512
/**
 * A node sends its Hello as soon as it is connected. An incoming connection is closed if it is silent for longer than
 * this, in ms.
 */
const helloMillis = 2_000
const windowBytes = 4 * 1024 * 1024
/**
 * Limit of bytes handled before other actors run. In the meantime sessions can empty their mailboxes, which are
 * bounded.
 */
const bytesPerTurn = 64 * 1024

/** A node that waits for an adoption asks again after the back-off for this many failures. */
const failuresOfAWait = 2

/** The log line and reason for both cases, with and without TLS. */
export const tooManyHandshakes = {
  line: "cluster: too many unfinished handshakes, the oldest is closed",
  reason: "cluster.max_handshakes_per_address is reached"
} as const

export interface LinksOptions {
  readonly settings: ClusterSettings
  /** The configured secrets, if any. There are two during a change of the secret. */
  readonly secrets: ReadonlyArray<string>
  /** The secret that this node has created for other nodes of the same user. Used if no secret is configured. */
  readonly localSecret: LocalSecret
  readonly name: string
  /** The start time of this node in ms since 1970. It must be greater than at any earlier start. */
  readonly epoch: number
  /** The id of the shared database, if this node is a member there. */
  readonly database?: string | undefined
  readonly scheduler: Scheduler
  readonly counters: Counters
  readonly log: EventLog
  /** Called when there is input to handle. It is `Cluster.wake`. */
  readonly wake: () => void
  /** Returns undefined if the cluster consists of the workers of one node. */
  readonly guard?: () => LinkGuard | undefined
  /** Decides whether an authenticated node may join. */
  readonly admits?: (name: string, epoch: number) => Refusal | undefined
  /** Tells whether nodes without a lease in the shared database are refused. */
  readonly requiresLease?: () => boolean
  readonly isMember?: (name: string) => boolean
  /** Called when a proved member says that this process has lost its store. */
  readonly onAdopted?: () => void
  /** Called when no process listens at the address of a member. */
  readonly onPortClosed?: (name: string) => void
  /** The version of this node's cluster. */
  readonly clusterVersion?: () => number
  readonly versionObjection?: LinkOwner["versionObjection"]
  readonly translationsFor?: LinkOwner["translationsFor"]
  readonly tls?: ClientTls | undefined
  readonly random?: () => number
  /** For tests of upgrades. */
  readonly versions?: Versions
  /** The version of the program. */
  readonly program?: string
}

export class Links implements Bus, Carrier, LinkOwner, Task {
  readonly self: Peer
  readonly peers = new Map<string, Peer>()
  readonly identity: Omit<Identity, "nonce" | "isProtected" | "secretFile" | "standing" | "clusterVersion" | "store">
  readonly maxFrameBytes: number
  readonly maxSendQueueBytes: number
  readonly dialer: Dialer
  /** The epoch of each member whose store was adopted. That process gets no link any more. */
  readonly adopted = new Map<string, number>()
  secrets: ReadonlyArray<string>
  readonly localSecret: string
  /** The certificate for outgoing connections. Undefined = no TLS. A change applies to new links. */
  tls: ClientTls | undefined
  /** Undefined while the node takes no tokens, for example during its start. */
  readonly invited: LinkOwner["invited"] = new SetOnce()
  readonly gate: LinkOwner["gate"] = new SetOnce()
  /** The links of the recovery brokers in this process, by their names. Other nodes reach them at this node's port. */
  readonly guests = new Map<string, Links>()
  private readonly options: LinksOptions
  private readonly all = new Set<Link>()
  private readonly pending: PendingHandshakes<Link>
  private readonly byName = new Map<string, Link>()
  private readonly targets = new Map<Link, Target>()
  private toWork: Array<Link> = []
  private toFlush: Array<Link> = []
  private flushing = false
  private readonly pacer = new WritePacer<Link>((link) => this.unflushed(link, true))
  private isWithdrawn = false

  constructor(options: LinksOptions) {
    this.options = options
    const { epoch, name, settings } = options
    const spoken = options.versions ?? versionsSpoken
    this.self = { name, epoch, version: spoken.highest }
    this.secrets = options.secrets
    this.localSecret = options.localSecret.text
    this.pending = new PendingHandshakes(settings.maxHandshakesPerAddress, maxHandshakes)
    this.tls = options.tls
    this.maxFrameBytes = settings.maxFrameBytes
    this.maxSendQueueBytes = settings.maxSendQueueBytes
    this.identity = {
      versions: spoken,
      cluster: settings.name,
      name,
      epoch,
      instance: randomBytes(16),
      window: windowBytes,
      program: options.program ?? "",
      database: options.database ?? "",
      wanted: ""
    }
    this.dialer = new Dialer({
      self: name,
      maxBackoffMillis: settings.maxBackoffMillis,
      recheckMillis: settings.discoveryIntervalMillis,
      random: options.random ?? Math.random,
      dial: (target) => this.dial(target),
      isUp: (peer) => this.byName.has(peer),
      isMember: options.isMember ?? (() => false)
    })
  }

  get guard(): LinkGuard | undefined {
    return this.options.guard?.()
  }

  identify(role: Role, { remoteAddress, remotePort }: TcpSocket): Identity {
    const isNamed = role === "acceptor" && this.secrets.length === 0 && isLoopback(remoteAddress)
    return {
      ...this.identity,
      nonce: randomBytes(nonceBytes),
      standing: this.guard?.standing ?? "",
      clusterVersion: this.options.clusterVersion?.() ?? 0,
      store: this.gate.value?.claim ?? "",
      isProtected: this.tls !== undefined || remotePort === 0,
      secretFile: isNamed ? this.options.localSecret.file : ""
    }
  }

  linkOfGuest(name: string, socket: TcpSocket): Link | undefined {
    return this.guests.get(name)?.accepted(socket)
  }

  versionObjection(theirs: Identity, peer: Peer): Objection | undefined {
    return this.options.versionObjection?.(theirs, peer)
  }

  translationsFor(peer: Peer): ReturnType<LinkOwner["translationsFor"]> {
    return this.options.translationsFor?.(peer)
  }

  readSecret(file: string, done: (secret: string | undefined) => void): void {
    void readLocalSecret(file, this.options.localSecret.writtenAs).then(done)
  }

  /** The handlers for the platform's listener. */
  readonly handlers: TcpHandlers<Link | undefined> = {
    open: (socket) => this.accepted(socket),
    data: (link, chunk) => link?.onChunk(chunk),
    drain: (link) => link?.onDrain(),
    close: (link, error) => link?.onClose(error)
  }

  /** Number of connections in both directions whose handshake is not finished. */
  get handshakes(): number {
    return [...this.all].filter(({ phase }) => phase !== "up" && phase !== "closed").length
  }

  get links(): ReadonlyMap<string, Link> {
    return this.byName
  }

  send(peer: string, kind: FrameKind, body: Uint8Array): boolean {
    const link = this.byName.get(peer)
    if (link === undefined) return false
    const sent = link.send(kind, body)
    if (!sent) this.options.counters.cluster_queue_full_total++
    return sent
  }

  isCongested(peer: string): boolean {
    const link = this.byName.get(peer)
    // A closed link stays here until its next turn. Its queue is empty, but it takes no frames.
    return link?.phase !== "up" || link.queue.isCongested
  }

  movedAt(peer: string): number | undefined {
    return this.byName.get(peer)?.movedAt
  }

  /** Closes the link to a node, if there is one. This node then connects again. */
  drop(name: string, reason: string): void {
    this.byName.get(name)?.close(reason, this.options.scheduler.now)
  }

  /** Closes all links and accepts no new ones until `open` is called. Bytes sent before are still delivered. */
  withdraw(reason: string): void {
    this.isWithdrawn = true
    for (const link of this.byName.values()) link.close(reason, this.options.scheduler.now)
  }

  open(): void {
    this.isWithdrawn = false
  }

  // Called by the cluster's actor.

  /**
   * Sets the valid secrets. Links that use another secret are closed and opened again. Returns the number of these
   * links.
   */
  useSecrets(secrets: ReadonlyArray<string>): number {
    this.secrets = secrets
    const stale = [...this.byName.values()].filter(({ secret }) => secret === undefined || !secrets.includes(secret))
    for (const link of stale) link.close("its cluster secret is no longer valid", this.options.scheduler.now)
    // A handshake keeps the secrets from its start, so it could admit a node with an old one.
    const reason = "the cluster secret was changed during the handshake"
    for (const link of this.all) if (link.phase !== "up") link.close(reason, this.options.scheduler.now)
    return stale.length
  }

  work(parts: Parts): void {
    const { now } = this.options.scheduler
    const woken = this.toWork
    const served: Array<Link> = []
    this.toWork = []
    let left = bytesPerTurn
    for (const link of woken) {
      if (left <= 0) {
        this.toWork.push(link)
        continue
      }
      link.isWoken = false
      const before = link.bytesReceived
      if (link.work(parts, now, left)) served.push(link)
      left -= link.bytesReceived - before
      this.options.counters.cluster_bytes_received_total += link.bytesReceived - before
      if (link.phase === "closed") this.closed(link, parts)
    }
    // Links with more input are served after those that have waited.
    for (const link of served) if (link.phase !== "closed") this.woken(link)
    if (this.toWork.length > 0) this.options.wake()
  }

  tick(now: number): void {
    const { connectTimeoutMillis, heartbeatIntervalMillis } = this.options.settings
    for (const link of this.all) {
      if (link.phase === "closed") {
        if (now - link.closedAt > lastBytesMillis) {
          link.socket.destroy()
          this.forget(link)
        }
      } else if (link.phase !== "up") {
        const isSilent = link.role === "acceptor" && link.phase === "greeting"
        const most = isSilent ? Math.min(helloMillis, connectTimeoutMillis) : connectTimeoutMillis
        if (now - link.openedAt > most) link.close("the handshake took too long", now)
      } else if (now - link.lastHeard > silentHeartbeats * heartbeatIntervalMillis) {
        link.close("silent for too long", now)
      } else link.tick(now, heartbeatIntervalMillis)
    }
    if (!this.isWithdrawn) this.dialer.tick(now)
  }

  close(parts: Parts): void {
    const lost = [...this.peers.values()]
    this.dialer.close()
    for (const { socket } of this.all) {
      // The last bytes of this node are still sent, for a short time.
      socket.end()
      setTimeout(() => socket.destroy(), lastBytesMillis).unref()
    }
    for (const link of this.all) this.forget(link)
    this.byName.clear()
    this.peers.clear()
    this.targets.clear()
    this.toWork = []
    for (const peer of lost) {
      this.dialer.lost(peer.name, this.options.scheduler.now, "this node's cluster was stopped")
      parts.linkDown(peer)
    }
  }

  // Called by a link.

  woken(link: Link): void {
    if (link.isWoken) return
    link.isWoken = true
    this.toWork.push(link)
    this.options.wake()
  }

  paced(link: Link): void {
    if (!link.isUnflushed) this.pacer.request(link, this.byName.size, this.options.scheduler.now)
  }

  /** Each write wakes a process that may take this one's core. So a CONNACK leaves before frames that `mayWait`. */
  unflushed(link: Link, mayWait = false): void {
    if (link.isUnflushed) return
    link.isUnflushed = true
    this.toFlush.push(link)
    if (this.flushing) return
    this.flushing = true
    this.options.scheduler.enqueueFlush(this, mayWait)
  }

  /** Called at the end of the scheduler's turn. Writes once for each link with output. */
  run(): void {
    this.flushing = false
    const unflushed = this.toFlush
    this.toFlush = []
    for (const link of unflushed) {
      link.isUnflushed = false
      const { queue } = link
      const before = queue.written
      link.flush()
      this.options.counters.cluster_bytes_sent_total += queue.written - before
      if (queue.wanted) this.woken(link)
    }
  }

  /** The id of the shared database in which a linked peer is a member, or "". Undefined if it has no link. */
  databaseOf(name: string): string | undefined {
    return this.byName.get(name)?.theirs?.database
  }

  authorize(link: Link, theirs: Identity): Refusal | undefined {
    if (this.isWithdrawn) return Refusal.Leaving
    if (this.secrets.length === 0 && !isLoopback(link.socket.remoteAddress)) return Refusal.Secret
    if (theirs.database !== this.identity.database && this.options.requiresLease?.()) {
      return theirs.database === "" ? Refusal.Ownership : Refusal.Database
    }
    if (this.adopted.get(theirs.name) === theirs.epoch) return Refusal.Adopted
    const refusal = this.options.admits?.(theirs.name, theirs.epoch)
    if (refusal !== undefined) return refusal
    const known = this.byName.get(theirs.name)
    if (known !== undefined) {
      if (known.theirs?.instance.equals(theirs.instance)) return Refusal.Twice
      // Either the node has restarted and the old link has not ended yet, or another node has the same name. If the old
      // link was active recently, it stays.
      const { now } = this.options.scheduler
      if (now - known.lastHeard <= this.options.settings.heartbeatIntervalMillis * 1.5) return Refusal.Name
      known.close("the node has reconnected", now)
    }
    if (link.role === "initiator") return undefined
    // If both nodes have connected to each other, the connection of the node with the earlier name is kept.
    for (const other of this.all) {
      if (other === link || other.role !== "initiator" || other.phase !== "proving") continue
      if (other.theirs?.name !== theirs.name) continue
      if (this.self.name < theirs.name) return Refusal.Twice
      // The attempt has not failed, so `ctl cluster join` must not report an error.
      this.refused(other, true, Refusal.Twice, "")
      other.close("the link opened by the other node is used", this.options.scheduler.now)
    }
    return undefined
  }

  up(link: Link, parts: Parts): void {
    const { peer } = link
    if (peer === undefined) return
    const before = this.byName.get(peer.name)
    if (before !== undefined) {
      before.close("another link to the same node", this.options.scheduler.now)
      this.closed(before, parts)
    }
    invariant(!this.peers.has(peer.name), "the parts learn that a link is down before the next one is up")
    this.pending.remove(link)
    this.byName.set(peer.name, link)
    this.peers.set(peer.name, peer)
    this.options.counters.cluster_links_opened_total++
    const target = this.targets.get(link)
    if (target !== undefined) {
      target.name = peer.name
      this.targets.delete(link)
      this.dialer.reached(target, this.options.scheduler.now)
    }
    this.options.log.info("cluster: link up", {
      node: peer.name,
      address: addressOf(link.socket),
      opened_by: link.role === "initiator" ? "this node" : "other node"
    })
  }

  misunderstood(link: Link, detail: string): void {
    this.options.counters.cluster_frames_bad_total++
    this.options.log.warning("cluster: invalid frame, link closed", { node: link.peer?.name, detail }, clusterTrouble)
  }

  refused(link: Link, byUs: boolean, code: number, detail: string): void {
    const target = this.targets.get(link)
    // Only a proved name counts. Otherwise any program could claim the name of a linked node, and this address would
    // not be tried again.
    const isProved = link.secret !== undefined
    if (target !== undefined && link.theirs !== undefined && isProved) target.name = link.theirs.name
    if (code === Refusal.Adopted && isProved && !byUs) this.options.onAdopted?.()
    if (code === Refusal.Twice || code === Refusal.Myself) {
      if (target === undefined) return
      if (code === Refusal.Myself) target.name = this.self.name
      this.targets.delete(link)
      return this.dialer.reached(target, this.options.scheduler.now)
    }
    const reason = detail === "" ? reasonOf(code) : `${reasonOf(code)}: ${detail}`
    const text = byUs ? "cluster: node refused" : "cluster: refused by a node"
    const fields = {
      address: target === undefined ? addressOf(link.socket) : keyOf(target.address),
      node: link.theirs?.name,
      reason,
      ...(link.hint === "" ? {} : { hint: link.hint })
    }
    // The refused node resolves these by itself, and its gate logs the steps.
    if (isOfGate(code)) this.options.log.debug(text, fields)
    else {
      if (byUs) this.options.counters.cluster_links_refused_total++
      this.options.log.warning(text, fields, linkRefused)
    }
    if (target === undefined) return
    this.targets.delete(link)
    if (code === Refusal.Adopting) target.failures = Math.min(target.failures, failuresOfAWait)
    this.dialer.failed(target, reason, this.options.scheduler.now, byUs ? undefined : code)
  }

  greeted(link: Link): void {
    this.pending.spoke(link)
  }

  private accepted(socket: TcpSocket): Link {
    const link = this.begin("acceptor", socket)
    const toClose = this.pending.add(link, networkKey(socket.remoteAddress), link.openedAt)
    if (toClose !== undefined) this.displaced(toClose)
    return link
  }

  private displaced(link: Link): void {
    this.options.counters.cluster_handshakes_dropped_total++
    const { line, reason } = tooManyHandshakes
    this.options.log.warning(line, { address: addressOf(link.socket), reason }, strangersCauseIt)
    link.close("too many unfinished handshakes", this.options.scheduler.now)
    link.socket.destroy()
  }

  private forget(link: Link): void {
    this.all.delete(link)
    this.pending.remove(link)
  }

  private begin(role: "acceptor" | "initiator", socket: TcpSocket, wanted?: string): Link {
    const link = new Link(this, role, socket, this.options.scheduler.refresh(), wanted)
    this.all.add(link)
    return link
  }

  private dial(target: Target): () => void {
    const { settings, scheduler } = this.options
    let link: Link | undefined
    const cancel = connect(
      { ...target.address, timeoutMillis: settings.connectTimeoutMillis, tls: this.tls },
      {
        ...this.handlers,
        open: (socket) => {
          link = this.begin("initiator", socket, target.isMember ? target.name : "")
          this.targets.set(link, target)
          return link
        }
      },
      (reason, code) => {
        this.unreachable(target, reason)
        const isClosed = code === "ECONNREFUSED" || code === "ENOENT"
        if (isClosed && target.isMember && target.name !== undefined) this.options.onPortClosed?.(target.name)
      }
    )
    return () => {
      cancel()
      if (link !== undefined) this.targets.delete(link)
      link?.close("no longer needed", scheduler.now)
    }
  }

  private unreachable(target: Target, reason: string): void {
    const fields = { address: keyOf(target.address), node: target.name, reason }
    const isNews = this.dialer.failed(target, reason, this.options.scheduler.refresh())
    if (isNews) this.options.log.info("cluster: cannot reach a node, trying again", fields)
    else this.options.log.debug("cluster: cannot reach a node", fields)
  }

  /** Reports the end of a link once, to the parts and to the dialer. */
  private closed(link: Link, parts: Parts): void {
    const { counters, log, scheduler } = this.options
    if (link.gone) this.forget(link)
    const target = this.targets.get(link)
    if (target !== undefined) {
      this.targets.delete(link)
      this.unreachable(target, link.reason)
    }
    const { peer } = link
    if (peer === undefined || this.byName.get(peer.name) !== link) return
    this.byName.delete(peer.name)
    this.peers.delete(peer.name)
    counters.cluster_links_closed_total++
    log.info("cluster: link down", { node: peer.name, reason: link.reason })
    this.dialer.lost(peer.name, scheduler.now, link.reason)
    parts.linkDown(peer)
  }
}

const addressOf = (socket: TcpSocket): string =>
  socket.remotePort === 0 ? "a Unix socket" : hostPort(socket.remoteAddress, socket.remotePort)
