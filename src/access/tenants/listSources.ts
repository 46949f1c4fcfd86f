// Lists the sources of logins in the settings, with the tenants that each reaches and the reason. Pure.
// `emqttd check`, the log, the alert and the API all show this list.
import { authenticatorsOf } from "../../config/anonymousAccess.ts"
import { anyTenant, type Grant, grantLine, grantTo, mayName, operator } from "../../config/grants.ts"
import { enabledHttpListeners, httpTable } from "../../config/httpListeners.ts"
import { authenticatorDeclarations } from "../../config/sections/authentication.ts"
import { hasCommonIssuer } from "../../config/sections/authenticators/jwt.ts"
import type { AuthenticatorType, ListenerSettings, Settings } from "../../config/Settings.ts"
import type { Fields } from "../../config/table.ts"
import { isTenantName } from "../../config/tenantNames.ts"
import { type ClientCas, namesOfCa } from "./ClientCas.ts"
import { pluginsGrant, type SourceGrant, trustsCertificates } from "./sourceGrants.ts"

export interface ListedSource {
  readonly who: string
  /** Names of tenants, "*" or "(operator)". Empty if it reaches no tenant. */
  readonly reaches: Grant
  readonly why: string
  /** Set if the operator has not declared what the source may name. `why` then says what it cannot do. */
  readonly missing_line?: string
}

/** The features, as far as they add sources. */
export type FurtherSources = ReadonlyArray<
  { readonly login?: { readonly sources: (settings: Settings) => ReadonlyArray<ListedSource> } }
>

export const missingGrantText = ({ missing_line, who, why }: ListedSource): string =>
  `${who}: ${why}. To grant the access, set ${missing_line}`

export const declaredSource = (who: string, { grant, key }: SourceGrant): ListedSource => ({
  who,
  reaches: grant.filter((name) => name === anyTenant || name === operator || isTenantName(name)),
  why: grantLine(key, grant)
})

const keptOut = `its logins have no tenant, and cannot use the topics of tenants. The entry "(none)" confirms that`

/** The pair is the setting by which the source names tenants, and its value. */
const ofTable = (table: string, grant: Grant, [setting, value]: readonly [string, string]): ListedSource => {
  const key = `${table}.allowed_tenants`
  if (grant.length > 0) return declaredSource(table, { key, grant })
  return value === ""
    ? { who: table, reaches: [], why: keptOut, missing_line: grantLine(key, [operator]) }
    : { who: table, reaches: [setting === "tenant" ? value : anyTenant], why: `${table}.${setting} is set` }
}

const ofIssuers = ({ auth_jwt, jwt_issuers }: Settings) =>
  [
    ...hasCommonIssuer(auth_jwt) ? [["auth_jwt", auth_jwt] as const] : [],
    ...jwt_issuers.map((one) => [`jwt_issuers.${one.name}`, one] as const)
  ].map(([table, { allowedTenants, claimTenant, tenant }]) =>
    ofTable(table, allowedTenants, tenant === "" ? ["claim_tenant", claimTenant] : ["tenant", tenant])
  )

/** True if certificates or plugins give each client of the listener a tenant. */
const placesAll = ({ tenants }: Settings, { certificateTenant, name }: ListenerSettings): boolean =>
  certificateTenant !== "none" || tenants.fromPlugins.includes(name)

const shownCas = 5

