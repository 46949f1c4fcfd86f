// Finds the node that `emqttd ctl --url` asks, and sends requests to its HTTP API. The flags come first, then the
// variables EMQTTD_CTL_…. Without a key, a request has the token of `emqttd ctl login`.
// No message contains the secret of the key, or a token.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Console, Effect, Predicate } from "effect"
import { FetchHttpClient, HttpClient, HttpClientError, HttpClientRequest, type HttpClientResponse } from "effect/http"
import { fetchTrusting } from "../../base/platform/outbound/fetchTrusting.ts"
import { tryOr } from "../../base/std/errors.ts"
import { ExitCode, type ExitWith, exitWith } from "../../base/terminal/Exit.ts"
import { plain } from "../../base/terminal/render.ts"
import { remoteEnvironment } from "../../config/environment.ts"
import { readTextFile } from "../../config/readTextFile.ts"
import type { Missing } from "../combining.ts"
import { leftOutHeader, missingHeader } from "../server/jointResponse.ts"
import { CurrentDeadline } from "./askWorkers.ts"
import { RemoteFailed } from "./RemoteFailed.ts"

export interface RemoteFlags {
  readonly url: string | undefined
  /** NAME:SECRET */
  readonly key: string | undefined
  readonly keyFile: string | undefined
  readonly cacert: string | undefined
}

export interface BearerLogin {
  readonly token: string
  /** Gets a new token after the node has refused this one. */
  readonly refresh?: Effect.Effect<string, RemoteFailed> | undefined
}

/** Returns undefined if there is no login for this URL. */
export type FindLogin = (url: string) => Effect.Effect<BearerLogin | undefined, RemoteFailed>

export interface RemoteNode {
  readonly url: string
  readonly key: { readonly name: string; readonly secret: string } | undefined
  /** The PEM of the CA that has signed the node's certificate. By default the system's CAs are used. */
  readonly ca: string | undefined
  readonly findLogin: FindLogin
}

const badUsage = (message: string) => exitWith(ExitCode.Usage, [`emqttd: ${message}`])

export const textOf = (file: string, flag: string): Effect.Effect<string, ExitWith> =>
  readTextFile(file).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.catch(({ message }) => exitWith(ExitCode.InputOutput, [`emqttd: ${flag}: ${message}`]))
  )

/** The environment variables supply the values for which there is no flag. */
export const remoteNode = Effect.fnUntraced(
  function* (
    flags: RemoteFlags,
    findLogin: FindLogin = () => Effect.undefined
  ): Effect.fn.Return<RemoteNode, ExitWith> {
    const variables = remoteEnvironment()
    const url = flags.url ?? variables.url ?? ""
    const parsed = URL.canParse(url) ? new URL(url) : undefined
    if (parsed === undefined || !/^https?:$/.test(parsed.protocol)) {
      return yield* badUsage(`--url ${plain(url)}: expected a URL such as https://host:18083`)
    }
    if (parsed.username !== "") return yield* badUsage("--url: the key does not belong in the URL. Use --key.")
    const source = flags.key === undefined && flags.keyFile === undefined ? variables : flags
    const file = source.key === undefined ? source.keyFile : undefined
    const text = file === undefined ? source.key : (yield* textOf(file, "--key-file")).split("\n")[0]?.trim()
    // A line of `http.keys_file` may have a role after the secret.
    const [, name, secret] = /^([^:]+):([^:]+)/.exec(text ?? "") ?? []
    if (text !== undefined && (name === undefined || secret === undefined)) {
      return yield* badUsage("the API key has the form NAME:SECRET. emqttd ctl keys add NAME prints one.")
    }
    const cacert = flags.cacert ?? variables.cacert
    return {
      url: parsed.origin + parsed.pathname.replace(/\/+$/, ""),
      key: name === undefined || secret === undefined ? undefined : { name, secret },
      ca: cacert === undefined ? undefined : yield* textOf(cacert, "--cacert"),
      findLogin
    }
  }
)

