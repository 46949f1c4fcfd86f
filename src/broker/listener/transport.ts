// Selects the transport of a listener: TCP or TLS, with or without WebSocket. All have the interface of
// platform/Tcp.ts.
// Each listener type of the settings has its transport here.
import { Data, Effect } from "effect"
import { clientsLockedOut } from "../../access/alerts.ts"
import type { ClientTrust } from "../../base/platform/ClientTrust.ts"
import { tcp } from "../../base/platform/runtimeTcp.ts"
import type { Tcp, TcpSocket } from "../../base/platform/Tcp.ts"
import { makeTls } from "../../base/platform/Tls.ts"
import { CloseCode } from "../../base/platform/websocket/FrameDecoder.ts"
import type { AccessSettings, ListenerSettings } from "../../config/Settings.ts"
import { setupProblem, strangersCauseIt } from "../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import type { SessionServices } from "../session/SessionServices.ts"
import { readCertificates, type RenewalSettings, versionOf } from "./certificateFiles.ts"
import { type Examination, listenerSetup, withoutTls } from "./certificates/TlsSetup.ts"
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

  /** The failure of a change that could not be undone. */
  withFailedUndo(undo: ListenerFailed): ListenerFailed {
    const detail = `${this.detail}. The listener is closed, because its former settings failed too: ${undo.detail}`
    return new ListenerFailed({ listener: this.listener, detail, exitCode: this.exitCode })
  }
}

export interface Transport {
  readonly tcp: Tcp
  /** Undefined if clients are not asked for certificates. */
  readonly trust: () => ClientTrust | undefined
  /** Returns the findings about the certificates in force, and their expiry times. */
  readonly examined: () => Examination
  /**
   * Reads the certificates again. Returns true if they have changed. If the new ones are invalid or would lock out all
   * clients, the old ones stay in force.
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

export const plainTransport: Transport = {
  tcp,
  trust: () => undefined,
  examined: () => withoutTls,
  reload: Effect.succeed(false),
  reloadChanged: Effect.succeed(false)
}

/** Health checks come every few seconds, so the level info gets one unused connection in this time. */
const unusedLogMillis = 86_400_000

export const encryptedTransport = Effect.fnUntraced(function* (
  settings: ListenerSettings,
  services: TlsServices,
  overload: Overload,
  isForHttp = false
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
  /** A browser that distrusts the certificate is no device that is locked out. */
  const turnAway = (peer: string, reason: string, isOwnFault: boolean, by?: string): void =>
    log.history.turnedAway(peer, reason, by, isForHttp ? "nobody" : isOwnFault ? "broker" : "client")
  const table = isForHttp ? name : `listeners.${name}`
  const hasExpired = () =>
    checked.examined().expiries.some(({ at, setting }) => setting === `${table}.certificate` && at < Date.now())
  const { TlsInForce } = yield* Effect.promise(() => import("./certificates/TlsInForce.ts"))
  const tls = yield* Effect.mapError(
    makeTls({
      ciphers,
      clientCertificate,
      versions: tlsVersions,
      maxRecordSize: settings.maxRecordSize,
      handshakeTimeoutMillis,
      maxHandshakes,
      endsOldest: isForHttp,
      onFailed: (reason, peer, mayBeProbe) => {
        if (mayBeProbe) return onUnused(reason, peer)
        counters.tls_handshakes_failed_total++
        log.about(
          `${peer} ${reason}`,
          "info",
          "TLS handshake failed",
          { listener: name, peer, reason },
          clientsLockedOut
        )
        turnAway(peer, `TLS handshake failed: ${reason}`, hasExpired())
      },
      onUnused,
      onRefused: (peer) => {
        overload.refuse(services.scheduler.refresh(), `listeners.${name}.max_handshakes`, ReasonCode.ServerBusy)
        counters.tls_handshakes_refused_total++
        log.warning("TLS handshake refused: too many at the same time", {
          listener: name,
          peer,
          limit: `listeners.${name}.max_handshakes`
        }, clientsLockedOut)
        turnAway(peer, "too many TLS handshakes at the same time", true, `listeners.${name}.max_handshakes`)
      },
      handshakeLimit: {
        begins: (connection, remoteAddress) => {
          if (inForce.isMissing) {
            const reason = "the listener has no certificate from ACME yet; `emqttd ctl alerts list` says why"
            counters.tls_handshakes_failed_total++
            log.about(
              name,
              "info",
              "TLS handshake failed",
              { listener: name, peer: remoteAddress, reason },
              clientsLockedOut
            )
            turnAway(remoteAddress, `TLS handshake failed: ${reason}`, true)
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
  const checked = new TlsInForce(log, listenerSetup(table, settings, inForce))
  const reload = Effect.gen(function* () {
    version = versionOf(settings, currentSettings())
    const found = yield* Effect.mapError(readCertificates(settings, currentSettings()), failed)
    // After a change of `[acme]`, the former certificate serves until the new one is there.
    const { certificate, isMissing, key } = found.isMissing ? inForce : found
    const next = { ...found, certificate, key, isMissing }
    if (JSON.stringify(next) === JSON.stringify(inForce)) return false
    const setup = listenerSetup(table, settings, next)
    const refusal = checked.refusalOf(setup)
    if (refusal !== undefined) return yield* failed({ message: refusal })
    yield* Effect.mapError(tls.exchange(next), failed)
    inForce = next
    checked.replace(setup)
    return true
  })
  const transport: Transport = {
    tcp: tls,
    trust: tls.trust,
    examined: checked.examined,
    reload,
    reloadChanged: Effect.suspend(() =>
      versionOf(settings, currentSettings()) === version ? Effect.succeed(false) : reload
    )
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
      log.warning(
        "websocket refused",
        { listener: settings.name, peer: addressOf(socket), status, reason, limit },
        clientsLockedOut
      )
      log.history.turnedAway(socket.remoteAddress, `WebSocket refused with ${status}: ${reason}`, limit)
    },
    onUntrustedProxy: () => {
      if (isLogged) return
      isLogged = true
      log.warning("clients of a proxy on this machine do not count as local, and their own addresses are not known", {
        listener: settings.name,
        remedy: `set listeners.${settings.name}.trust_forwarded_for = true if only the proxy reaches this listener`
      }, setupProblem)
    },
    onError: (code, reason, socket) => {
      counters.websocket_errors_total++
      const limit = code === CloseCode.MessageTooBig ? `listeners.${settings.name}.ws_max_frame_size` : undefined
      log.warning(
        "websocket error",
        { listener: settings.name, peer: addressOf(socket), code, reason, limit },
        strangersCauseIt
      )
    },
    pingMillis: settings.wsPingIntervalMillis,
    after: (millis, timed) => {
      const timer = wheel.schedule(scheduler.refresh() + millis, timed)
      return () => wheel.cancel(timer)
    }
  }
}
