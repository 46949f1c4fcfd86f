// Sends one request of a sink over HTTP and judges the answer by its status. Redirects are not followed, and the text of
// an answer is only used for one short line.
import { Effect, Redacted, type Scope } from "effect"
import type { SinkSettings } from "../../config/Settings.ts"
import { canSkipVerification, fetchTrusting } from "../../platform/fetchAuthority.ts"
import { reasonOf } from "../../access/backends/transport.ts"
import { readPem } from "../../access/readText.ts"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { SinkFailed, type SinkTrouble } from "../Sink.ts"

export interface HttpSend {
  readonly url: string
  readonly headers: ReadonlyArray<readonly [name: string, value: string]>
  readonly body: string
}

/** The credentials, the address or the method are wrong, so no result would be taken. */
const settingStatus: ReadonlySet<number> = new Set([401, 403, 404, 405, 407])

const troubleOf = (status: number, { url }: SinkSettings): SinkTrouble => {
  // If the URL has a placeholder, a 404 may only mean that the service does not know one client. That must not block
  // the results of other clients.
  if (status === 404 && url.includes("${")) return "data"
  if (status === 408 || status === 425 || status === 429 || status >= 500) return "passing"
  return status < 400 || settingStatus.has(status) ? "setting" : "data"
}

/** Retry-After has seconds or a date. */
const retryAfter = (header: string | null): { readonly retryAfterMillis?: number } => {
  if (header === null) return {}
  const millis = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now()
  return Number.isFinite(millis) && millis > 0 ? { retryAfterMillis: millis } : {}
}

const longestReason = 200

/** Reads only the first piece of the body, which may have any length. */
const beginningOf = async ({ body }: Response): Promise<string> => {
  const reader = body?.getReader()
  const first = await reader?.read()
  await reader?.cancel()
  return new TextDecoder().decode(first?.value?.subarray(0, longestReason)).replace(/\s+/g, " ")
}

export const openHttp = (
  settings: SinkSettings
): Effect.Effect<(request: HttpSend) => Effect.Effect<void, SinkFailed>, SinkFailed, Scope.Scope> =>
  Effect.gen(function* () {
    const name = `sinks.${settings.name}`
    const failed = (trouble: SinkTrouble, message: string) =>
      new SinkFailed({ trouble, message: `${name}: ${message}` })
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
    if (!settings.tlsVerify && !canSkipVerification) {
      const advice = "name the server's authority in ca"
      return yield* failed("setting", `with Deno, a web service is always verified: remove tls_verify, and ${advice}`)
    }
    const own = cert === undefined || key === undefined ? undefined : { cert, key }
    const trusting = yield* Effect.acquireRelease(
      Effect.try({
        try: () => fetchTrusting(ca, own, settings.tlsVerify),
        catch: () => failed("setting", "ca, certificate or key has no valid certificate or key")
      }),
      (opened) => Effect.sync(() => opened.close())
    )
    return ({ body, headers, url }) =>
      Effect.tryPromise({
        try: async (signal) => {
          const answer = await fetch(url, {
            ...trusting.optionsFor(url),
            method: settings.method.toUpperCase(),
            headers: headers.map(([key, value]) => [key, value] as [string, string]),
            body,
            redirect: "manual",
            signal: AbortSignal.any([signal, AbortSignal.timeout(settings.timeoutMillis)])
          })
          const said = answer.ok ? "" : await beginningOf(answer)
          if (answer.ok) await answer.body?.cancel()
          return { status: answer.status, isTaken: answer.ok, said, after: answer.headers.get("retry-after") }
        },
        catch: (error) => failed("passing", reasonOf(error))
      }).pipe(Effect.flatMap(({ after, isTaken, said, status }) =>
        isTaken ? Effect.void : Effect.fail(
          new SinkFailed({
            trouble: troubleOf(status, settings),
            message: `${name}: the answer has status ${status}${said === "" ? "" : `: ${said}`}`,
            ...retryAfter(after)
          })
        )
      ))
  })

/** "name: value", as the settings have them. */
export const headersOf = ({ headers }: SinkSettings): ReadonlyArray<readonly [name: string, value: string]> =>
  headers.map((one) => {
    const text = Redacted.value(one)
    const colon = text.indexOf(":")
    return [text.slice(0, colon).trim(), text.slice(colon + 1).trim()]
  })
