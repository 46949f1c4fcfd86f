// Carries out `emqttd ctl login` and `emqttd ctl logout`. A login is stored only if the node accepts its token.
import { Effect, Schema } from "effect"
import { HttpClientError } from "effect/http"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { ExitCode, exitWith, failIfInterrupted } from "../../../base/terminal/Exit.ts"
import { printNotice } from "../../../base/terminal/printNotice.ts"
import { plain } from "../../../base/terminal/render.ts"
import { isUnencrypted } from "../../../config/settingCodecs.ts"
import { inTime } from "../../../manage/ctl/askWorkers.ts"
import { exitFor, RemoteFailed } from "../../../manage/ctl/RemoteFailed.ts"
import { overHttp, type RemoteNode, textOf } from "../../../manage/ctl/remoteNode.ts"
import { nodeClient, wrongUsage } from "../../../manage/ctl/subcommand.ts"
import { timeLimits } from "../../../manage/timeLimits.ts"
import { refreshTokenRemedy } from "../refreshTokenRemedy.ts"
import { logInAtProvider, revokeAtProvider } from "./deviceFlow.ts"
import { hasLogin, readLogin, removeLogin, type StoredLogin, withLock, writeLogin } from "./StoredLogin.ts"

const Provider = Schema.Struct({
  issuer: Schema.String.check(Schema.isPattern(/^https?:\/\//)),
  client_id: Schema.String,
  audience: Schema.String,
  scopes: Schema.Array(Schema.String)
})

const Person = Schema.Struct({ name: Schema.String, role: Schema.String })

const remote = Effect.flatMap(
  nodeClient,
  ({ remote }) =>
    remote === undefined
      ? wrongUsage("a login belongs to one URL, so the command needs --url. On the node's machine, ctl needs no login")
      : Effect.succeed(remote)
)

const orExit = <A, R>(work: Effect.Effect<A, RemoteFailed, R>) => Effect.catch(work, exitFor)

/** Returns undefined if the node has no such path. */
const get = <A>(node: RemoteNode, path: string, schema: Schema.Decoder<A>, login?: StoredLogin) => {
  const { url } = node
  const asked = Effect.gen(function* () {
    const client = yield* overHttp({ ...node, key: undefined }, login && { token: login.access_token })
    const response = yield* client.get(url + path)
    if (response.status === 404) return undefined
    return yield* Schema.decodeUnknownEffect(schema)(readRoundedJson(yield* response.text))
  })
  return orExit(Effect.mapError(inTime({ socket: url, worker: 1 }, timeLimits("GET"), asked), (error) => {
    const cause = error instanceof HttpClientError.HttpClientError ? error.reason.cause : undefined
    const message = `the node on ${url} did not respond as expected`
    return cause instanceof RemoteFailed ? cause : new RemoteFailed({ message, exitCode: ExitCode.Unavailable })
  }))
}

export const logIn = Effect.fnUntraced(function* (providerCacert: string | undefined) {
  const node = yield* remote
  const { url } = node
  const ca = providerCacert === undefined ? undefined : yield* textOf(providerCacert, "--provider-cacert")
  const provider = yield* get(node, "/ctl/login", Provider)
  if (provider === undefined) {
    const message = `emqttd: ${url} offers no login. It needs the settings sso.issuer and sso.ctl_client_id`
    return yield* exitWith(ExitCode.Refused, [message], "NotFound")
  }
  for (const address of [url, provider.issuer].filter(isUnencrypted)) {
    printNotice(`warning: ${plain(address)} has no TLS, so others on the network can read your tokens`, "warning")
  }
  // Nobody should confirm a login that cannot be stored.
  yield* orExit(withLock(url, Effect.void))
  const show = (link: string, code: string) =>
    printNotice(`To log in to ${url}, open this link in a browser:\n\n  ${link}\n\nThe code is ${code}. Waiting…`)
  const login = yield* orExit(logInAtProvider({ ...provider, url, ca }, show))
  const person = yield* get(node, "/dashboard/login", Person, login)
  if (person === undefined) return yield* exitWith(ExitCode.Refused, [`emqttd: ${url} has not confirmed the login`])
  yield* orExit(withLock(url, writeLogin(login)))
  if (login.refresh_token === undefined) {
    const remedy = refreshTokenRemedy(provider.scopes)
    printNotice(
      `warning: the provider gave no refresh token, so this login ends soon. To keep it, ${remedy}`
    )
  }
  if (node.key !== undefined) printNotice("warning: an API key is set too, and commands prefer it to this login")
  return { url, name: person.name.replace(/^person /, ""), role: person.role }
}, failIfInterrupted)

/** The file goes first, so the tokens are gone from this machine even if the provider is down. */
export const logOut = Effect.gen(function* () {
  const { url } = yield* remote
  if (!hasLogin(url)) return { url, deleted: false, revoked: false }
  const take = Effect.tap(Effect.orElseSucceed(readLogin(url), () => undefined), removeLogin(url))
  const login = yield* orExit(withLock(url, take))
  const revoked = login?.refresh_token !== undefined && (yield* revokeAtProvider(login, login.refresh_token).pipe(
    Effect.tapError(({ message }) =>
      Effect.sync(() => printNotice(`warning: a copy of the deleted tokens would still work, because ${message}`))
    ),
    Effect.isSuccess
  ))
  return { url, deleted: true, revoked }
})
