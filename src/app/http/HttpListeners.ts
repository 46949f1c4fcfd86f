// The listeners of the HTTP API, `[http]` and `[http_listeners]`. They open before the store is read, so that health
// checks are served during a long recovery. Other requests get status 503 until `serve` is called.
// A failed change leaves a listener as it was. If its former settings fail too, the listener is closed.
import { Effect, Exit, Latch, Scope, Semaphore } from "effect"
import { clientsLockedOut } from "../../access/alerts.ts"
import type { Bans } from "../../access/bans/Bans.ts"
import { nextQuietBeat } from "../../base/otp/beats.ts"
import { admitsBy } from "../../base/platform/network.ts"
import { openFileLimit } from "../../base/platform/openFileLimit.ts"
import { markManagementPort } from "../../base/platform/outbound/addressGuard.ts"
import type { HttpError } from "../../broker/http/HttpConnection.ts"
import {
  type HttpHandler,
  HttpServer,
  type HttpServerOptions,
  type HttpServerRules
} from "../../broker/http/HttpServer.ts"
import { proxyLoginOf } from "../../broker/http/proxyLogin.ts"
import { bind } from "../../broker/listener/bind.ts"
import { encryptedTransport, type ListenerFailed, plainTransport } from "../../broker/listener/transport.ts"
import { uploadRequests } from "../../config/guard/filesFolder.ts"
import {
  asMqttListener,
  enabledHttpListeners,
  httpConnections,
  httpTable,
  usesHttps
} from "../../config/httpListeners.ts"
import { clusterListensOn } from "../../config/nodeAddresses.ts"
import { givesWay, httpDefaults } from "../../config/sections/http.ts"
import type { NamedHttpListener, Settings } from "../../config/Settings.ts"
import type { LiveSettings } from "../../manage/config/LiveSettings.ts"
import { loadStage } from "../../manage/server/lazyApi.ts"
import type { HttpAddress } from "../../manage/server/localUrl.ts"
import type { NodeParts } from "../../manage/server/NodeParts.ts"
import { type HealthChecks, healthResponse, statusResponse } from "../../manage/web/health.ts"
import { KnownPrincipals } from "../../manage/web/KnownPrincipals.ts"
import { LoginTokens } from "../../manage/web/LoginTokens.ts"
import { errorResponse } from "../../manage/web/responses.ts"
import {
  defect as defectAlert,
  harmlessLimit,
  operatorForbids,
  raisedBeside,
  setupProblem
} from "../../metrics/generalAlerts.ts"
import type { AccessControl } from "../access/startAccess.ts"
import type { Foundation } from "../start/makeFoundation.ts"
import { loadKeysFile } from "./loadKeysFile.ts"

/** A change of these needs a new socket. All others are read for each connection or request. */
const tiedKeys = [
  "address",
  "port",
  "proxyProtocol",
  "certificate",
  "key",
  "acme",
  "tlsVersions",
  "ciphers"
] as const satisfies ReadonlyArray<keyof NamedHttpListener>
const tied = (settings: NamedHttpListener): string => JSON.stringify(tiedKeys.map((key) => settings[key]))

/** True for the default listener, if the settings have no table `[http]`. */
const isUnasked = ({ name }: NamedHttpListener, { http }: Settings): boolean => name === "http" && http === httpDefaults

export class HttpListeners {
  private readonly foundation: Foundation
  private readonly opened = new Map<string, OpenHttpListener>()
  private readonly oneAtATime = Semaphore.makeUnsafe(1)
  private readonly hasHttps = Latch.makeUnsafe(false)
  private readonly handler: HttpSite["handler"]
  private readonly recognize: HttpSite["recognize"] = (head, address) => this.site?.recognize(head, address)
  private site: HttpSite | undefined
  private settings: Settings
  /** Bans are read from the store, after the listeners have opened. */
  private bans: Pick<Bans, "keepsOut"> | undefined

