// The authenticator "ldap": a password is right if the directory accepts a bind with it. The entry's name is made from
// a template or found by a search. An empty password is never right, whatever the directory says. A client's name is
// escaped, so it is a value in a DN or filter, never a part of its syntax. If a search finds two entries, the client is
// refused. The broker uses the directory's spelling of the user name.
import { Effect } from "effect"
import type { AuthLdapSettings } from "../../../config/sections/authenticators/ldap.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import {
  type Allow,
  type Authenticator,
  authenticatorFailure,
  type AuthResult,
  type Credentials,
  type Deny,
  deny,
  ignore,
  unknownUser
} from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import {
  fingerprintOf,
  type KeptLogin,
  noSuperuser,
  userHasChanged,
  userIsGone,
  withoutPassword
} from "../../authentication/KeptLogin.ts"
import { type BackendFailure, backendFailure } from "../../backends/Backend.ts"
import { BackendPool } from "../../backends/ConnectionPool.ts"
import { cutTemplate, fill, type Names, type Template, valueOf } from "../../backends/placeholders.ts"
import { readReachSettings } from "../../backends/transport.ts"
import { withTenant } from "../../tenants/namedTenant.ts"
import { denyWhenBusy, namesOf } from "../databaseAuthenticator.ts"
import type { LdapConnection, LdapEntry } from "./openLdap.ts"

const denied = (reason: string): Deny => deny(ReasonCode.BadUserNameOrPassword, reason)

const otherClientId = deny(
  ReasonCode.ClientIdentifierNotValid,
  "ldap: the directory spells this client id in another way"
)

type Asked<A> = Effect.Effect<A, BackendFailure>

/** Attributes and their values, as the directory spells them. */
type Spelled = ReadonlyArray<readonly [attribute: string, value: string]>

class LdapAuthenticator implements Authenticator {
  readonly name = "ldap"
  readonly cacheable = true
  readonly tenantSource: string | undefined
  private readonly settings: AuthLdapSettings
  private readonly bindPassword: string
  private readonly pool: BackendPool<LdapConnection>
  /** The template of the DN, or else that of the search filter. */
  private readonly template: Template

  constructor(settings: AuthLdapSettings, bindPassword: string, pool: BackendPool<LdapConnection>) {
    this.settings = settings
    this.bindPassword = bindPassword
    this.pool = pool
    this.tenantSource = settings.tenantAttribute === "" ? undefined : JSON.stringify(settings.tenantAttribute)
    this.template = cutTemplate(settings.dn || settings.searchFilter)
  }

  check(credentials: Credentials): ReturnType<Authenticator["check"]> {
    const names = namesOf(credentials)
    const searches = this.settings.dn === ""
    const who = directoryText(this.template, names)
    if (who === undefined || credentials.password === undefined) return ignore
    const { password } = names
    if (password === undefined || password === "") return denied("no password, or one that is not valid text")
    return denyWhenBusy(
      this.pool.use((connection) =>
        searches
          ? this.bySearch(connection, who, password, credentials)
          : this.byName(connection, who, password, credentials)
      )
    )
  }

  lookUp({ credentials, fingerprint, superuser }: KeptLogin) {
    const who = directoryText(this.template, namesOf(credentials))
    if (who === undefined) return Effect.undefined
    return this.pool.use((connection) =>
      Effect.gen({ self: this }, function* () {
        const entry = yield* this.entryOf(connection, who)
        if (entry === undefined) return userIsGone
        if (fingerprintOfEntry(entry) !== fingerprint) return userHasChanged
        // Without a service account, only the client itself may be able to see the group.
        if (!superuser || this.settings.bindDn === "") return undefined
        return (yield* this.isSuperuser(connection, this.settings.dn === "" ? entry.dn : who)) ? undefined : noSuperuser
      })
    ).pipe(Effect.mapError(({ message }) => authenticatorFailure(message)))
  }