/** An HTTP client that fails with `RemoteFailed` if the response does not come from the API. It follows no redirect. */
export const overHttp = Effect.fnUntraced(function* ({ ca, key, url }: RemoteNode, login?: BearerLogin) {
  const client = yield* HttpClient.HttpClient
  // The process ends after the command, which closes the connections.
  const trusting = fetchTrusting({ dialLimits: undefined, ca })
  const init = trusting.optionsFor(url)
  const execute = Effect.fnUntraced(function* (request: HttpClientRequest.HttpClientRequest) {
    const deadline = yield* CurrentDeadline
    if (deadline === undefined) return yield* client.execute(request)
    deadline.sends(request.body._tag === "Uint8Array" ? request.body.body.length : 0)
    const watched = async (address: string | URL, options: RequestInit) =>
      deadline.watch(await trusting.fetch(address, options))
    // The client passes a URL, and needs no more of `fetch` than the call.
    return yield* Effect.provideService(client.execute(request), FetchHttpClient.Fetch, watched as typeof fetch)
  })
  const send = (request: HttpClientRequest.HttpClientRequest) =>
    execute(request).pipe(
      Effect.mapError((error) => unreached(url, error)),
      Effect.provideService(FetchHttpClient.RequestInit, { ...init, redirect: "manual" }),
      Effect.provideService(HttpClient.TracerPropagationEnabled, false)
    )
  const withCredentials = Effect.fnUntraced(function* (request: HttpClientRequest.HttpClientRequest) {
    if (key !== undefined) return yield* send(HttpClientRequest.basicAuth(request, key.name, key.secret))
    if (login === undefined) return yield* send(request)
    const response = yield* send(HttpClientRequest.bearerToken(request, login.token))
    if (response.status !== 401 || login.refresh === undefined) return response
    // The clock of this machine may have changed, or the provider its keys. A refused request has had no effect.
    return yield* send(HttpClientRequest.bearerToken(request, yield* login.refresh))
  })
  return HttpClient.make((request) =>
    withCredentials(request).pipe(
      Effect.flatMap((response) => checked(url, response)),
      Effect.mapError((cause) =>
        new HttpClientError.HttpClientError({ reason: new HttpClientError.TransportError({ request, cause }) })
      )
    )
  )
}, Effect.provide(FetchHttpClient.layer))

const reasons: ReadonlyMap<string, string> = new Map([
  ["ECONNREFUSED", "nothing listens there"],
  ["ENOTFOUND", "there is no such host"],
  ["ECONNRESET", "the connection was closed. Perhaps the other side expects http instead of https, or the reverse"],
  ["ERR_TLS_CERT_ALTNAME_INVALID", "its certificate is for another name"],
  ["CERT_HAS_EXPIRED", "its certificate has expired"],
  ...[
    "DEPTH_ZERO_SELF_SIGNED_CERT",
    "SELF_SIGNED_CERT_IN_CHAIN",
    "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
    "UNABLE_TO_GET_ISSUER_CERT",
    "UNABLE_TO_GET_ISSUER_CERT_LOCALLY"
  ].map((code) => [code, "its certificate is not trusted. Name its CA with --cacert FILE"] as const)
])

/** Bun gives a code. Deno only gives a text, which is in the cause of its error. */
const unreached = (url: string, { reason }: HttpClientError.HttpClientError): RemoteFailed => {
  const cause = reason._tag === "TransportError" ? reason.cause : undefined
  const code = cause instanceof Error && "code" in cause ? String(cause.code) : undefined
  const inner = cause instanceof Error && cause.cause instanceof Error ? cause.cause : cause
  const text = inner instanceof Error ? inner.message : reason._tag
  return new RemoteFailed({
    message: `cannot reach ${url}: ${reasons.get(code ?? "") ?? plain(code ?? text)}`,
    exitCode: ExitCode.Unavailable
  })
}

/**
 * Passes on the responses that the API client understands. It names missing and left-out nodes on stderr.
 */
export const checked = Effect.fnUntraced(function* (url: string, response: HttpClientResponse.HttpClientResponse) {
  const { headers, request, status } = response
  const isJson = /^application\/json\b/i.test(headers["content-type"] ?? "")
  if ((status >= 200 && status < 300) || (isJson && [404, 409, 424].includes(status))) {
    // A command that asks for the gaps of an export reports the missing nodes with them.
    for (const { node, reason } of "emqttd-gaps" in request.headers ? [] : listIn<Missing>(headers[missingHeader])) {
      yield* Console.error(`emqttd: ${plain(node)} has not responded: ${plain(reason)}`)
    }
    const leftOut = listIn<string>(headers[leftOutHeader]).map(plain).join(", ")
    if (leftOut !== "") yield* Console.error(`emqttd: this command covers one node, and leaves out ${leftOut}`)
    return response
  }
  const body = isJson ? yield* Effect.orElseSucceed(response.json, () => undefined) : undefined
  const message = Predicate.hasProperty(body, "message") ? plain(String(body.message)) : ""
  return yield* new RemoteFailed({
    message: message === "" ? `${url} responded with the status ${status}` : message,
    tag: Predicate.hasProperty(body, "_tag") ? plain(String(body._tag)) : undefined,
    exitCode: status >= 500 ? ExitCode.Unavailable : ExitCode.Refused
  })
})

const listIn = <A>(header: string | undefined): ReadonlyArray<A> => tryOr(() => JSON.parse(header ?? "[]"), [])
