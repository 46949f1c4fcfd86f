// The test login of single sign-on. The first request returns the provider's URL. The second one brings the provider's
// response, and returns the claims. Nobody is logged in by it, and no token leaves the broker.
import { Effect } from "effect"
import { makeSecret } from "../../access/keys/ApiKey.ts"
import { dialLimitsOf } from "../../config/guard/dialLimitsOf.ts"
import type { Settings } from "../../config/Settings.ts"
import { Invalid } from "../../manage/errors.ts"
import type { DryRunStep } from "../../manage/trials/api.ts"
import type { SsoDraft, SsoDryRun } from "./api.ts"
import { grantedRole } from "./personOf.ts"
import { hasDashboardClient, type SsoSettings } from "./settings/sso.ts"
import type { ProviderResponse, SsoClient } from "./SsoClient.ts"
import { SsoFailed } from "./SsoFailed.ts"
import { isRedirectUri, noRoleReason, withoutRefreshToken } from "./ssoTexts.ts"

const passed = (step: string, text: string): DryRunStep => ({ step, ok: true, text })
const failed = (step: string, text: string): DryRunStep => ({ step, ok: false, text })
const resultOf = (...steps: ReadonlyArray<DryRunStep>): SsoDryRun => ({ ok: steps.every(({ ok }) => ok), steps })

export const trySso = Effect.fnUntraced(function* (settings: Settings, draft: SsoDraft, hasTenants: boolean) {
  const { redirect_uri: redirectUri, response, verifier = makeSecret() } = draft
  const { sso } = settings
  if (!isRedirectUri(redirectUri)) {
    return yield* new Invalid({ message: "redirect_uri: expected a URL that ends in /sso/callback" })
  }
  if (!hasDashboardClient(sso)) return resultOf(failed("settings", "a test needs sso.issuer and sso.client_id"))
  if (!/^[\w-]{43}$/.test(verifier)) return yield* new Invalid({ message: "verifier: expected that of the first step" })
  const dialLimits = dialLimitsOf(settings)
  return yield* Effect.promise(async (): Promise<SsoDryRun> => {
    const { discoverProvider } = await import("./SsoClient.ts")
    const client = await discoverProvider({ ...sso, dialLimits }, dialLimits)
    if (client instanceof SsoFailed) return resultOf(failed("discovery", client.message))
    const found = passed("discovery", `found ${sso.issuer}`)
    const attempt = { redirectUri, verifier, isTest: true }
    if (response === undefined) return { ...resultOf(found), login: { url: await client.loginUrl(attempt), verifier } }
    const result = await client.redeem(attempt, response)
    if (result instanceof SsoFailed) return resultOf(found, failed("login", result.message))
    const { name, tenant } = result.person
    const role = grantedRole(result.person, hasTenants)
    const steps = [
      found,
      passed("login", `the person is ${name}`),
      role === undefined
        ? failed("role", noRoleReason(result))
        : passed("role", tenant === undefined ? role : `${role} of the tenant ${tenant}`),
      await tryRecheck(client, result, sso)
    ]
    return { ...resultOf(...steps), claims: result.claims }
  })
})

const tryRecheck = async (client: SsoClient, first: ProviderResponse, sso: SsoSettings): Promise<DryRunStep> => {
  const { person, tokens } = first
  if (tokens.refreshToken === undefined) {
    const { effect, remedy } = withoutRefreshToken(sso)
    return {
      ...failed("recheck", `the provider gives no refresh token, so ${effect}`),
      advice: `To keep logins, ${remedy}.`
    }
  }
  const again = await client.refresh(tokens, tokens.refreshToken)
  if (again instanceof SsoFailed) return failed("recheck", again.message)
  return again.person.role === person.role && again.person.tenant === person.tenant
    ? passed("recheck", "the provider confirms the person at a refresh")
    : failed("recheck", "a refresh gives other groups or roles than the login")
}
