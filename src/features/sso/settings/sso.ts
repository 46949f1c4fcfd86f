// `[sso]`: people log in through an OpenID Connect provider. features/sso/ has the flows of the browser.
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { operator } from "../../../config/grants.ts"
import {
  addressText,
  duration,
  isAddressOf,
  pemFile,
  secret,
  text,
  textList,
  trueOrFalse,
  wordList
} from "../../../config/settingCodecs.ts"
import { section, setting } from "../../../config/table.ts"
import { isTenantName } from "../../../config/tenantNames.ts"

const issuer = addressText(
  `the https:// URL of an issuer without "/.well-known/", or ""`,
  (value) => value === "" || (isAddressOf(["https", "http"], value) && !/[?#]|\/\.well-known\//.test(value))
)
const isWord = (value: string): boolean => /^[!-~]{1,255}$/.test(value)
const word = (expected: string) => text(`${expected} without blanks, or ""`, (value) => value === "" || isWord(value))
const groups = textList("groups or roles")

/** Takes "TENANT=GROUP". No name of a tenant has "=". */
export const tenantMapping = (text: string): { readonly tenant: string; readonly group: string } => {
  const at = text.indexOf("=")
  return { tenant: text.slice(0, Math.max(0, at)), group: text.slice(at + 1) }
}

const tenantGroups = textList(`texts such as "acme=acme-staff": a tenant, "=" and a group or role`, (text) => {
  const { group, tenant } = tenantMapping(text)
  return isTenantName(tenant) && group !== ""
})

const operatorGroups = textList(`texts such as "${operator}=staff"`, (text) => {
  const { group, tenant } = tenantMapping(text)
  return tenant === operator && group !== ""
})

export const sso = section({
  isLive: true,
  explanation: `
    Single sign-on: people log in to the dashboard and the API through an OpenID Connect provider.`,
  fields: {
    issuer: setting("issuer", "Issuer", issuer, "")`
      The URL of the provider, exactly as its tokens name it. "" = no single sign-on. The limits of [outbound] apply
      to the endpoints that it names at other origins.`,
    clientId: setting("client_id", "Client ID", word("a client ID"), "")`
      The ID of the dashboard's client at the provider.`,
    clientSecret: setting("client_secret", "Client secret", secret, "")`
      The secret of that client. It can be file://PATH. "" = a public client.`,
    ca: setting("ca", "CA of the provider", pemFile, "")`
      A PEM file with the CAs of the provider. "" = those of the system.`,
    administrators: setting("administrators", "Administrators", groups, [])`
      The groups or roles whose members are administrators. Somebody who is in no list cannot log in.`,
    viewers: setting("viewers", "Viewers", groups, [])`
      The groups or roles whose members are viewers. Once there has been a tenant, each also needs an entry in
      allowed_tenants.`,
    allowedTenants: setting("allowed_tenants", "Viewers of all tenants", operatorGroups, [])`
      The groups or roles of sso.viewers whose members may see all tenants. Write each as "(operator)=GROUP". Never name
      one that customers have.`,
    tenantAdministrators: setting("tenant_administrators", "Administrators of tenants", tenantGroups, [])`
      The groups or roles whose members manage one tenant. Write each as "TENANT=GROUP". sso.administrators and
      sso.allowed_tenants take precedence. Somebody who is in the groups of several tenants cannot log in.`,
    tenantViewers: setting("tenant_viewers", "Viewers of tenants", tenantGroups, [])`
      The groups or roles whose members are viewers of one tenant. Write each as "TENANT=GROUP".`,
    claimRoles: setting("claim_roles", "Claims with groups or roles", textList("claims"), [
      "groups",
      "roles",
      "realm_access.roles"
    ])`
      The claims that list the groups or roles of a person. Each is a name or a dotted path. The broker looks in the ID
      token and in the access token.`,
    claimName: setting("claim_name", "Claim with the name", text("the name of a claim"), "")`
      The claim that names a person in the audit log. "" = the first of "preferred_username", "email" and "sub".`,
    scopes: setting("scopes", "Scopes", wordList("scopes", isWord), ["profile", "email"])`
      The scopes that a login asks for besides openid. Some providers give a refresh token only for "offline_access".`,
    recheckMillis: setting("recheck", "Recheck interval", duration("1s", "8h"), "5m")`
      Time after which the broker asks the provider about a person again, {range}. A login stops working if the
      provider has not confirmed it for three times as long.`,
    localLogins: setting("local_logins", "Allow local logins", trueOrFalse, true)`
      Whether browsers may also log in with a local account or an API key. The link of \`emqttd ctl dashboard\` always
      works.`,
    audience: setting("audience", "Audience of the API", word("an audience"), "")`
      The audience that an access token needs for the API. "" = the API accepts no tokens of the provider.`,
    ctlClientId: setting("ctl_client_id", "Client ID of ctl", word("a client ID"), "")`
      The ID of a public client with the device flow, for the command line. \`emqttd ctl login\` uses it, and the API
      accepts its tokens. "" = none.`,
    apiClients: setting("api_clients", "Further clients of the API", wordList("client IDs", isWord), [])`
      The IDs of further clients whose access tokens the API accepts.`
  }
})

export type SsoSettings = typeof sso.defaults & Dialling

export const hasDashboardClient = ({ clientId, issuer }: SsoSettings): boolean => issuer !== "" && clientId !== ""
