// Checks that the settings of `[sso]` fit each other. Pure.
import { isUnencrypted } from "../../../config/settingCodecs.ts"
import type { CrossError } from "../../../config/SettingsDeclaration.ts"
import type { SsoSettings } from "./sso.ts"

export const ssoWarnings = (settings: SsoSettings): ReadonlyArray<string> => {
  const { administrators, issuer, tenantAdministrators, tenantViewers, viewers } = settings
  if (issuer === "") return []
  return [
    ...isUnencrypted(issuer)
      ? ["sso.issuer has no TLS, so anybody on the way to the provider can log in. Use https://"]
      : [],
    ...[administrators, viewers, tenantAdministrators, tenantViewers].flat().length === 0
      ? ["sso.administrators and sso.viewers are empty, so nobody can log in by single sign-on"]
      : []
  ]
}

export const ssoErrors = (settings: SsoSettings): ReadonlyArray<CrossError> => {
  const { apiClients, audience, clientId, ctlClientId, issuer } = settings
  if (issuer === "") return []
  const missing = (key: string, message: string) => [{ paths: [["sso", key], ["sso", "issuer"]], message }]
  const hasApiClients = ctlClientId !== "" || apiClients.length > 0
  if (hasApiClients) return audience === "" ? missing("audience", "missing: the API's clients need sso.audience") : []
  return clientId === "" ? missing("client_id", "missing: single sign-on needs sso.client_id") : []
}
