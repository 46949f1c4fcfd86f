// Sends one request of a sink over HTTP and classifies the response. It follows no redirect, and the text of a response
// is only used for one short line. No failure contains a secret of the sink or the path of a request.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import { readPem } from "../../../access/readText.ts"
import { canSkipVerification, fetchTrusting } from "../../../base/platform/outbound/fetchTrusting.ts"
import { beginningOf, isValidHeader, requestError, retryAfter } from "../../../base/platform/outbound/httpExchange.ts"
import { UploadTimes } from "../../../base/std/progress.ts"
import { processEnvironment } from "../../../config/environment.ts"
import { shownAddress } from "../../../config/shownAddress.ts"
import { headersOf, withoutSecrets } from "../../../config/webSecrets.ts"
import type { SinkSettings } from "../settings/sinks.ts"
import { type FailureKind, SinkFailed, sinkFailed, type Verdict } from "../Sink.ts"

export interface HttpSend {
  readonly url: string
  readonly headers: ReadonlyArray<readonly [name: string, value: string]>
  /** Without a body the method is HEAD. */
  readonly body?: string | Buffer
}

const longestResponse = 300

/** Bun would also "send" to a file. */
const errorOf = ({ headers, url }: HttpSend): string | undefined => {
  if (!/^\s*https?:/i.test(url)) return "url must begin with http:// or https://"
  return headers.every(isValidHeader) ? undefined : "a header or the password has a character that HTTP does not allow"
}

export const openHttp = Effect.fnUntraced(function* (settings: SinkSettings, classify: ClassifyResponse) {
  const name = `sinks.${settings.name}`
  const { dialLimits, tlsVerify } = settings
  const failed = (kind: FailureKind, message: string) => new SinkFailed({ kind, message: `${name}: ${message}` })
  const pem = (key: string, file: string) =>
    readPem(`${name}.${key}`, file).pipe(
      Effect.provide(NodeFileSystem.layer),
      Effect.mapError((message) => failed("setting", message))
    )
  const ca = yield* pem("ca", settings.ca)
  const cert = yield* pem("certificate", settings.certificate)
  const key = yield* pem("key", settings.key)
  if ((cert === undefined) !== (key === undefined)) {
    return yield* failed("setting", "certificate and key belong together, and one of them is missing")
  }
  if (!tlsVerify && !canSkipVerification) {
    const advice = "name the server's CA in ca"
    return yield* failed("setting", `with Deno, a web service is always verified: remove tls_verify, and ${advice}`)
  }
  const own = cert === undefined || key === undefined ? undefined : { cert, key }
  const trusting = yield* Effect.acquireRelease(
    Effect.try({
      try: () => fetchTrusting({ dialLimits, ca, own, verify: tlsVerify }),
      catch: () => failed("setting", "ca, certificate or key has no valid certificate or key")
    }),
    (opened) => Effect.sync(() => opened.close())
  )
  const uploads = new UploadTimes()
  const inTime = async (request: HttpSend, signal: AbortSignal) => {
    const bytes = Buffer.byteLength(request.body ?? "")
    const start = performance.now()
    const late = AbortSignal.timeout(settings.timeoutMillis + uploads.millisFor(bytes))
    try {
      const response = await exchange(request, AbortSignal.any([signal, late]))
      // A service may refuse a request before it has read the body.
      if (response.status < 300) uploads.completed(bytes, performance.now() - start)
      return response
    } catch (error) {
      if (late.aborted) {
        uploads.timedOut()
        trusting.dropKept(processEnvironment())
      }
      throw error
    }
  }
  const exchange = async ({ body, headers, url }: HttpSend, signal: AbortSignal) => {
    const response = await trusting.fetch(url, {
      ...trusting.optionsFor(url),
      // The test of a sink has no body, and must not write anything.
      method: body === undefined ? "HEAD" : settings.method.toUpperCase(),
      headers: headers.map(([key, value]) => [key, value] as [string, string]),
      body: typeof body === "object" ? new Uint8Array(body) : body ?? null,
      redirect: "manual",
      signal
    })
    if (response.ok) await response.body?.cancel()
    return {
      url,
      status: response.status,
      headers: response.headers,
      text: response.ok ? "" : await beginningOf(response)
    }
  }
  return Effect.fnUntraced(function* (request: HttpSend): Effect.fn.Return<void, SinkFailed> {
    const error = errorOf(request)
    if (error !== undefined) return yield* failed("setting", error)
    const response = yield* Effect.tryPromise({
      try: (signal) => inTime(request, signal),
      catch: (error) => failed("passing", requestError(error))
    })
    const verdict = classify(response)
    if (verdict === undefined) return
    const shown = withoutSecrets(response.text, settings.url, shownAddress(settings.url), [
      ...headersOf(settings),
      ...request.headers.filter(([key]) => /^authorization$/i.test(key))
    ]).replace(/\s+/g, " ").trim()
    return yield* sinkFailed(verdict, {
      message: `${name}: the response has status ${response.status}${
        response.status < 300 ? ", but is a web page" : ""
      }`,
      response: shown === "" ? undefined : shown.slice(0, longestResponse),
      ...retryAfter(response.headers.get("retry-after"))
    })
  })
})

/**
 * Sends a request without results. Fails if there is no response, if the service is out of order, or if `isRefusal`
 * accepts its status. Returns the status and the finding.
 */
export const probeHttp = Effect.fnUntraced(function* (
  settings: SinkSettings,
  request: HttpSend,
  isRefusal: (status: number) => boolean
) {
  let responded = 0
  const send = yield* openHttp(settings, ({ status }) => {
    responded = status
    // 501 means that the service does not know the method. The sink does not follow a redirect.
    if (status >= 500 && status !== 501) return "passing"
    return isRefusal(status) || (status >= 300 && status < 400) ? "setting" : undefined
  })
  yield* send(request)
  return { status: responded, text: `the service responds to a request without results (status ${responded})` }
}, Effect.scoped)

// --- responses -------------------------------------------------------------------------------------------------------
// Decides for each status of HTTP whether a value, the settings or the moment is to blame.

export interface HttpResponse {
  /** The address of the request. */
  readonly url: string
  readonly status: number
  readonly headers: Headers
  /** The beginning of the body. It is empty after a success. */
  readonly text: string
}

/** Undefined: the service has taken the results. */
export type ClassifyResponse = (response: HttpResponse) => Verdict | undefined

/** The credentials, the address, the method or a header is wrong, so no result would be taken. */
const wrongRequest: ReadonlySet<number> = new Set([
  ...[401, 402, 403, 404, 405, 406, 407, 410, 411, 415, 417, 421, 426, 428, 501, 505, 511]
])
const tryLater: ReadonlySet<number> = new Set([408, 423, 425, 429])

export const classifyStatus: ClassifyResponse = ({ status, text }) => {
  if (status < 300) return undefined
  // Servers have no status of its own for http:// at a port of TLS.
  if (status === 400 && /HTTP request .*to (?:an )?HTTPS|plain HTTP to an SSL/.test(text)) return "setting"
  if (status < 400 || wrongRequest.has(status)) return "setting"
  return status >= 500 || tryLater.has(status) ? "passing" : "data"
}
