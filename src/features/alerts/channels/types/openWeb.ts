// Sends the requests of a channel or of the heartbeat to a web service, and turns a refusal into `ChannelFailed`.
// It follows no redirect, which would take the secrets to another address. No failure has a secret or a path.
import { Effect } from "effect"
import { type DialLimits, dialRefusedCode } from "../../../../base/platform/outbound/addressGuard.ts"
import { fetchTrusting } from "../../../../base/platform/outbound/fetchTrusting.ts"
import { beginningOf, type Header, requestError, retryAfter } from "../../../../base/platform/outbound/httpExchange.ts"
import { errorCode } from "../../../../base/std/errors.ts"
import { wellFormedJson } from "../../../../base/std/text.ts"
import { withoutSecrets } from "../../../../config/webSecrets.ts"
import { ChannelFailed } from "../Channel.ts"
import type { ReadChannel } from "./readChannel.ts"

/** The time limit of one request. */
export const timeLimitMillis = 15_000
const longestResponse = 300

interface WebService {
  readonly url: string
  readonly dialLimits?: DialLimits | undefined
  readonly ca?: string | undefined
  readonly headers?: ReadonlyArray<Header>
  /** A response may repeat these, as well as the address and the headers. */
  readonly secrets?: ReadonlyArray<string>
}

const hints: ReadonlyMap<number, string> = new Map([
  [401, "Check the token or the login"],
  [403, "Check the address, and the token or the login"],
  [404, "Check the address"],
  [410, "Check the address"],
  [429, "It limits the rate"]
])

const isPermanent = (status: number): boolean => status < 500 && ![408, 409, 423, 425, 429].includes(status)

/** The function that it returns posts its argument as JSON, or a string as it is. Without one it sends a GET. */
export const openWeb = Effect.fnUntraced(function* (service: WebService) {
  const { ca, dialLimits, headers = [], secrets = [], url } = service
  const { host, origin } = new URL(url)
  const trusting = yield* Effect.acquireRelease(
    Effect.try({
      try: () => fetchTrusting({ dialLimits, ca }),
      catch: () => new ChannelFailed({ message: "ca has no valid certificate", isPermanent: true })
    }),
    (opened) => Effect.sync(() => opened.close())
  )
  const refusal = async (response: Response): Promise<ChannelFailed> => {
    const { status } = response
    const body = await beginningOf(response)
    const hint = status < 400 ? "The broker follows no redirect, so set the final address" : hints.get(status)
    const shown = withoutSecrets(body, url, origin, [...headers, ...secrets.map((one): Header => ["", one])])
    // Discord and Telegram name their back-off in the body, in seconds.
    const seconds = /"retry_after"\s*:\s*(\d+(?:\.\d+)?)/.exec(body)?.[1]
    return new ChannelFailed({
      message: `${host} responds with status ${status}${hint === undefined ? "" : `. ${hint}`}`,
      response: shown.replace(/[\s\p{Cc}]+/gu, " ").trim().slice(0, longestResponse).toWellFormed() || undefined,
      isPermanent: isPermanent(status),
      ...(seconds === undefined
        ? retryAfter(response.headers.get("retry-after"))
        : { retryAfterMillis: Number(seconds) * 1000 })
    })
  }
  const exchange = async (json: unknown, signal: AbortSignal): Promise<ChannelFailed | void> => {
    const all = new Headers(json === undefined ? {} : { "content-type": "application/json" })
    for (const [name, value] of headers) all.set(name, value)
    const response = await trusting.fetch(url, {
      ...trusting.optionsFor(url),
      ...(json === undefined ? {} : { method: "POST", body: typeof json === "string" ? json : wellFormedJson(json) }),
      headers: all,
      redirect: "manual",
      signal
    })
    return response.ok ? response.body?.cancel() : refusal(response)
  }
  return (json?: unknown): Effect.Effect<void, ChannelFailed> =>
    Effect.tryPromise({
      try: (signal) => exchange(json, signal),
      catch: (error) =>
        new ChannelFailed({
          message: `cannot reach ${host}: ${requestError(error)}`,
          isPermanent: errorCode(error) === dialRefusedCode
        })
    }).pipe(
      Effect.timeoutOrElse({ duration: timeLimitMillis, orElse: () => Effect.fail(timedOut(host)) }),
      Effect.flatMap((failure) => failure instanceof ChannelFailed ? Effect.fail(failure) : Effect.void)
    )
})

export const timedOut = (host: string): ChannelFailed =>
  new ChannelFailed({ message: `${host} does not respond in time`, isPermanent: false })

/** The service of a channel that sends its token or its login in the header Authorization. */
export const withLogin = (channel: ReadChannel): WebService => {
  const { headers, password, token, username } = channel
  const basic = `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`
  const login = token !== "" ? `Bearer ${token}` : username !== "" ? basic : undefined
  return {
    ...channel,
    headers: login === undefined ? headers : [...headers, ["authorization", login]],
    secrets: [password]
  }
}
