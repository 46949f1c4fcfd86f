// Ends the logins that the provider names in a logout token (OpenID Connect Back-Channel Logout 1.0).
// The request has no credentials, so only the token's signature counts.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Exit, Predicate, Result, Scope } from "effect"
import { personIsTold } from "../../access/alerts.ts"
import { kindOf, readToken } from "../../access/tokens/Token.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { settle } from "../../manage/web/dashboard/settle.ts"
import type { SiteRequest, SiteServices } from "../../manage/web/SiteRequest.ts"
import { makeSsoVerifier } from "./makeSsoVerifier.ts"
import { hasDashboardClient } from "./settings/sso.ts"
import { reportFailure } from "./ssoClientOf.ts"
import { SsoFailed } from "./SsoFailed.ts"
import { SsoService } from "./SsoService.ts"

const maxBodyBytes = 16_384

const open = ({ counters, log }: Parts<"counters" | "log">, settings: Settings) => {
  const scope = Scope.makeUnsafe()
  const making = makeSsoVerifier(settings, "logout", { counters, log })
    .pipe(Scope.provide(scope), Effect.provide(NodeFileSystem.layer))
  return { settings, scope, verifier: Effect.runPromise(Effect.result(making)) }
}

/** Logouts are rare, so the keys are downloaded only when a token needs them. */
const keepVerifier = (node: Parts<"counters" | "currentSettings" | "log">) => {
  let kept: ReturnType<typeof open> | undefined
  return () => {
    if (kept?.settings !== node.currentSettings) {
      if (kept !== undefined) Effect.runFork(Scope.close(kept.scope, Exit.void))
      kept = open(node, node.currentSettings)
    }
    return kept.verifier
  }
}

const headers = { "cache-control": "no-store" }

export const backChannelLogout = (site: SiteServices) => {
  const currentVerifier = keepVerifier(site.node)
  return (asked: SiteRequest) => respond(site, currentVerifier, asked)
}

const respond = async (
  site: SiteServices,
  currentVerifier: ReturnType<typeof keepVerifier>,
  { remote, request }: SiteRequest
) => {
  const { counters, log, node, settings } = site
  /** `isOurs` if the provider has really sent it, or the broker cannot check that. */
  const refuse = (reason: string, isOurs = false): Response => {
    counters.sso_logouts_refused_total++
    if (isOurs) reportFailure(node, new SsoFailed("broken", `a back-channel logout is refused: ${reason}`))
    else log.warning("back-channel logout refused", { reason, peer: remote.address }, personIsTold)
    return Response.json({ error: "invalid_request" }, { status: 400, headers })
  }
  if (!hasDashboardClient(settings().sso)) return refuse("single sign-on is not set up")
  const body = Buffer.from(await request.arrayBuffer())
  const text = body.length > maxBodyBytes ? "" : new URLSearchParams(body.toString()).get("logout_token") ?? ""
  const token = readToken(text)
  if (token?._tag !== "Token" || kindOf(token) !== "logout") return refuse("the request has no logout token")
  const verifier = await currentVerifier()
  if (Result.isFailure(verifier)) return refuse(verifier.failure, true)
  const verified = await Effect.runPromise(Effect.result(verifier.success.verify(text)))
  if (Result.isFailure(verified)) {
    const { failure } = verified
    return failure._tag === "TokenRefusal"
      ? refuse(failure.reason, failure.signature === "genuine")
      : refuse(failure.message, true)
  }
  const { claims } = verified.success
  const [sid, sub] = [claims["sid"], claims["sub"]].map((one) =>
    Predicate.isString(one) && one !== "" ? one : undefined
  )
  if ("nonce" in claims || (sid ?? sub) === undefined) return refuse("it has a nonce, or neither sid nor sub", true)
  const { people } = await Effect.runPromise(node.extensions.load(SsoService))
  const names = people.endAll({ sid, sub })
  for (const person of new Set(names)) {
    log.info("login by single sign-on ended", { person, reason: "back-channel logout" })
  }
  if (names.length > 0) await settle(node)
  return new Response(null, { status: 200, headers })
}