  /** Reads the client's entry without its password. `who` is its DN, or the filter that finds it. */
  private entryOf(connection: LdapConnection, who: string): Asked<LdapEntry | undefined> {
    const { dn, searchBase, tenantAttribute } = this.settings
    const attributes = tenantAttribute === "" ? watchedAttributes : [...watchedAttributes, tenantAttribute]
    const search = dn === ""
      ? connection.search({ base: searchBase, filter: who, scope: "sub", attributes })
      : Effect.catchIf(
        connection.search({ base: who, filter: "(objectClass=*)", scope: "base", attributes }),
        ({ reported }) => reported?.code === noSuchObject,
        () => Effect.succeed([])
      )
    return Effect.map(Effect.andThen(this.asService(connection), search), ([entry]) => entry)
  }

  /** A directory may hide its entries from the broker. Then a later look-up could not tell that one was removed. */
  private keptLogin(connection: LdapConnection, credentials: Credentials, { superuser, userName }: Allow) {
    const who = directoryText(this.template, namesOf(credentials)) ?? ""
    return this.entryOf(connection, who).pipe(
      Effect.catchIf(({ kind }) => kind === "refused", () => Effect.undefined),
      Effect.map((entry): KeptLogin | undefined =>
        entry &&
        { credentials: withoutPassword(credentials), userName, superuser, fingerprint: fingerprintOfEntry(entry) }
      )
    )
  }

  private bySearch(
    connection: LdapConnection,
    filter: string,
    password: string,
    credentials: Credentials
  ): Asked<AuthResult> {
    const { searchBase, searchFilter, userNameAttribute } = this.settings
    const attributes = [userNameAttribute, attributeOf(searchFilter, "%u"), attributeOf(searchFilter, "%c")]
      .flatMap((one) => one === undefined || one === "" ? [] : [one])
    return Effect.gen({ self: this }, function* () {
      yield* this.asService(connection)
      const entries = yield* connection.search({
        base: searchBase,
        filter,
        scope: "sub",
        attributes: attributes.length === 0 ? ["1.1"] : [...new Set(attributes)]
      })
      const [entry] = entries
      if (entry === undefined) return this.settings.searchFilter.includes("%u") ? unknownUser : ignore
      if (entries.length > 1) return denied("search_filter finds more than one entry")
      const spelled = [...valuesOfEntry(entry), ...valuesOfName(entry.dn)]
      return yield* this.byName(connection, entry.dn, password, credentials, spelled)
    })
  }

  /** `found` has the attributes that the search returned. */
  private byName(
    connection: LdapConnection,
    dn: string,
    password: string,
    credentials: Credentials,
    found?: Spelled
  ): Asked<AuthResult> {
    const { clientId, userName } = credentials
    return Effect.gen({ self: this }, function* () {
      if (!(yield* connection.bind(dn, password))) return denied("wrong name or password")
      const spelled = found ?? (yield* this.boundAs(connection, dn))
      if (this.spelling(spelled, "%c", clientId) !== clientId) return otherClientId
      const named = found === undefined ? undefined : valueIn(found, this.settings.userNameAttribute)
      const allowed: Allow = {
        _tag: "Allow",
        superuser: yield* this.isSuperuser(connection, dn),
        userName: named ??
          (userName === undefined || !this.asks("%u") ? undefined : this.spelling(spelled, "%u", userName))
      }
      const result = this.tenantSource === undefined
        ? allowed
        : withTenant(allowed, yield* this.tenantsOf(connection, dn), "auth_ldap.tenant_attribute", this.tenantSource)
      // This comes last, because it ends the client's bind.
      return result._tag === "Deny"
        ? result
        : { ...result, login: yield* this.keptLogin(connection, credentials, result) }
    })
  }

