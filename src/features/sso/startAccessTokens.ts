// Keeps the check of the provider's access tokens in step with the settings. Its code is loaded only if the API accepts
// such tokens. Invariant: after a change, no token is checked by the former settings.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Exit, Scope } from "effect"
import type { CheckAccessToken } from "../../access/accounts/LoginProvider.ts"
import { enabledHttpListeners } from "../../config/httpListeners.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { setupProblem } from "../../metrics/generalAlerts.ts"

const isWanted = (settings: Settings): boolean =>
  settings.sso.issuer !== "" && settings.sso.audience !== "" && enabledHttpListeners(settings).length > 0

/** Returns a function that gives the check in force, or undefined if the API accepts no such tokens. */
export const startAccessTokens = Effect.fnUntraced(
  function* (node: Parts<"builtIn" | "counters" | "currentSettings" | "live" | "log">) {
    const { builtIn: { tenants, tokenKeys }, counters, live, log } = node
    // The first worker responds over HTTP for all.
    const hasHttp = node.currentSettings.node.worker <= 1
    const outer = yield* Effect.scope
    let check: CheckAccessToken | undefined
    let scope: Scope.Closeable | undefined
    const broken = (reason: string): CheckAccessToken => {
      log.error("the API cannot check access tokens", { reason }, setupProblem)
      return () => Promise.resolve({ _tag: "Unavailable", reason })
    }
    const make = Effect.fnUntraced(function* (settings: Settings) {
      const { makeAccessTokens } = yield* Effect.promise(() => import("./makeAccessTokens.ts"))
      scope = yield* Scope.fork(outer)
      return yield* makeAccessTokens(settings, { counters, log, tokenKeys }, () => tenants.wereUsed).pipe(
        Scope.provide(scope),
        Effect.provide(NodeFileSystem.layer),
        Effect.catch((reason) => Effect.sync(() => broken(reason)))
      )
    })
    const apply = Effect.fnUntraced(function* (settings: Settings) {
      const former = scope
      check = hasHttp && isWanted(settings) ? yield* make(settings) : undefined
      if (former !== undefined) yield* Scope.close(former, Exit.void)
    })
    live.beforeChange(({ next }) => apply(next))
    yield* apply(live.current)
    return () => check
  }
)
