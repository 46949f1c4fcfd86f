// Selects the transport of a listener: TCP or TLS, with or without WebSocket. All have the interface of
// platform/Tcp.ts.
// Each listener type of the settings has its transport here.
import { Clock, Data, Effect } from "effect"
import type { AccessSettings, ListenerSettings } from "../config/Settings.ts"
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { tcp } from "../platform/runtimeTcp.ts"
import type { Tcp, TcpSocket } from "../platform/Tcp.ts"
import { makeTls } from "../platform/Tls.ts"
import { CloseCode } from "../platform/websocket/FrameDecoder.ts"
import type { SessionServices } from "../session/SessionServices.ts"
import { readCertificates, type RenewalSettings, versionOf } from "./certificateFiles.ts"
import { expiriesOf, expiring, type Expiry } from "./expiring.ts"
import { lastPacketApart } from "./lastPacketApart.ts"
import type { Overload } from "./Overload.ts"
import { webSocketHandlers, type WebSocketOptions } from "./websocket/WebSocketSocket.ts"

/** The runtime needs about this long for a TLS handshake, outside the turns of the scheduler. */
const handshakeMillis = 2

/** One line for the operator, and the exit code if it happens at the start: 69 for an address, 78 for a setting. */
export class ListenerFailed extends Data.TaggedError("ListenerFailed")<{
  readonly listener: string
  readonly detail: string
  readonly exitCode: number
}> {
  override get message() {
    return `listener ${this.listener}: ${this.detail}`
  }
}

export interface Transport {
  readonly tcp: Tcp
  /** The ids of the client certificates that are currently revoked (platform/revocation.ts). */
  readonly revoked: () => ReadonlySet<string>
  /** When the certificates and revocation lists in force expire. */
  readonly expiries: () => ReadonlyArray<Expiry>
  /**
   * Reads the certificates again. Returns true if they have changed. If the new ones are invalid, the old ones stay in
   * force.
   */
  readonly reload: Effect.Effect<boolean, ListenerFailed>
  /** Like `reload`, but only if a file has changed since the last check. */
  readonly reloadChanged: Effect.Effect<boolean, ListenerFailed>
}

type TlsServices = Pick<ConnectionServices, "counters" | "log" | "scheduler"> & {
  readonly bans: Pick<ConnectionServices["bans"], "keepsOut">
  readonly currentSettings: () => RenewalSettings
}

/** `access` returns the current settings. */
export const transportOf = (
  settings: ListenerSettings,
  services: WebSocketServices & TlsServices,
  overload: Overload,
  access: () => AccessSettings
): Effect.Effect<Transport, ListenerFailed> => {
  const overWebSocket = (below: Transport): Transport => {
    const listen: Tcp["listen"] = (options, handlers) =>
      Effect.suspend(() =>
        below.tcp.listen(options, webSocketHandlers(webSocketOptions(settings, services, access), handlers))
      )
    return { ...below, tcp: { listen } }
  }
  const forPackets = (below: Transport): Transport => ({ ...below, tcp: lastPacketApart(below.tcp) })
  switch (settings.type) {
    case "tcp":
      return Effect.succeed(plainTransport)
    case "tls":
      return Effect.map(encryptedTransport(settings, services, overload), forPackets)
    case "ws":
      return Effect.succeed(overWebSocket(plainTransport))
    case "wss":
      return Effect.map(encryptedTransport(settings, services, overload), (tls) => forPackets(overWebSocket(tls)))
    default:
      return settings.type satisfies never
  }
}

const none: ReadonlySet<string> = new Set()

export const plainTransport: Transport = {
  tcp,
  revoked: () => none,
  expiries: () => [],
  reload: Effect.succeed(false),
  reloadChanged: Effect.succeed(false)
}

/** `reloadChanged` is called every five seconds (Listeners.ts), so this is once a day. */
const looksPerDay = 17_280
/** Health checks come every few seconds, so the level info gets one unused connection in this time. */
const unusedLogMillis = 86_400_000