  /** Without a service account the client itself reads its entry. The server may return another name of the attribute. */
  private tenantsOf(connection: LdapConnection, dn: string): Asked<ReadonlyArray<string>> {
    const { bindDn, tenantAttribute } = this.settings
    return Effect.andThen(
      bindDn === "" ? Effect.void : this.asService(connection),
      Effect.map(
        connection.search({ base: dn, filter: "(objectClass=*)", scope: "base", attributes: [tenantAttribute] }),
        (entries) => entries.flatMap(valuesOfEntry).map(([, value]) => value)
      )
    )
  }

  /**
   * Finds out which entry is bound. Some servers return its name, and others allow the entry to read itself. Some
   * servers do neither.
   */
  private boundAs(connection: LdapConnection, dn: string): Asked<Spelled> {
    return Effect.gen(function* () {
      const who = yield* connection.whoAmI
      if (who?.startsWith("dn:") === true) return valuesOfName(who.slice(3))
      // Active Directory names the account ("u:EXAMPLE\\bob") and also accepts names such as "bob@example.org".
      const account: Spelled = who?.startsWith("u:") === true ? [["u", who.slice(2).replace(/^.*\\/s, "")]] : []
      if (!dn.includes("=")) return account
      const entries = yield* connection.search({
        base: dn,
        filter: "(objectClass=*)",
        scope: "base",
        attributes: ["1.1"]
      })
        .pipe(Effect.catch((failure) => failure.kind === "refused" ? Effect.succeed([]) : Effect.fail(failure)))
      return [...entries.flatMap((entry) => valuesOfName(entry.dn)), ...account]
    })
  }

  private asks(placeholder: "%u" | "%c"): boolean {
    return this.template.placeholders.includes(placeholder)
  }

  private spelling(spelled: Spelled, placeholder: "%u" | "%c", given: string): string {
    if (!this.asks(placeholder)) return given
    const attribute = attributeOf(this.settings.dn || this.settings.searchFilter, placeholder)
    const values = spelled.filter(([name]) => name === attribute).map(([, value]) => value)
    const [only] = values
    if (only !== undefined && values.length === 1) return only
    return spelledAs(values.length > 0 ? values : spelled.map(([, value]) => value), given)
  }

  private isSuperuser(connection: LdapConnection, dn: string): Asked<boolean> {
    const { bindDn, superGroup } = this.settings
    if (superGroup === "") return Effect.succeed(false)
    const member = directoryValue(dn)
    return Effect.andThen(
      // Without a service account the client itself searches the group.
      bindDn === "" ? Effect.void : this.asService(connection),
      Effect.map(
        connection.search({
          base: superGroup,
          filter: `(|(member=${member})(uniqueMember=${member}))`,
          scope: "base",
          attributes: ["1.1"]
        }),
        (found) => found.length === 1
      )
    )
  }

  /** Binds the service account again after a client was bound. */
  private asService(connection: LdapConnection): Asked<void> {
    const { bindDn } = this.settings
    return Effect.flatMap(
      bindDn === "" ? connection.bindNobody : connection.bind(bindDn, this.bindPassword),
      (bound) => bound ? Effect.void : Effect.fail(backendFailure("refused", "ldap: bind_dn: wrong name or password"))
    )
  }
}

/** RFC 4511, section 4.1.9 */
const noSuchObject = "32"

/**
 * These show a new password or a disabled account in OpenLDAP, Active Directory and 389 Directory Server. A lock after
 * wrong passwords does not count, because a stranger can cause it.
 */
const watchedAttributes = ["userPassword", "pwdChangedTime", "pwdLastSet", "userAccountControl", "nsAccountLock"]

const fingerprintOfEntry = (entry: LdapEntry): string =>
  fingerprintOf([entry.dn, ...valuesOfEntry(entry).map((pair) => pair.join("=")).sort()])

const valuesOfEntry = (entry: LdapEntry): Spelled =>
  Object.entries(entry).filter(([attribute]) => attribute !== "dn").flatMap(([attribute, value]) =>
    [value].flat().flatMap((one) =>
      typeof one === "string" && one !== "" ? [[attribute.toLowerCase(), one] as const] : []
    )
  )

