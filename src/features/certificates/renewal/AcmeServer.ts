// Sends requests to the ACME server of the settings, and repeats one that fails for a moment.
// Invariant: each request obeys the limits of `[outbound]`, uses HTTPS, and has a limit of time and size. That includes
// the URLs that the CA names.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Result, Schema } from "effect"
import { setTimeout as delay } from "node:timers/promises"
import { decodePem } from "../../../base/platform/decodePem.ts"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { dialRefusedCode } from "../../../base/platform/outbound/addressGuard.ts"
import { boundedBody } from "../../../base/platform/outbound/boundedBody.ts"
import { fetchTrusting, type Trusting } from "../../../base/platform/outbound/fetchTrusting.ts"
import { backoffMillis } from "../../../base/std/backoff.ts"
import { errorCode, errorMessage, messageWithCauses } from "../../../base/std/errors.ts"
import { dialLimitsOf } from "../../../config/guard/dialLimitsOf.ts"
import { readTextFile } from "../../../config/readTextFile.ts"
import { directoryUrl } from "../../../config/sections/acme.ts"
import type { Settings } from "../../../config/Settings.ts"
import { OrderFailed } from "./challenges.ts"

const requestMillis = 30_000
const largestResponseBytes = 128 * 1024
const maxNonceRetries = 20
const maxRetries = 3
/** With a longer Retry-After the attempt ends, and the next one continues the order. */
const longestPauseMillis = 60_000
const longestRetryAfter = 7 * 86_400_000

export const Problem = Schema.Struct({
  type: Schema.optionalKey(Schema.String),
  detail: Schema.optionalKey(Schema.String)
})
const Directory = Schema.Struct({
  newNonce: Schema.String,
  newAccount: Schema.String,
  newOrder: Schema.String,
  renewalInfo: Schema.optionalKey(Schema.String),
  meta: Schema.optionalKey(
    Schema.Struct({ profiles: Schema.optionalKey(Schema.NullOr(Schema.Record(Schema.String, Schema.Unknown))) })
  )
})
export type Directory = typeof Directory.Type

export interface Reply {
  readonly url: string
  readonly status: number
  readonly headers: Headers
  readonly text: string
}

export const decoded = <A>(schema: Schema.Codec<A, unknown>, { text }: Reply): A | undefined =>
  Result.getOrUndefined(Schema.decodeUnknownResult(schema)(readRoundedJson(text)))

export const unexpected = (url: string, what: string) =>
  new OrderFailed("invalid_response", `the response of ${url.slice(0, 200)} ${what}`)

/** In ms. The header has seconds or a date. The date counts from the CA's own time, because our clock may be wrong. */
export const retryAfter = ({ headers }: Reply): number => {
  const text = headers.get("retry-after") ?? ""
  const now = Date.parse(headers.get("date") ?? "") || Date.now()
  const millis = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - now
  return millis > 0 ? Math.min(millis, longestRetryAfter) : 0
}

export const refusal = (problem: typeof Problem.Type | undefined, otherwise: string, waitMillis = 0): OrderFailed => {
  const code = /^urn:ietf:params:acme:error:(\w{1,40})$/.exec(problem?.type ?? "")?.[1] ?? "refused"
  return new OrderFailed(code, `the CA reports ${code}: ${problem?.detail ?? otherwise}`, waitMillis)
}

/** Returns undefined for a success. */
export const refusalIn = (reply: Reply): OrderFailed | undefined =>
  reply.status < 300
    ? undefined
    : refusal(decoded(Problem, reply), `status ${reply.status} at ${reply.url}`, retryAfter(reply))

/** Throws the CA's refusal. */
export const accepted = (reply: Reply): Reply => {
  const failure = refusalIn(reply)
  if (failure !== undefined) throw failure
  return reply
}

export const expect = <A>(schema: Schema.Codec<A, unknown>, reply: Reply): A => {
  const value = decoded(schema, accepted(reply))
  if (value === undefined) throw unexpected(reply.url, "is not ACME. Check acme.directory")
  return value
}

/** True if the same request may succeed later. */
export const isTransient = ({ status }: Reply): boolean => status === 429 || status >= 500

export const failedAs = (code: string) => (error: unknown) =>
  error instanceof OrderFailed ? error : new OrderFailed(code, errorMessage(error))

export const step = <A>(run: () => Promise<A>) => Effect.tryPromise({ try: run, catch: failedAs("internal") })

/** Its methods reject with `OrderFailed`. */
export class AcmeServer {
  private readonly fetch: Trusting["fetch"]
  private readonly signal: AbortSignal
  /** That of the last response. */
  nonce: string | undefined

  constructor(fetch: Trusting["fetch"], signal: AbortSignal) {
    this.fetch = fetch
    this.signal = signal
  }

  pause(millis: number): Promise<void> {
    return delay(millis, undefined, { signal: this.signal })
  }

  /** Returns the last response. `prepare` runs for each try, because a nonce works only once. */
  async request(url: string, prepare: () => RequestInit | Promise<RequestInit>): Promise<Reply> {
    for (let retries = 0, nonceRetries = 0;;) {
      const reply = await this.send(url, await prepare())
      if (refusalIn(reply)?.code === "badNonce" && nonceRetries++ < maxNonceRetries) continue
      const asked = retryAfter(reply)
      // A rate limit that names no time does not end within seconds.
      const isBrief = asked <= longestPauseMillis && (asked > 0 || reply.status !== 429)
      if (!isTransient(reply) || !isBrief || retries === maxRetries) return reply
      await this.pause(asked || backoffMillis(1_000, longestPauseMillis, retries))
      retries++
    }
  }

  private async send(url: string, init: RequestInit): Promise<Reply> {
    const address = URL.parse(url)
    if (address?.protocol !== "https:") {
      throw new OrderFailed("invalid_response", `the CA names ${JSON.stringify(url)}, which is no https:// URL`)
    }
    const late = AbortSignal.timeout(requestMillis)
    try {
      const response = await this.fetch(url, { ...init, signal: AbortSignal.any([this.signal, late]) })
      this.nonce = response.headers.get("replay-nonce") ?? undefined
      const body = await boundedBody(response, largestResponseBytes)
      if (body === undefined) throw unexpected(url, "is too large")
      return { url, status: response.status, headers: response.headers, text: body.toString() }
    } catch (error) {
      if (error instanceof OrderFailed) throw error
      const reason = late.aborted ? `no response within ${requestMillis / 1000} s` : messageWithCauses(error)
      const code = errorCode(error) === dialRefusedCode ? "outbound" : "unreachable"
      throw new OrderFailed(code, `the request to the CA at ${address.host} failed: ${reason}`)
    }
  }
}

/** Reads the directory. The end of the scope aborts all requests. */
export const openServer = Effect.fnUntraced(
  function* (settings: Settings) {
    const { acme } = settings
    const ca = acme.ca === "" ? undefined : yield* readTextFile(acme.ca, decodePem)
    const { fetch } = yield* Effect.acquireRelease(
      Effect.try({
        try: () => fetchTrusting({ dialLimits: dialLimitsOf(settings), ca }),
        catch: () => new OrderFailed("settings", "acme.ca has no PEM certificate")
      }),
      ({ close }) => Effect.sync(close)
    )
    const server = new AcmeServer(fetch, yield* Effect.abortSignal)
    const read = async () => expect(Directory, await server.request(directoryUrl(acme), () => ({ method: "GET" })))
    return { server, directory: yield* step(read) }
  },
  Effect.mapError(failedAs("settings")),
  Effect.provide(NodeFileSystem.layer)
)
