// Finds the grant (config/grants.ts) of the source that has verified an MQTT login, in the settings in force. Pure.
import { Record } from "effect"
import {
  anyTenant,
  type Grant,
  grantTo,
  isDeclared,
  mayName,
  operator,
  orDefault,
  outsideTenants
} from "../../config/grants.ts"
import { authenticatorDeclarations } from "../../config/sections/authentication.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Subject } from "../rules/Rule.ts"
import { caSource } from "./ClientCas.ts"
import { type Fence, fencedFilters, hasLoggedIn } from "./fence.ts"

export interface SourceGrant {
  /** The setting that declares it. */
  readonly key: string
  readonly grant: Grant
}

const types = Record.keys(authenticatorDeclarations)

const typeNamed = (by: string | undefined) => types.find((type) => type === by)

/** True if this authenticator takes a verified certificate for the login. */
export const trustsCertificates = (by: string | undefined): boolean => {
  const type = typeNamed(by)
  return type === undefined ? by === "anonymous" : authenticatorDeclarations[type].checks === "client_certificate"
}

/** The name of the library's authenticator. */
export const byLibrary = "authenticate"

/** Stored users, the operator's files and the broker's own CAs need no declaration. */
const ownGrant: SourceGrant = { key: "", grant: [anyTenant, operator] }

export const pluginsGrant = ({ tenants }: Settings): SourceGrant => ({
  key: "tenants.allowed_for_plugins",
  grant: tenants.allowedForPlugins
})

export const grantOf = (
  settings: Settings,
  { by, listener, source }: Partial<Pick<Subject, "by" | "listener" | "source">>
): SourceGrant => {
  if (source !== undefined) {
    const [table, ...cas] = source.split("\n")
    if (table === caSource) {
      const entries = settings.listeners.find(({ name }) => name === listener)?.allowedTenants ?? []
      const own = grantTo(entries, cas)
      const grant = entries.length > 0 && own.length === 0 ? [outsideTenants] : orDefault(own)
      return { key: `listeners.${listener}.allowed_tenants`, grant }
    }
    const issuer = table === "auth_jwt"
      ? settings.auth_jwt
      : settings.jwt_issuers.find(({ name }) => `jwt_issuers.${name}` === table)
    return { key: `${table}.allowed_tenants`, grant: orDefault(issuer?.allowedTenants ?? []) }
  }
  if (by === byLibrary) return { key: "tenants.allowed_for_library", grant: settings.tenants.allowedForLibrary }
  const type = typeNamed(by)
  const table = type && settings[`auth_${type}`]
  return table === undefined || !("allowedTenants" in table)
    ? ownGrant
    : { key: `auth_${type}.allowed_tenants`, grant: orDefault(table.allowedTenants) }
}

/** Returns why the client may not use the topics below "tenants/". A tenant's client is mounted, and needs no fence. */
export const whyFenced = (settings: Settings, subject: Subject): string | undefined => {
  if (subject.tenant !== undefined) return undefined
  if (!hasLoggedIn(subject)) return "only a client that has logged in may use their topics"
  const { grant, key } = grantOf(settings, subject)
  return mayName(grant, operator) ? undefined : `their topics need "${operator}" in ${key}`
}

export const fenceOf = (settings: Settings): Fence => ({
  filters: fencedFilters(settings),
  whyFenced: (subject) => whyFenced(settings, subject),
  isDeclared: (subject) => isDeclared(grantOf(settings, subject).grant)
})