const valueIn = (spelled: Spelled, attribute: string): string | undefined =>
  spelled.find(([name]) => name === attribute.toLowerCase())?.[1]

export const makeAuthenticator: AuthenticatorFactory = Effect.fnUntraced(function* ({ auth_ldap: settings }, host) {
  const reach = yield* readReachSettings("auth_ldap", settings)
  if (settings.dn === "" && settings.searchBase === "") {
    return yield* Effect.fail(["auth_ldap: dn or search_base is needed"])
  }
  if (settings.bindDn !== "" && reach.password === "") {
    return yield* Effect.fail(["auth_ldap.password: needed with bind_dn"])
  }
  const { openLdap } = yield* Effect.promise(() => import("./openLdap.ts"))
  const pool = new BackendPool({ name: "ldap", settings, open: openLdap("ldap", reach), host })
  yield* Effect.addFinalizer(() => pool.close)
  return new LdapAuthenticator(settings, reach.password, pool)
})

/** Escapes a value for DNs and filters alike, so it stays the value of one attribute (RFC 4514, RFC 4515). */
const directoryValue = (value: string): string =>
  value.replace(/[^A-Za-z0-9._@\u0080-\u{10ffff}-]/gu, (c) => `\\${c.charCodeAt(0).toString(16).padStart(2, "0")}`)

/** Returns undefined if a value is missing or empty, because then it names nobody. */
export const directoryText = (template: Template, names: Names): string | undefined => {
  const missing = template.placeholders.some((placeholder) => valueOf(placeholder, names) === "")
  return missing ? undefined : fill(template, names, directoryValue)
}

// --- spelling of names -----------------------------------------------------------------------------------------------
// Directories ignore case and repeated spaces. Access rules, bans and sessions compare names exactly, so they must get
// only one spelling.

/** Splits a DN (RFC 4514) into its pairs `attribute=value`, and unescapes the values. */
const valuesOfName = (dn: string): ReadonlyArray<readonly [attribute: string, value: string]> =>
  (dn.match(/(?:\\.|[^\\,+])+/gs) ?? []).flatMap((pair) => {
    const [, attribute, value = ""] = /^\s*([^=\s]+)\s*=\s*(.*)$/s.exec(pair) ?? []
    return attribute === undefined ? [] : [[attribute.toLowerCase(), unescaped(value)] as const]
  })

const unescaped = (value: string): string =>
  value.replace(
    /(?:\\[0-9a-f]{2})+|\\(.)/gis,
    (escape, character?: string) => character ?? Buffer.from(escape.replaceAll("\\", ""), "hex").toString("utf8")
  )

/**
 * Searches the template of a DN or filter for an attribute whose whole value is `placeholder`, such as uid in "uid=%u".
 * Returns undefined if there is none.
 */
const attributeOf = (template: string, placeholder: "%u" | "%c"): string | undefined => {
  for (const [, attribute, value = ""] of template.matchAll(/([A-Za-z0-9.-]+)\s*=\s*([^,+()]*)/g)) {
    if (value.trim() === placeholder) return attribute?.toLowerCase()
  }
  return undefined
}

/**
 * Looks for `given` in `texts`, whatever its case, and returns the spelling found there. Otherwise it returns `given` in
 * lower case, so that a user still has one spelling.
 */
const spelledAs = (texts: ReadonlyArray<string>, given: string): string => {
  const folded = fold(given)
  const whole = texts.find((text) => fold(text) === folded)
  if (whole !== undefined) return whole
  for (const text of texts) {
    const at = text.toLowerCase().indexOf(given.toLowerCase())
    if (at >= 0) return text.slice(at, at + given.length)
  }
  return folded
}

const fold = (text: string): string => text.normalize("NFKC").toLowerCase().replace(/\s+/g, " ").trim()
