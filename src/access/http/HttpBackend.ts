// Asks one HTTP service about clients, through a circuit breaker. An admission queue limits the number of requests.
// The time and size of a response are limited too. Redirects are not followed. The text of a response is never logged.
// A failed request counts as no response.
import { Effect, Exit, Redacted, Stream } from "effect"
import { FetchHttpClient, HttpClient, HttpClientError, type HttpClientRequest } from "effect/http"
import { AdmissionQueue } from "../../base/otp/AdmissionQueue.ts"
import { monotonicMillis } from "../../base/otp/monotonicMillis.ts"
import { isNearby } from "../../base/platform/addresses.ts"
import { type Dialling, DialRefused } from "../../base/platform/outbound/addressGuard.ts"
import { fetchTrusting, type Trusting } from "../../base/platform/outbound/fetchTrusting.ts"
import type { AuthHttpSettings } from "../../config/sections/authenticators/http.ts"
import { processEnvironment } from "../../config/environment.ts"
import type { Counters } from "../../metrics/Counters.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { type AuthenticatorFailure, authenticatorFailure } from "../authentication/Authenticator.ts"
import type { BackendHost } from "../backends/Backend.ts"
import { Hedge } from "../backends/Hedge.ts"
import { readPem } from "../readText.ts"
import { whenAdmitted } from "../whenAdmitted.ts"
import { Breaker, type BreakerOptions } from "./Breaker.ts"

export interface HttpBackendOptions extends Dialling {
  /** The name in messages: "auth_http". */
  readonly name: string
  /** The certificate authority as PEM. Undefined means those of the system. */
  readonly ca: string | undefined
  readonly timeoutMillis: number
  /** The highest number of requests at a time. */
  readonly connections: number
  /** The highest number of requests that wait for a connection. The next one fails at once. */
  readonly waiting: number
  /** True if HTTP_PROXY of the environment also applies to servers nearby (isNearby). */
  readonly proxyNearby?: boolean
  /** The highest number of bytes in a response's body. */
  readonly maxResponse: number
  readonly counters: Counters
  readonly breaker: BreakerOptions
  readonly onOverload?: BackendHost["onOverload"]
}

export interface HttpResponse {
  readonly status: number
  readonly isJson: boolean
  readonly body: string
}

export class HttpBackend {
  private readonly options: HttpBackendOptions
  private readonly client: HttpClient.HttpClient
  private readonly trusting: Trusting
  private readonly breaker: Breaker
  private readonly queue: AdmissionQueue
  private readonly hedge: Hedge
  /** The callers, plus the requests that are under way. A request may outlive its caller. */
  private users = 0
  private retired = false
  /** Connections are kept for later requests, and one may have died meanwhile. */
  private keepsConnections = false

  private constructor(options: HttpBackendOptions, client: HttpClient.HttpClient, trusting: Trusting) {
    this.options = options
    this.client = client
    this.trusting = trusting
    this.hedge = new Hedge(options.timeoutMillis)
    this.breaker = new Breaker(options.breaker)
    this.queue = new AdmissionQueue({ slots: options.connections, maxWaiting: options.waiting }, () => {
      options.counters.http_backend_refused_total++
      options.onOverload?.(`${options.name}.pool_size`)
    })
  }

  /**
   * Fails with a line for the operator if the CA is not a certificate. Its connections are closed with the scope, when
   * no request waits.
   */
  static readonly make = Effect.fnUntraced(function* (options: HttpBackendOptions) {
    const { ca, dialLimits } = options
    const trusting = yield* Effect.try({
      try: () => fetchTrusting({ dialLimits, ca }),
      catch: () => `${options.name}.ca: no certificate authority in it`
    })
    const client = yield* Effect.provide(HttpClient.HttpClient, FetchHttpClient.layer)
    const backend = new HttpBackend(options, client, trusting)
    yield* Effect.addFinalizer(() => Effect.sync(() => backend.retire()))
    return backend
  })

  get name(): string {
    return this.options.name
  }

  send(request: HttpClientRequest.HttpClientRequest): Effect.Effect<HttpResponse, AuthenticatorFailure> {
    const busy = (): Effect.Effect<never, AuthenticatorFailure> =>
      Effect.fail({ ...authenticatorFailure(`${this.options.name}: too many requests are waiting`), isBusy: true })
    return this.keepingOpen(whenAdmitted(this.queue, this.keepingOpen(this.guarded(request)), busy))
  }

  private keepingOpen<A, E>(use: Effect.Effect<A, E>): Effect.Effect<A, E> {
    const left = Effect.sync(() => {
      this.users--
      this.closeIdle()
    })
    return Effect.acquireUseRelease(Effect.sync(() => this.users++), () => use, () => left)
  }

  private retire(): void {
    this.retired = true
    this.closeIdle()
  }

  private closeIdle(): void {
    if (!this.retired || this.users > 0) return
    this.retired = false
    this.trusting.close()
  }

