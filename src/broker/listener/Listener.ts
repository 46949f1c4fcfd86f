// Accepts clients on one address. It checks the limits for each new socket and starts a supervised connection for it.
// Invariant: there are never more connections than `maxConnections`. Further clients get the reason as a response to
// their CONNECT.
import { Effect } from "effect"
import { clientsLockedOut } from "../../access/alerts.ts"
import { Roster } from "../../base/otp/Roster.ts"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import type { ClientTrust } from "../../base/platform/ClientTrust.ts"
import { collectYoung } from "../../base/platform/collectGarbage.ts"
import { admitsBy } from "../../base/platform/network.ts"
import type { TcpHandlers, TcpSocket } from "../../base/platform/Tcp.ts"
import { TokenBucket } from "../../base/std/TokenBucket.ts"
import { isTlsType } from "../../config/listenerTypes.ts"
import type { LimitsSettings, ListenerSettings, Settings } from "../../config/Settings.ts"
import { type Blame, type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { Connection } from "../connection/Connection.ts"
import type { ConnectionServices, ListenerHandle } from "../connection/ConnectionServices.ts"
import { smallestSlice } from "../session/outgoing/SliceQueue.ts"
import type { Sessions } from "../session/Sessions.ts"
import { refusalsAtATime } from "./openFiles.ts"
import type { Overload } from "./Overload.ts"

/**
 * The listener collects young garbage each time the number of connections has grown by this much. A collection visits
 * every socket, so the steps grow with their number.
 */
const connectionsPerCollection = (connections: number): number => Math.max(512, connections >> 5)

export interface ListenerOptions {
  readonly settings: ListenerSettings
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly supervisor: Supervisor
  readonly trust: () => ClientTrust | undefined
  /** Shared by all listeners. */
  readonly overload: Overload
  /** The reason if no client may connect at present, otherwise undefined. */
  readonly closedBecause: () => MqttRefusal | undefined
}

/** A disconnected client has this time to close its socket, in ms. Then the broker closes it. */
const closingMillis = 500

export class Listener implements TcpHandlers<SocketOwner | null>, ListenerHandle<Connection> {
  settings: ListenerSettings
  readonly connections = new Roster<Connection>()
  /** Connections that have ended but whose sockets may still be open. Their slots are free. */
  private readonly leaving = new Set<Connection>()
  /** Number of slots in use, at most `maxConnections`. */
  private slots = 0
  private readonly newcomers = new Newcomers(
    () => !this.isFull,
    (newcomer) => newcomer.enter(() => this.begin(newcomer.socket))
  )
  private readonly onEmpty: Array<() => void> = []
  private services: ConnectionServices
  /** Undefined without `allow` and `deny`. Only with them is the address of each socket read. */
  private guard: ((address: string) => boolean) | undefined = undefined
  private readonly options: ListenerOptions
  private serial = 0
  private refusing = 0
  private rate: TokenBucket | undefined = undefined
  private tidyAt = connectionsPerCollection(0)

  constructor(options: ListenerOptions) {
    this.options = options
    this.settings = options.settings
    this.services = options.services
    this.change(options.settings, options.services)
  }

  /** Takes effect for new clients. */
  change(settings: ListenerSettings, services: ConnectionServices): void {
    this.settings = settings
    this.services = services
    this.guard = settings.allow.length + settings.deny.length > 0 ? admitsBy(settings) : undefined
    const { maxConnectionBurst, maxConnectionRate } = settings
    const now = services.scheduler.refresh()
    if (maxConnectionRate === 0) this.rate = undefined
    else if (this.rate?.sets(maxConnectionRate, maxConnectionBurst) !== true) {
      this.rate = new TokenBucket(maxConnectionRate, maxConnectionBurst, now)
    }
    for (const connection of this.connections) connection.limit(this.limits)
  }

  /** The current settings of the listener's zone. */
  get currentSettings(): Settings {
    return this.services.settings
  }

  /** The current limits of the listener's zone. They also apply to connected clients. */
  get limits(): LimitsSettings {
    return this.services.settings.limits
  }

  get trust(): ClientTrust | undefined {
    return this.options.trust()
  }

  get sessions(): Sessions {
    return this.options.sessions
  }

  private setting(key: string): string {
    return `listeners.${this.settings.name}.${key}`
  }

  /** The SliceQueue of a connection raises this limit if its link is fast. */
  readonly maxUnsentBytes = smallestSlice

  readonly afterQueuedWork = (run: () => void): void => this.services.scheduler.enqueue({ run })

  admits(address: string): boolean {
    return this.guard?.(address) ?? true
  }

  onPrefaceFailed(reason: string, peer: string): void {
    this.services.counters.proxy_headers_failed_total++
    this.services.log.warning("connection closed: no valid PROXY header", {
      listener: this.settings.name,
      peer,
      reason
    }, clientsLockedOut)
    this.services.log.history.turnedAway(peer, `no valid PROXY header: ${reason}`, this.setting("proxy_protocol"))
  }

  /**
   * Finishes when there are no connections left. If a disconnected client does not close its socket, the broker closes
   * it.
   */
  get emptied(): Effect.Effect<void> {
    const isEmpty = Effect.callback<void>((resume) => {
      if (this.connections.size === 0) return resume(Effect.void)
      this.onEmpty.push(() => resume(Effect.void))
    })
    // A client that is still receiving its last bytes is left alone. Its connection has its own time limit.
    const close = ({ socket }: Connection) => Effect.sync(() => socket.bufferedBytes === 0 && socket.destroy())
    // Each socket is a step of the fiber, so the event loop gets its turns among 100,000 of them.
    const closeLeaving = Effect.suspend(() => Effect.forEach([...this.leaving], close, { discard: true }))
    return Effect.raceFirst(isEmpty, Effect.forever(Effect.andThen(Effect.sleep(closingMillis), closeLeaving)))
  }

  open(socket: TcpSocket): SocketOwner | null {
    const { services } = this
    if (this.guard?.(socket.remoteAddress) === false) {
      services.counters.connections_denied_total++
      return this.turnAway(socket, "its address is not allowed", this.setting("allow and deny"))
    }
    if (services.bans.keepsOut(socket)) return this.turnAway(socket, "its address is banned", undefined, "nobody")
    if (this.isFull && !this.refusesNoMore) return this.newcomers.add(socket)
    return this.begin(socket) ?? null
  }

  private turnAway(socket: TcpSocket, reason: string, by?: string, blame?: Blame): null {
    const { log } = this.services
    log.warning(
      `connection closed: ${reason}`,
      { listener: this.settings.name, peer: socket.remoteAddress },
      clientsLockedOut
    )
    log.history.turnedAway(socket.remoteAddress, reason, by, blame)
    socket.destroy()
    return null
  }

  /** Returns undefined if the socket was closed without a response. */
  private begin(socket: TcpSocket): Connection | undefined {
    const { overload, supervisor } = this.options
    const { services } = this
    // A handshake may finish after the listener has closed. No connection may live without its fiber.
    if (!supervisor.isRunning) return void socket.destroy()
    const network = overload.networkOf(socket)
    const refusal = this.checkLimits(network)
    if (refusal !== undefined && this.refusesNoMore) {
      services.counters.connections_refused_total++
      services.log.warning("connection closed: too many connections are being refused", {
        listener: this.settings.name
      }, clientsLockedOut)
      services.log.history.turnedAway(
        socket.remoteAddress,
        "too many connections are being refused",
        undefined,
        refusal.blame ?? "broker"
      )
      socket.destroy()
      return undefined
    }
    services.counters.connections_opened_total++
    const connection = new Connection(socket, services, refusal, this)
    if (refusal === undefined) {
      this.slots++
      overload.slots++
      overload.connections++
      overload.handshakes.begin(connection, network)
    } else {
      this.refusing++
      overload.refusing++
    }
    this.connections.add(connection)
    this.tidyUp()
    supervisor.startChild({ id: ++this.serial, kind: "worker", restart: "temporary", start: connection })
    return connection
  }

  data(owner: SocketOwner | null, chunk: Buffer): void {
    owner?.onChunk(chunk)
  }

  drain(owner: SocketOwner | null): void {
    owner?.onDrain()
  }

  close(owner: SocketOwner | null): void {
    // The connection may handle this event only later, so its slot is freed here.
    if (owner instanceof Connection) this.left(owner)
    owner?.onSocketClosed()
  }

  left(connection: Connection): void {
    if (this.leaving.has(connection)) return
    this.leaving.add(connection)
    if (connection.refusal !== undefined) return
    this.slots--
    this.options.overload.slots--
    if (this.leaving.size <= this.settings.maxConnections) return
    // Freed slots must not let open sockets pile up, so the oldest ended connection is closed.
    for (const { socket } of this.leaving) return socket.destroy()
  }

  admitted(connection: Connection): void {
    this.options.overload.handshakes.end(connection)
  }

  closed(connection: Connection): void {
    const { overload } = this.options
    this.left(connection)
    this.leaving.delete(connection)
    this.connections.delete(connection)
    if (connection.refusal === undefined) {
      overload.connections--
      overload.handshakes.end(connection)
    } else {
      this.refusing--
      overload.refusing--
    }
    if (this.connections.size > 0 || this.onEmpty.length === 0) return
    for (const tell of this.onEmpty.splice(0)) tell()
  }

  /** Disconnects all clients. MQTT 5 clients get the reason. */
  disconnectAll(reasonCode: number, reason: string): void {
    this.newcomers.destroyAll()
    for (const connection of this.connections) connection.post({ _tag: "Close", reasonCode, reason })
  }

  /**
   * Collects garbage after many clients have connected, so that the heap does not stay larger than they need. Clients
   * that only replace others do not count.
   */
  private tidyUp(): void {
    const count = this.connections.size
    const next = count + connectionsPerCollection(count)
    this.tidyAt = Math.min(this.tidyAt, next)
    if (count < this.tidyAt) return
    this.tidyAt = next
    collectYoung()
  }

  /** True if all slots of this listener or of the node are in use. */
  private get isFull(): boolean {
    return this.hasNoSlot || this.options.overload.isFull
  }

  private get hasNoSlot(): boolean {
    return this.slots >= this.settings.maxConnections
  }

  /** True if no further socket may wait for its refusal. */
  private get refusesNoMore(): boolean {
    const { openFiles, refusing } = this.options.overload
    return this.refusing + this.newcomers.size >= refusalsAtATime || refusing >= openFiles.refusals
  }

  private checkLimits(network: string): MqttRefusal | undefined {
    const { closedBecause, overload } = this.options
    const { name, type } = this.settings
    const now = this.services.scheduler.refresh()
    const closed = closedBecause()
    if (closed !== undefined) return closed
    if (this.hasNoSlot) {
      return overload.refuse(now, `listeners.${name}.max_connections`, ReasonCode.QuotaExceeded)
    }
    // For TLS the rate was checked before the handshake.
    const tooFast = isTlsType(type) ? undefined : overload.checkRate(now, network)
    if (tooFast !== undefined) return tooFast
    if (this.rate?.take(1, now) === false) {
      this.services.counters.connections_rate_exceeded_total++
      return overload.refuse(now, `listeners.${name}.max_connection_rate`, ReasonCode.ConnectionRateExceeded)
    }
    return overload.checkLimits(now, network)
  }
}

/** Handles the events of a socket: a connection, or a newcomer that is not one yet. */
interface SocketOwner {
  onChunk(chunk: Buffer): void
  onDrain(): void
  onSocketClosed(): void
}

/**
 * Number of event loop rounds to wait. A DISCONNECT that arrives in one round may be handled only in the next. Also,
 * one round may report only some of the clients that left, and on a busy machine it may run only one actor.
 */
const rounds = 30

/**
 * Holds a new socket for which the listener has no free slot. Another client may have closed its socket a moment
 * before, and the runtime reports such events in any order. So the newcomer waits for a few rounds of the event loop.
 * Then it becomes a connection, which either has a slot or is refused. It loses no data, and holds at most one chunk.
 */
class Newcomer implements SocketOwner {
  readonly socket: TcpSocket
  private connection: SocketOwner | undefined = undefined
  private readonly chunks: Array<Buffer> = []
  private isGone = false

  constructor(socket: TcpSocket) {
    this.socket = socket
  }

  onChunk(chunk: Buffer): void {
    if (this.connection !== undefined) return this.connection.onChunk(chunk)
    this.chunks.push(chunk)
    this.socket.pause()
  }

  onDrain(): void {
    this.connection?.onDrain()
  }

  onSocketClosed(): void {
    this.isGone = true
    this.connection?.onSocketClosed()
  }

  /** `open` creates the connection. It returns undefined if it closed the socket instead. */
  enter(open: () => SocketOwner | undefined): void {
    if (this.isGone) return
    const connection = this.connection = open()
    if (connection === undefined) return
    this.socket.resume()
    for (const chunk of this.chunks.splice(0)) connection.onChunk(chunk)
  }
}

/** All waiting newcomers of a listener, in order of arrival. */
class Newcomers {
  private readonly waiting: Array<{ readonly newcomer: Newcomer; left: number }> = []
  private readonly hasSlot: () => boolean
  private readonly enter: (newcomer: Newcomer) => void

  /** `enter` is called once for each newcomer: when a slot is free, or after the last round. */
  constructor(hasSlot: () => boolean, enter: (newcomer: Newcomer) => void) {
    this.hasSlot = hasSlot
    this.enter = enter
  }

  get size(): number {
    return this.waiting.length
  }

  add(socket: TcpSocket): Newcomer {
    const newcomer = new Newcomer(socket)
    if (this.waiting.length === 0) setImmediate(() => this.goRound())
    this.waiting.push({ newcomer, left: rounds })
    return newcomer
  }

  /** Called when the listener closes. */
  destroyAll(): void {
    for (const { newcomer } of this.waiting.splice(0)) newcomer.socket.destroy()
  }

  private goRound(): void {
    for (const one of this.waiting.splice(0)) {
      if (--one.left > 0 && !this.hasSlot()) this.waiting.push(one)
      else this.enter(one.newcomer)
    }
    if (this.waiting.length > 0) setImmediate(() => this.goRound())
  }
}
