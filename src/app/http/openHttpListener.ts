// Opens one listener of the HTTP API, with the same transports as the MQTT listeners.
import { Effect, Scope } from "effect"
import type { Bans } from "../../access/bans/Bans.ts"
import { asMqttListener, httpConnections } from "../../config/httpListeners.ts"
import type { NamedHttpListener, Settings } from "../../config/Settings.ts"
import { admitsBy } from "../../platform/network.ts"

import type { HttpError } from "../../http/HttpConnection.ts"
import { HttpServer, type HttpServerOptions, type HttpServerRules } from "../../http/HttpServer.ts"
import { bind } from "../../listener/bind.ts"
import { encryptedTransport, type ListenerFailed, plainTransport, type Transport } from "../../listener/transport.ts"
import { openFileLimit } from "../../platform/openFileLimit.ts"
import { markManagementPort } from "../../platform/outbound/addressGuard.ts"
import type { TcpListener } from "../../platform/Tcp.ts"
import type { Foundation } from "../makeFoundation.ts"

export type HttpSite = Pick<HttpServerOptions, "handler" | "recognize">

export interface OpenHttpListener {
  readonly settings: NamedHttpListener
  readonly server: HttpServer
  readonly transport: Transport
  readonly bound: TcpListener
  /** The end of this scope closes the listening socket. Connections stay open. */
  readonly boundScope: Scope.Closeable
}

/** The time limit for a client to read its response or to close the connection, in ms. */
const sendMillis = 60_000
const closeMillis = 5_000

export const rulesOf = (listener: NamedHttpListener, settings: Settings): HttpServerRules => {
  const { http } = settings
  return {
    limits: {
      maxConnections: httpConnections(settings, openFileLimit()),
      maxRequests: http.maxRequests,
      maxHeaderBytes: http.maxHeader,
      maxBodyBytes: http.maxBody,
      maxBodyMemoryBytes: http.maxBodyMemory,
      requestMillis: http.requestTimeoutMillis,
      idleMillis: http.idleTimeoutMillis,
      sendMillis,
      closeMillis
    },
    prefix: listener.path,
    trustForwardedFor: listener.trustForwardedFor,
    admits: admitsBy(listener)
  }
}

export const openHttpListener = Effect.fnUntraced(function* (
  settings: NamedHttpListener,
  all: Settings,
  site: HttpSite,
  { counters, log, overload, scheduler }: Pick<Foundation, "counters" | "log" | "overload" | "scheduler">,
  bans: Pick<Bans, "keepsOut">
): Effect.fn.Return<OpenHttpListener, ListenerFailed> {
  const asMqtt = asMqttListener(settings)
  const listener = asMqtt.name
  const isEncrypted = settings.certificate !== ""
  const transport = isEncrypted
    ? yield* encryptedTransport(asMqtt, { bans, counters, log, scheduler }, overload, true)
    : plainTransport
  const server = new HttpServer({
    isEncrypted,
    ...site,
    onRefused: ({ principal, limit, reason, status }: HttpError, peer) => {
      counters.http_requests_refused_total++
      const fields = { listener, peer, caller: principal, status, reason, limit }
      if (limit === undefined) log.info("HTTP request refused", fields)
      else log.warning("HTTP request refused: a limit was reached", fields)
    },
    onCrowded: (peer) => {
      counters.http_connections_crowded_out_total++
      log.warning("HTTP connection closed, because there are too many", {
        listener,
        peer,
        limit: "http.max_connections"
      })
    },
    onDefect: (defect, path) => log.error("HTTP request failed", { listener, path, defect: String(defect) })
  }, rulesOf(settings, all))
  const handlers = Object.assign(server, {
    onPrefaceFailed: (reason: string, peer: string) => {
      counters.proxy_headers_failed_total++
      log.warning("connection closed: no valid PROXY header", { listener, peer, reason })
    }
  })
  const { bound, boundScope } = yield* bind(transport, handlers, asMqtt, false, log)
  yield* Scope.provide(markManagementPort(bound.port), boundScope)
  return { settings, server, transport, bound, boundScope }
})