  private guarded(request: HttpClientRequest.HttpClientRequest): Effect.Effect<HttpResponse, AuthenticatorFailure> {
    return Effect.flatMap(monotonicMillis, (now) => {
      const { breaker, options: { counters, name, timeoutMillis } } = this
      if (!breaker.admits(now)) {
        counters.http_backend_refused_total++
        return Effect.fail(authenticatorFailure(`${name}: no requests for a while after failures`))
      }
      counters.http_backend_requests_total++
      const exchange = Effect.timeoutOrElse(this.exchangeAgain(request), {
        duration: timeoutMillis,
        orElse: () => Effect.fail(`no response in ${timeoutMillis} ms`)
      })
      return Effect.onExit(exchange, (exit) =>
        Effect.map(monotonicMillis, (then) => {
          if (Exit.isSuccess(exit)) return breaker.succeeded()
          const [reason] = exit.cause.reasons.filter((one) => one._tag === "Fail")
          if (reason === undefined) return breaker.abandoned()
          counters.http_backend_failures_total++
          breaker.failedWith(reason.error, then)
        })).pipe(Effect.mapError((reason) => authenticatorFailure(`${name}: ${reason}`)))
    })
  }

  /**
   * A request changes nothing at the service, so a request that met a dead connection is repeated once on a new one.
   */
  private exchangeAgain(request: HttpClientRequest.HttpClientRequest): Effect.Effect<HttpResponse, string> {
    const mayBeKept = this.keepsConnections
    return Effect.tap(
      this.hedge.run({
        first: this.exchange(request, {}),
        mayBeStale: () => mayBeKept,
        second: (isSilent) => {
          if (isSilent) this.trusting.dropKept(processEnvironment())
          return this.exchange(request, { keepalive: false })
        },
        isLost: (reason) => connectionLost.has(reason)
      }),
      () => Effect.sync(() => this.keepsConnections = true)
    )
  }

  /** Some statuses mean that the service cannot respond. They count as failures. */
  private exchange(
    request: HttpClientRequest.HttpClientRequest,
    change: RequestInit
  ): Effect.Effect<HttpResponse, string> {
    const { client, options: { maxResponse, proxyNearby = false }, trusting } = this
    const isDirect = !proxyNearby && URL.canParse(request.url) && isNearby(new URL(request.url).hostname)
    const init = trusting.optionsFor(request.url, isDirect)
    return client.execute(request).pipe(
      Effect.flatMap((response) => {
        const { status } = response
        if (status >= 500 || status < 200 || (status >= 300 && status < 400) || status === 408 || status === 429) {
          return Effect.fail(`status ${status}`)
        }
        const isJson = /^application\/(?:[\w.-]+\+)?json\b/i.test(response.headers["content-type"] ?? "")
        const text = Effect.catch(
          textOf(response.stream, maxResponse),
          (error) =>
            typeof error !== "string" && error.reason._tag === "EmptyBodyError"
              ? Effect.succeed("")
              : Effect.fail(error)
        )
        return Effect.map(text, (body) => ({ status, isJson, body }))
      }),
      // The client passes a URL, and needs no more of `fetch` than the call.
      Effect.provideService(FetchHttpClient.Fetch, trusting.fetch as typeof fetch),
      Effect.provideService(FetchHttpClient.RequestInit, { ...init, ...change, redirect: "manual" }),
      Effect.provideService(HttpClient.TracerPropagationEnabled, false),
      Effect.mapError((error) => typeof error === "string" ? error : errorOf(error))
    )
  }
}

const connectionLost: ReadonlySet<string> = new Set(["ECONNRESET", "EPIPE"])

const textOf = Effect.fnUntraced(function* <E>(stream: Stream.Stream<Uint8Array, E>, atMost: number) {
  const chunks: Array<Uint8Array> = []
  let length = 0
  yield* Stream.runForEach(stream, (chunk) => {
    length += chunk.length
    if (length > atMost) return Effect.fail(`a response of more than ${atMost} bytes`)
    chunks.push(chunk)
    return Effect.void
  })
  return Buffer.concat(chunks).toString("utf8")
})

/** Describes a failure without its URL, which may contain a secret. */
const errorOf = ({ reason }: HttpClientError.HttpClientError): string => {
  const cause = reason._tag === "TransportError" ? reason.cause : undefined
  if (cause instanceof DialRefused) return cause.message
  const code = typeof cause === "object" && cause !== null && "code" in cause ? cause.code : undefined
  return typeof code === "string" && /^[A-Z0-9_]+$/i.test(code) ? code : `no connection (${reason._tag})`
}

/** The values must reach no log line and no error. */
export const headersOf = ({ headers }: AuthHttpSettings): ReadonlyArray<string> =>
  headers.map((one) => Redacted.value(one))

/** The authenticator and the source of access rules each get their own, so a slow one does not delay the other. */
export const makeHttpBackend = Effect.fnUntraced(function* (settings: AuthHttpSettings, host: BackendHost) {
  const { counters, log, onOverload } = host
  return yield* HttpBackend.make({
    name: "auth_http",
    ca: yield* readPem("auth_http.ca", settings.ca),
    dialLimits: settings.dialLimits,
    timeoutMillis: settings.timeoutMillis,
    connections: settings.poolSize,
    waiting: settings.maxWaiting,
    maxResponse: settings.maxAnswerBytes,
    proxyNearby: settings.proxyNearby,
    counters,
    onOverload,
    breaker: {
      failures: settings.breakerFailures,
      restMillis: settings.breakerRestMillis,
      onOpen: (reason) => log.error("auth_http does not respond, requests stop for a while", { reason }, raisedBeside),
      onClose: () => log.info("auth_http responds again", {})
    }
  })
})
