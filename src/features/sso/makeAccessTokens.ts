// Checks the access tokens of the provider of `[sso]`, which programs send to the API as `Authorization: Bearer`.
// The broker keeps no state about a token, so it works on every node, and an open stream checks it again.
import { Effect, Predicate } from "effect"
import type { TokenCheck } from "../../access/accounts/LoginProvider.ts"
import type { Claims } from "../../access/tokens/claims.ts"
import { type KeysHost, roughly } from "../../access/tokens/RemoteKeys.ts"
import { bindingError, quoted } from "../../access/tokens/Token.ts"
import { mismatch, type TokenVerifier } from "../../access/tokens/TokenVerifier.ts"
import type { Settings } from "../../config/Settings.ts"
import { makeSsoVerifier } from "./makeSsoVerifier.ts"
import { grantedRole, noGrant, personOf, personPrincipalName, severalTenants } from "./personOf.ts"
import type { SsoSettings } from "./settings/sso.ts"

/** The keys stay fresh until the scope ends. Fails with a line for the operator. */
export const makeAccessTokens = Effect.fnUntraced(
  function* (settings: Settings, host: KeysHost, hasTenants: () => boolean) {
    const verifier = yield* makeSsoVerifier(settings, "access", host)
    yield* Effect.forkScoped(verifier.keepFresh)
    return (token: string) => Effect.runPromise(check(verifier, settings.sso, token, hasTenants))
  }
)

const check = (
  verifier: TokenVerifier,
  sso: SsoSettings,
  token: string,
  hasTenants: () => boolean
): Effect.Effect<TokenCheck> =>
  Effect.match(verifier.verify(token), {
    onFailure: (failure) =>
      failure._tag === "TokenRefusal"
        ? { _tag: "Invalid", reason: failure.reason }
        : { _tag: "Unavailable", reason: failure.message },
    onSuccess: ({ claims }) => {
      const reason = claimsError(claims, sso, verifier.options.systemTime())
      return reason === undefined ? personIn(claims, sso, hasTenants()) : { _tag: "Invalid", reason }
    }
  })

/** In the order: OpenID Connect, RFC 9068, Microsoft Entra's version 1, and Okta. */
const clientClaims = ["azp", "client_id", "appid", "cid"]

const claimsError = (claims: Claims, { apiClients, ctlClientId }: SsoSettings, now: number): string | undefined => {
  // The end of a token has no leeway.
  const overdueMillis = now - Number(claims["exp"]) * 1_000
  if (overdueMillis >= 0) return `expired ${roughly(overdueMillis)} ago`
  const allowed = [ctlClientId, ...apiClients].filter((one) => one !== "")
  const claim = clientClaims.find((name) => claims[name] !== undefined) ?? "azp"
  const client = claims[claim]
  if (!allowed.some((one) => one === client)) {
    return `${mismatch(claim, allowed, client)}. sso.api_clients lists the clients of the API`
  }
  // The audience of an ID token is its client. Some providers mark it in no other way.
  const isMarked = claims["typ"] === "Bearer" || "scope" in claims || "scp" in claims
  if (!isMarked && [claims["aud"]].flat().includes(client)) {
    return "it looks like an ID token, because it is meant for its own client and has no scope"
  }
  return bindingError(claims, undefined)
}

const personIn = (claims: Claims, sso: SsoSettings, hasTenants: boolean): TokenCheck => {
  const person = personOf(sso, claims)
  const { groups, isAmbiguous, lacksGrant, name, tenant } = person
  const role = grantedRole(person, hasTenants)
  if (name === "") return { _tag: "Invalid", reason: "it names nobody (claim sub)" }
  if (role !== undefined) return { _tag: "Person", name: personPrincipalName(name), role, ...tenant && { tenant } }
  if (lacksGrant) return { _tag: "NoRole", reason: `${quoted(name)} has no role: ${noGrant}` }
  if (isAmbiguous) return { _tag: "NoRole", reason: `${quoted(name)} has no role: ${severalTenants}` }
  // Microsoft Entra does this above 200 groups.
  const advice = Predicate.hasProperty(claims["_claim_names"], "groups")
    ? "The provider has left out the groups, because they are too many. Use roles of the application"
    : "sso.administrators and sso.viewers give the roles"
  const found = `the claims ${quoted(sso.claimRoles)} have ${quoted(groups)}`
  return { _tag: "NoRole", reason: `${quoted(name)} has no role: ${found}. ${advice}` }
}