  private constructor(foundation: Foundation, health: HealthChecks) {
    this.foundation = foundation
    this.settings = foundation.settings
    this.handler = (request, remote) => {
      const url = new URL(request.url)
      const response = healthResponse(request, url, health) ?? statusResponse(request, url, foundation.settings, health)
      if (response !== undefined) return Promise.resolve(response)
      if (this.site !== undefined) return this.site.handler(request, remote)
      const message = "The broker is starting or stopping. /readyz says when it is ready."
      return Promise.resolve(errorResponse(503, "NotReady", message, { "retry-after": "1" }))
    }
  }

  /** Opens the listeners until the scope ends, except for the `deferred` ones, which wait for `apply`. */
  static readonly open = Effect.fn("HttpListeners.open")(function* (
    foundation: Foundation,
    health: HealthChecks,
    deferred: ReadonlyArray<string>
  ): Effect.fn.Return<HttpListeners, ListenerFailed, Scope.Scope> {
    const listeners = yield* Effect.acquireRelease(
      Effect.sync(() => new HttpListeners(foundation, health)),
      (listeners) => Effect.forEach([...listeners.opened.values()], closeNow, { discard: true })
    )
    for (const one of enabledHttpListeners(foundation.settings)) {
      if (!deferred.includes(one.name)) yield* listeners.begin(one, foundation.settings)
    }
    yield* Effect.forkScoped(listeners.watchCertificates)
    return listeners
  })

  get addresses(): ReadonlyArray<HttpAddress> {
    return [...this.opened.values()].map(({ bound: { address, port }, settings, transport }) => ({
      setting: httpTable(settings),
      isEncrypted: usesHttps(settings),
      address,
      port,
      path: settings.path,
      examined: transport.examined
    }))
  }

  /** Applies bans and changed settings from now on. A reload also reads `http.keys_file` again. */
  follow(live: LiveSettings, { bans, builtIn }: AccessControl): void {
    this.bans = bans
    live.afterChange(({ errors, isReload, next, refuse }) =>
      Effect.gen({ self: this }, function* () {
        const keys = Effect.map(loadKeysFile(next), (found) => builtIn.keys.useFile(found))
        if (isReload) yield* Effect.catch(keys, ({ message }) => refuse("API keys", [message]))
        errors.push(...yield* this.apply(live.current))
      })
    )
  }

  /** Serves the whole site until the scope ends. The parts of the broker that the site uses end with the same scope. */
  serve(site: HttpSite): Effect.Effect<void, never, Scope.Scope> {
    return Effect.acquireRelease(
      Effect.sync(() => void (this.site = site)),
      () => Effect.sync(() => void (this.site = undefined))
    )
  }

  /** Applies the settings of a reload. Returns a line for each listener that could not be opened or changed. */
  apply(settings: Settings): Effect.Effect<ReadonlyArray<string>> {
    return this.oneAtATime.withPermits(1)(Effect.gen({ self: this }, function* () {
      this.settings = settings
      const wanted = enabledHttpListeners(settings)
      const errors: Array<string> = []
      for (const [name, listener] of this.opened) {
        if (wanted.some((one) => one.name === name)) continue
        this.opened.delete(name)
        yield* closeGently(listener)
        this.foundation.log.always("info", "HTTP listener closed", { listener: httpTable(listener.settings) })
      }
      for (const one of wanted) {
        yield* Effect.catch(this.change(one, settings), ({ detail }) =>
          Effect.sync(() => {
            this.foundation.log.error(
              "HTTP listener not changed",
              { listener: httpTable(one), reason: detail },
              raisedBeside
            )
            errors.push(`${httpTable(one)} not changed: ${detail}`)
          }))
      }
      return errors
    }))
  }

