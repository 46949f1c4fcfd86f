// Checks and words what a login and a test login have in common. Pure.
import { Predicate } from "effect"
import { formatDuration } from "../../base/std/Quantity.ts"
import { refreshTokenRemedy } from "./refreshTokenRemedy.ts"
import { rechecksUntilLapse } from "./PersonLogins.ts"
import { noGrant, severalTenants } from "./personOf.ts"
import type { SsoSettings } from "./settings/sso.ts"
import type { ProviderResponse } from "./SsoClient.ts"

/** The page names its own address, so any proxy and any prefix work. The provider accepts only those that it knows. */
export const isRedirectUri = (value: unknown): value is string =>
  Predicate.isString(value) && /^https?:\/\/[^?#@]{1,1000}\/sso\/callback$/.test(value) && URL.canParse(value)

export const withoutRefreshToken = ({ recheckMillis, scopes }: SsoSettings) => ({
  effect: `each login ends after ${formatDuration(rechecksUntilLapse * recheckMillis)}`,
  remedy: refreshTokenRemedy(scopes)
})

const shownGroups = 5

export const noRoleReason = (
  { claims: { id_token = {} }, person: { groups, isAmbiguous, lacksGrant, name } }: ProviderResponse
): string => {
  const start = `${name} has no role on this broker`
  if (lacksGrant) return `${start}: ${noGrant}`
  if (isAmbiguous) return `${start}: ${severalTenants}`
  // Microsoft Entra sends these in place of more than 200 groups.
  if (Predicate.hasProperty(id_token["_claim_names"], "groups") || id_token["hasgroups"] === true) {
    return `${start}. The provider has left out the groups, because there are too many. Ask an administrator to map ` +
      "app roles, or to send only the groups that are assigned to the application"
  }
  if (groups.length === 0) return `${start}. The provider has named no group or role. Ask an administrator for one`
  const shown = groups.slice(0, shownGroups).map((one) => JSON.stringify(one.slice(0, 40))).join(", ")
  const more = groups.length > shownGroups ? ` and ${groups.length - shownGroups} more` : ""
  return `${start}. No mapping names ${shown}${more}. Ask an administrator for access`
}