export const encryptedTransport = Effect.fnUntraced(function* (
  settings: ListenerSettings,
  services: TlsServices,
  overload: Overload,
  endsOldest = false
) {
  const { ciphers, clientCertificate, handshakeTimeoutMillis, maxHandshakes, name, tlsVersions } = settings
  const { counters, currentSettings, log } = services
  const failed = ({ message }: { readonly message: string }) =>
    new ListenerFailed({ listener: name, detail: message, exitCode: 78 })
  let version = versionOf(settings, currentSettings())
  let inForce = yield* Effect.mapError(readCertificates(settings, currentSettings()), failed)
  let unusedLoggedAt = -Infinity
  const onUnused = (reason: string, peer: string): void => {
    const now = services.scheduler.refresh()
    const level = now - unusedLoggedAt < unusedLogMillis ? "debug" : "info"
    if (level === "info") unusedLoggedAt = now
    log[level]("TLS connection closed unused", { listener: name, peer, reason })
    const info = { event: "refused", reason: `TLS handshake failed: ${reason}`, mayBeProbe: true } as const
    log.history.recordByAddress("", peer, info)
  }
  const tls = yield* Effect.mapError(
    makeTls({
      ciphers,
      clientCertificate,
      versions: tlsVersions,
      maxRecordSize: settings.maxRecordSize,
      handshakeTimeoutMillis,
      maxHandshakes,
      endsOldest,
      onFailed: (reason, peer, mayBeProbe) => {
        if (mayBeProbe) return onUnused(reason, peer)
        counters.tls_handshakes_failed_total++
        log.about(`${peer} ${reason}`, "info", "TLS handshake failed", { listener: name, peer, reason })
        log.history.turnedAway(peer, `TLS handshake failed: ${reason}`)
      },
      onUnused,
      onRefused: (peer) => {
        overload.refuse(services.scheduler.refresh(), `listeners.${name}.max_handshakes`, ReasonCode.ServerBusy)
        counters.tls_handshakes_refused_total++
        log.warning("TLS handshake refused: too many at the same time", {
          listener: name,
          peer,
          limit: `listeners.${name}.max_handshakes`
        })
        log.history.turnedAway(peer, "too many TLS handshakes at the same time", `listeners.${name}.max_handshakes`)
      },
      handshakeLimit: {
        begins: (connection, remoteAddress) => {
          if (inForce.isMissing) {
            const reason = "the listener has no certificate from ACME yet; `emqttd ctl attention` says why"
            counters.tls_handshakes_failed_total++
            log.about(name, "info", "TLS handshake failed", { listener: name, peer: remoteAddress, reason })
            log.history.turnedAway(remoteAddress, `TLS handshake failed: ${reason}`)
            return false
          }
          services.scheduler.worked(handshakeMillis)
          const isBanned = services.bans.keepsOut({ remoteAddress })
          const begins = !isBanned && overload.beginBelow(services.scheduler.refresh(), connection, remoteAddress)
          if (!begins) counters.tls_handshakes_refused_total++
          return begins
        },
        ended: (connection) => overload.handshakes.end(connection)
      }
    }, inForce),
    failed
  )
  let expiries = expiriesOf(inForce)
  const tellExpiring = Effect.map(Clock.currentTimeMillis, (now) => {
    for (const warning of expiring(settings, inForce, now)) log.warning("certificate or list expires", { warning })
  })
  yield* tellExpiring
  let looks = 0
  const reload = Effect.gen(function* () {
    version = versionOf(settings, currentSettings())
    const found = yield* Effect.mapError(readCertificates(settings, currentSettings()), failed)
    // After a change of `[acme]`, the former certificate serves until the new one is there.
    const { certificate, isMissing, key } = found.isMissing ? inForce : found
    const next = { ...found, certificate, key, isMissing }
    if (JSON.stringify(next) === JSON.stringify(inForce)) return false
    yield* Effect.mapError(tls.exchange(next), failed)
    inForce = next
    expiries = expiriesOf(next)
    yield* tellExpiring
    return true
  })
  const transport: Transport = {
    tcp: tls,
    revoked: tls.revoked,
    expiries: () => expiries,
    reload,
    reloadChanged: Effect.suspend(() => {
      if (versionOf(settings, currentSettings()) !== version) return reload
      return ++looks % looksPerDay === 0 ? Effect.as(tellExpiring, false) : Effect.succeed(false)
    })
  }
  return transport
})

type WebSocketServices = Pick<SessionServices, "counters" | "log" | "scheduler" | "wheel">

const webSocketOptions = (
  settings: ListenerSettings,
  { counters, log, scheduler, wheel }: WebSocketServices,
  access: () => AccessSettings
): WebSocketOptions => {
  let isLogged = false
  const addressOf = (socket: TcpSocket): string => `${socket.remoteAddress}:${socket.remotePort}`
  return {
    rules: {
      paths: [settings.path].flat(),
      requireSubprotocol: settings.wsRequireSubprotocol,
      allowedOrigins: settings.wsAllowedOrigins,
      trustForwardedFor: settings.trustForwardedFor,
      // A reload can change this setting while the listener stays open.
      get favoursLoopback() {
        return access().anonymous === "loopback"
      }
    },
    maxMessageSize: settings.wsMaxFrameSize,
    maxHeaderSize: settings.wsMaxHeaderSize,
    onRefused: ({ isHttpCheck, reason, status }, socket) => {
      if (isHttpCheck) {
        const info = {
          event: "refused",
          reason: `WebSocket refused with ${status}: ${reason}`,
          mayBeProbe: true
        } as const
        return log.history.recordByAddress("", socket.remoteAddress, info)
      }
      counters.websocket_refused_total++
      const limit = status === 431 ? `listeners.${settings.name}.ws_max_header_size` : undefined
      log.warning("websocket refused", { listener: settings.name, peer: addressOf(socket), status, reason, limit })
      log.history.turnedAway(socket.remoteAddress, `WebSocket refused with ${status}: ${reason}`, limit)
    },
    onUntrustedProxy: () => {
      if (isLogged) return
      isLogged = true
      log.warning("clients of a proxy on this machine do not count as local, and their own addresses are not known", {
        listener: settings.name,
        remedy: `set listeners.${settings.name}.trust_forwarded_for = true if only the proxy reaches this listener`
      })
    },
    onError: (code, reason, socket) => {
      counters.websocket_errors_total++
      const limit = code === CloseCode.MessageTooBig ? `listeners.${settings.name}.ws_max_frame_size` : undefined
      log.warning("websocket error", { listener: settings.name, peer: addressOf(socket), code, reason, limit })
    },
    pingMillis: settings.wsPingIntervalMillis,
    after: (millis, timed) => {
      const timer = wheel.schedule(scheduler.refresh() + millis, timed)
      return () => wheel.cancel(timer)
    }
  }
}