  private readonly change = Effect.fnUntraced(
    { self: this },
    function* (this: HttpListeners, next: NamedHttpListener, settings: Settings) {
      const former = this.opened.get(next.name)
      if (former === undefined) return yield* Effect.map(this.begin(next, settings), () => this.logOpened(next.name))
      if (tied(former.settings) === tied(next)) {
        this.opened.set(next.name, { ...former, settings: next })
        former.server.rules = rulesOf(next, settings)
        return yield* Effect.asVoid(former.transport.reload)
      }
      this.opened.delete(next.name)
      yield* closeGently(former)
      yield* Effect.tapError(
        this.begin(next, settings),
        (failure) => Effect.mapError(this.begin(former.settings, settings), (undo) => failure.withFailedUndo(undo))
      )
      this.logOpened(next.name)
    }
  )

  private readonly begin = Effect.fnUntraced(
    { self: this },
    function* (this: HttpListeners, listener: NamedHttpListener, settings: Settings) {
      const bans = { keepsOut: (socket: Parameters<Bans["keepsOut"]>[0]) => this.bans?.keepsOut(socket) ?? false }
      const unasked = isUnasked(listener, settings)
      // The other listeners open later, and must find their port free.
      const hasPort = (one: Pick<NamedHttpListener, "enabled" | "port">) => one.enabled && one.port === listener.port
      if (unasked && settings.http_listeners.some(hasPort)) return
      const isTaken = settings.listeners.some(hasPort) || clusterListensOn(settings.cluster).port === listener.port
      if (isTaken && listener.name === "http" && givesWay(settings.http)) {
        return this.notStarted(`another listener of this broker has port ${listener.port}`)
      }
      if (usesHttps(listener)) this.hasHttps.openUnsafe()
      const site = { handler: this.handler, recognize: this.recognize }
      const opening = openHttpListener(listener, () => this.settings, site, this.foundation, bans)
      const opened = yield* unasked
        ? Effect.catch(opening, ({ detail }) => Effect.sync(() => this.notStarted(detail)))
        : opening
      if (opened !== undefined) this.opened.set(listener.name, opened)
    }
  )

  private logOpened(name: string): void {
    const opened = this.opened.get(name)
    if (opened === undefined) return
    const { bound: { address, port }, settings } = opened
    this.foundation.log.always("info", "HTTP listener opened", { listener: httpTable(settings), address, port })
  }

  private notStarted(reason: string): undefined {
    this.foundation.log.warning("HTTP API not started", {
      reason,
      remedy: "set http.port, or http.enabled = false"
    }, setupProblem)
  }

  /** Polls the files, as Listeners.ts does for the MQTT listeners. */
  private get watchCertificates(): Effect.Effect<never> {
    const poll = Effect.andThen(nextQuietBeat(this.foundation.scheduler), this.reloadCertificates)
    return Effect.andThen(this.hasHttps.await, Effect.forever(poll))
  }

  /** Takes the certificates whose files have changed. */
  get reloadCertificates(): Effect.Effect<void> {
    const { log } = this.foundation
    const look = Effect.suspend(() =>
      Effect.forEach([...this.opened.values()], ({ settings, transport }) => {
        const listener = httpTable(settings)
        return Effect.match(transport.reloadChanged, {
          onFailure: ({ detail }) =>
            log.error(
              "certificate not changed: the old one stays in force",
              { listener, reason: detail },
              setupProblem
            ),
          onSuccess: (changed) => changed && log.info("certificate changed", { listener })
        })
      }, { discard: true })
    )
    return this.oneAtATime.withPermits(1)(look)
  }
}

const closeNow = ({ boundScope, server }: OpenHttpListener): Effect.Effect<void> =>
  Effect.andThen(Scope.close(boundScope, Exit.void), Effect.sync(() => server.closeAll()))

/** Requests in progress are completed, such as the one that asked for the reload. */
const closeGently = ({ boundScope, server }: OpenHttpListener): Effect.Effect<void> =>
  Effect.andThen(Scope.close(boundScope, Exit.void), Effect.sync(() => server.retire()))

export type HttpSite = Pick<HttpServerOptions, "handler" | "recognize">

type OpenHttpListener = Readonly<Effect.Success<ReturnType<typeof openHttpListener>>>

/** The time limit for a client to read its response or to close the connection, in ms. */
const sendMillis = 60_000
const closeMillis = 5_000

