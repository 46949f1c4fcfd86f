// Gives the requests of `emqttd ctl --url` the access token of their login, and refreshes it.
import { Clock, Effect } from "effect"
import { ExitCode } from "../../../base/terminal/Exit.ts"
import { RemoteFailed } from "../../../manage/ctl/RemoteFailed.ts"
import type { FindLogin } from "../../../manage/ctl/remoteNode.ts"
import { hasLogin, readLogin, type StoredLogin, withLock, writeLogin } from "./StoredLogin.ts"

/** Returns undefined if there is no login for this URL. */
const currentLogin = Effect.fnUntraced(function* (url: string) {
  const login = hasLogin(url) ? yield* readLogin(url) : undefined
  const now = yield* Clock.currentTimeMillis
  if (login?.refresh_token === undefined || now < (login.refresh_at ?? Infinity)) return login
  return yield* refreshLogin(login)
})

export const findLogin: FindLogin = (url) =>
  Effect.map(currentLogin(url), (login) =>
    login && {
      token: login.access_token,
      refresh: login.refresh_token === undefined
        ? undefined
        : Effect.map(Effect.suspend(() => refreshLogin(login)), ({ access_token }) => access_token)
    })

const ended = (url: string, reason: string) =>
  new RemoteFailed({
    message: `the login has ended: ${reason}. Run: emqttd ctl login --url ${url}`,
    exitCode: ExitCode.Refused,
    tag: "Unauthorized"
  })

/** Another command may have refreshed the login meanwhile. Then this one takes its tokens. */
const refreshLogin = (stale: StoredLogin): Effect.Effect<StoredLogin, RemoteFailed> =>
  withLock(
    stale.url,
    Effect.gen(function* () {
      const { url } = stale
      const login = yield* readLogin(url)
      if (login === undefined) return yield* ended(url, "another command has logged out")
      if (login.access_token !== stale.access_token || login.refresh_token === undefined) return login
      const { refreshAtProvider } = yield* Effect.promise(() => import("./deviceFlow.ts"))
      // The former refresh token may be worthless now, so a signal must not come between the response and the file.
      return yield* refreshAtProvider(login, login.refresh_token).pipe(
        Effect.mapError((error) => error.exitCode === ExitCode.Refused ? ended(url, error.message) : error),
        Effect.tap(writeLogin),
        Effect.uninterruptible
      )
    })
  )