function* ofCas(settings: Settings, listener: ListenerSettings, cas: ClientCas): Iterable<ListedSource> {
  const { allowedTenants: entries, certificateTenant, name } = listener
  const [table, namesTenants] = [`listeners.${name}`, certificateTenant !== "none"]
  const logsIn = authenticatorsOf(settings, listener).some(trustsCertificates)
  if (!namesTenants && (!logsIn || placesAll(settings, listener))) return
  const [key, listed, roots] = [`${table}.allowed_tenants`, cas.listedBy(name) ?? [], cas.foreignRoots(listener)]
  if (!namesTenants && listed.some((ca) => cas.isOwn(ca))) {
    yield { who: `own certificates without a tenant on ${table}`, reaches: [operator], why: "you have issued them" }
  }
  const foreign = listed.filter((ca) => !cas.isOwn(ca)).map((ca) => ({ ca, names: namesOfCa(ca) }))
  const ungranted: Array<string> = []
  for (const { ca, names } of foreign) {
    const label = names.findLast((one) => foreign.every((other) => other.ca === ca || !other.names.includes(one))) ??
      ca.fingerprint256
    const grant = grantTo(entries, names)
    const isDelegated = foreign.some((one) => one.ca.issuer === ca.subject && grantTo(entries, one.names).length > 0)
    if (grant.length > 0) yield { ...declaredSource(`CA ${label}`, { key, grant }), why: key }
    else if (roots.includes(ca) && !isDelegated) ungranted.push(label)
  }
  if (ungranted.length === 0) return
  const who = `${table}.ca`
  if (namesTenants && entries.length === 0 && !cas.areSeveral(settings)) {
    return yield { who, reaches: [anyTenant], why: `${table}.certificate_tenant is set, and only one CA names tenants` }
  }
  const added = ungranted.slice(0, shownCas).map((label) => `${namesTenants ? "TENANT" : operator}=${label}`)
  const why = namesTenants
    ? `certificate_tenant refuses the clients of a CA until it has its tenants. "*" as TENANT allows any`
    : keptOut
  yield { who, reaches: [], why, missing_line: grantLine(key, [...entries, ...added]) }
}

function* ofProxies(settings: Settings): Iterable<ListedSource> {
  for (const listener of enabledHttpListeners(settings).filter(({ loginHeader }) => loginHeader !== "")) {
    const { loginAdministrators, loginAdministratorsFile: file, loginAllowedTenants: grant, loginViewers } = listener
    const table = httpTable(listener)
    const lists = { administrators: loginAdministrators, administrators_file: [file], viewers: loginViewers }
    for (const [list, people] of Object.entries(lists)) {
      for (const one of people.filter((one) => one !== "*" && one !== "")) {
        yield { who: `proxy ${one}`, reaches: [operator], why: `${table}.login_${list}` }
      }
    }
    if (![...loginAdministrators, ...loginViewers].includes("*")) continue
    const [who, key] = [`everybody whom the proxy of ${table} names`, `${table}.login_allowed_tenants`]
    const why = `"*" gives no role, because it may include customers`
    yield mayName(grant, operator)
      ? declaredSource(who, { key, grant })
      : { who, reaches: [], why, missing_line: grantLine(key, [operator]) }
  }
}

/** The list holds for a broker that has had a tenant. */
export const listSources = (
  settings: Settings,
  cas: ClientCas,
  features: FurtherSources
): ReadonlyArray<ListedSource> => {
  const listeners = settings.listeners.filter(({ enabled, name }) => enabled || name === settings.http.usersOf)
  const ofAuthenticator = (type: AuthenticatorType): ReadonlyArray<ListedSource> => {
    if (type === "anonymous" || trustsCertificates(type)) return []
    const [who, values] = [`auth_${type}`, settings[`auth_${type}`]]
    if (values === settings.auth_jwt) return ofIssuers(settings)
    if (!("allowedTenants" in values)) {
      return [{ who, reaches: [operator], why: "its users without a tenant are your own" }]
    }
    const fields: Fields = authenticatorDeclarations[type].fields
    const [name = "", value = ""] = Object.entries(values).find(([name]) => fields[name]?.key.startsWith("tenant_")) ??
      []
    return [ofTable(who, values.allowedTenants, [fields[name]?.key ?? "", String(value)])]
  }
  const unplaced = listeners.filter((one) => !placesAll(settings, one)).flatMap((one) =>
    authenticatorsOf(settings, one)
  )
  const ofScram = settings.auth_scram.mechanisms.length > 0 ? ["users" as const] : []
  return [
    ...[...new Set([...listeners.flatMap((one) => authenticatorsOf(settings, one)), ...ofScram])].flatMap((type) =>
      ofAuthenticator(type).filter(({ missing_line }) => missing_line === undefined || unplaced.includes(type))
    ),
    ...listeners.flatMap((listener) => [...ofCas(settings, listener, cas)]),
    ...settings.tenants.fromPlugins.length > 0 ? [declaredSource("plugins", pluginsGrant(settings))] : [],
    ...ofProxies(settings),
    ...features.flatMap(({ login }) => login?.sources(settings) ?? [])
  ]
}