const rulesOf = (listener: NamedHttpListener, settings: Settings): HttpServerRules => {
  const { http } = settings
  return {
    limits: {
      maxConnections: httpConnections(settings, openFileLimit()),
      maxRequests: http.maxRequests,
      maxHeaderBytes: http.maxHeader,
      maxBodyBytes: http.maxBody,
      largeBodies: uploadRequests,
      maxBodyMemoryBytes: http.maxBodyMemory,
      requestMillis: http.requestTimeoutMillis,
      idleMillis: http.idleTimeoutMillis,
      sendMillis,
      closeMillis
    },
    prefix: listener.path,
    trustForwardedFor: listener.trustForwardedFor,
    proxyLogin: proxyLoginOf(listener, httpTable(listener)),
    admits: admitsBy(listener)
  }
}

/** Opens one listener of the HTTP API, with the same transports as the MQTT listeners. */
export const openHttpListener = Effect.fnUntraced(function* (
  settings: NamedHttpListener,
  currentSettings: () => Settings,
  site: HttpSite,
  { counters, log, overload, scheduler }: Pick<Foundation, "counters" | "log" | "overload" | "scheduler">,
  bans: Pick<Bans, "keepsOut">
) {
  const asMqtt = asMqttListener(settings)
  const listener = asMqtt.name
  const isEncrypted = usesHttps(settings)
  const transport = isEncrypted
    ? yield* encryptedTransport(asMqtt, { bans, counters, currentSettings, log, scheduler }, overload, true)
    : plainTransport
  const server = new HttpServer({
    isEncrypted,
    ...site,
    onRefused: ({ principal, limit, reason, status }: HttpError, peer) => {
      counters.http_requests_refused_total++
      const fields = { listener, peer, caller: principal, status, reason, limit }
      if (limit === undefined) log.info("HTTP request refused", fields)
      else log.warning("HTTP request refused: a limit was reached", fields, harmlessLimit)
    },
    onDenied: (peer) => {
      const table = httpTable(settings)
      const reason = `${table}.allow or ${table}.deny keeps this address out`
      log.about(listener, "warning", "HTTP connection refused", { listener, peer, reason }, operatorForbids)
    },
    onCrowded: (peer) => {
      counters.http_connections_crowded_out_total++
      log.warning("HTTP connection closed, because there are too many", {
        listener,
        peer,
        limit: "http.max_connections"
      }, harmlessLimit)
    },
    onDefect: (defect, path) =>
      log.error("HTTP request failed", { listener, path, defect: String(defect) }, defectAlert)
  }, rulesOf(settings, currentSettings()))
  const handlers = Object.assign(server, {
    onPrefaceFailed: (reason: string, peer: string) => {
      counters.proxy_headers_failed_total++
      log.warning("connection closed: no valid PROXY header", { listener, peer, reason }, clientsLockedOut)
    }
  })
  // The end of `boundScope` closes the listening socket. Connections stay open.
  const { bound, boundScope } = yield* bind(transport, handlers, asMqtt, false, log)
  yield* Scope.provide(markManagementPort(bound.port), boundScope)
  return { settings, server, transport, bound, boundScope }
})

/**
 * The site behind the HTTP listeners. Its code is loaded at the first request, so a broker without requests spends no
 * memory on it.
 */
export const lazySite = (node: NodeParts): HttpSite => {
  const { builtIn: { keys, logins }, loginLinks, services } = node
  const parts = { node, keys, loginLinks, logins, settings: () => node.currentSettings }
  const tokens = new LoginTokens(keys)
  const known = new KnownPrincipals({ ...parts, tokens })
  const load = async () => {
    await node.api.definition()
    const { site } = await loadStage(() => import("../../manage/web/site.ts"))
    return site({ ...services, ...parts, known, tokens })
  }
  let loaded: Promise<HttpHandler> | undefined
  return {
    handler: async (request, remote) => (await (loaded ??= load()))(request, remote),
    recognize: (head, address) => known.recognize(head, address)
  }
}
