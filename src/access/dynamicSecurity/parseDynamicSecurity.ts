// Parses the file of Mosquitto's plugin "dynamic security": clients, groups, roles and the default access. The
// authenticator, the source of access rules and `emqttd import` use it. Pure. Roles and their rules stand in the order
// in which Mosquitto asks them. No error quotes a password hash.
import type { Steps } from "../../base/otp/inSlices.ts"
import { JsonError, readJson } from "../../base/platform/json/readJson.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { parsePasswordHash, type PasswordHash } from "../authentication/passwords/PasswordHash.ts"

const aclTypes = [
  "publishClientSend",
  "publishClientReceive",
  "subscribeLiteral",
  "subscribePattern",
  "unsubscribeLiteral",
  "unsubscribePattern"
] as const
export type AclType = typeof aclTypes[number]

export interface Acl {
  readonly topic: string
  readonly allow: boolean
}

export interface Role {
  readonly name: string
  readonly allowsWildcards: boolean
  readonly acls: ReadonlyMap<AclType, ReadonlyArray<Acl>>
}

export interface Client {
  /** Undefined: no password fits. */
  readonly hash: PasswordHash | undefined
  /** The only client id with which this user may connect. Undefined means any. */
  readonly clientId: string | undefined
  readonly isDisabled: boolean
  /** The client's own roles, then those of its groups. */
  readonly roles: ReadonlyArray<Role>
}

export interface DynamicSecurity {
  readonly clients: ReadonlyMap<string, Client>
  readonly roles: ReadonlyArray<Role>
  readonly anonymousRoles: ReadonlyArray<Role>
  /** The decisions if no access rule matches. */
  readonly defaults: { readonly [Action in "send" | "receive" | "subscribe" | "unsubscribe"]: boolean }
  /** The version of Mosquitto that the file is written for. In 2.0 the pattern "#" also covers "$SYS/#". */
  readonly version: "2.0" | "2.1"
  /** True if an access rule has %u or %c, which only 2.1 replaces. */
  readonly hasPlaceholders: boolean
  /** Entries that have no effect, here as in Mosquitto. */
  readonly warnings: ReadonlyArray<string>
  /** The warnings that are about a denial. They are errors if the file is a source of access rules. */
  readonly lostDenials: ReadonlyArray<string>
  /** Each begins with the name of the file. If there is one, the rest must not be used. */
  readonly errors: ReadonlyArray<string>
}

export function* parseDynamicSecurity(file: string, text: string): Steps<DynamicSecurity> {
  const json = readJson(text)
  const errors: Array<string> = []
  if (json instanceof JsonError) {
    errors.push(`${file}:${text.slice(0, json.at).split("\n").length}: this is not JSON: ${json.reason}`)
  }
  const root = new JsonPart(json instanceof JsonError ? {} : json, "", (error) => errors.push(`${file}: ${error}`))
  const warnings: Array<string> = []
  const lostDenials: Array<string> = []
  const hasPlaceholders = /["/]%[uc]["/]/.test(text)
  const version = hasPlaceholders || /"(?:changeIndex|encoded_password|allowwildcardsubs)"/.test(text) ? "2.1" : "2.0"

  const roles = new Map<string, Role>()
  for (const [name, part] of named(root.list("roles"), "rolename")) {
    const allowsWildcards = part.boolean("allowwildcardsubs") ?? true
    roles.set(name, { name, allowsWildcards, acls: aclsOf(part, version, { lostDenials, warnings }) })
    yield
  }
  const rolesOf = (owner: JsonPart): ReadonlyArray<Role> =>
    inOrder(references(owner.list("roles"), "rolename")).flatMap(({ name, location }) => {
      if (!roles.has(name)) warnings.push(`${location}: there is no role ${JSON.stringify(name)}`)
      return roles.get(name) ?? []
    })

  const groups = new Map<string, ReadonlyArray<Role>>()
  const memberships = new Map<string, Array<Reference>>()
  for (const [name, part] of named(root.list("groups"), "groupname")) {
    groups.set(name, rolesOf(part))
    for (const member of references(part.list("clients"), "username")) {
      memberships.set(member.name, [...memberships.get(member.name) ?? [], { ...member, name }])
      yield
    }
  }

  const clients = new Map<string, Client>()
  for (const [name, part] of named(root.list("clients"), "username")) {
    const ofGroups = inOrder(memberships.get(name) ?? [])
    for (const { name: group, location } of references(part.list("groups"), "groupname")) {
      if (ofGroups.some((one) => one.name === group)) continue
      warnings.push(`${location}: a client is a member only if the group lists it under "clients"`)
    }
    clients.set(name, {
      hash: hashOf(part, warnings),
      clientId: part.text("clientid"),
      isDisabled: part.boolean("disabled") ?? false,
      roles: [...rolesOf(part), ...ofGroups.flatMap((group) => groups.get(group.name) ?? [])]
    })
    yield
  }

  const anonymous = root.text("anonymousGroup")
  if (anonymous !== undefined && !groups.has(anonymous)) {
    warnings.push(`anonymousGroup: there is no group ${JSON.stringify(anonymous)}`)
  }
  const access = root.table("defaultACLAccess")
  const defaults = {
    send: access.boolean("publishClientSend") ?? false,
    receive: access.boolean("publishClientReceive") ?? false,
    subscribe: access.boolean("subscribe") ?? false,
    unsubscribe: access.boolean("unsubscribe") ?? false
  }
  const anonymousRoles = anonymous === undefined ? [] : groups.get(anonymous) ?? []
  return {
    clients,
    roles: [...roles.values()],
    anonymousRoles,
    defaults,
    version,
    hasPlaceholders,
    warnings,
    lostDenials,
    errors
  }
}

/** A repeated name is an error, because the versions of Mosquitto disagree about which entry counts. */
function* named(parts: ReadonlyArray<JsonPart>, key: string): Generator<readonly [string, JsonPart]> {
  const seen = new Set<string>()
  for (const part of parts) {
    const name = part.name(key)
    if (name === undefined) continue
    if (seen.has(name)) part.error(key, `${JSON.stringify(name)} is in the list twice`)
    seen.add(name)
    yield [name, part]
  }
}

interface Reference {
  readonly name: string
  readonly priority: number
  readonly location: string
}

/** If a name is repeated, its first entry counts. */
const references = (parts: ReadonlyArray<JsonPart>, key: string): ReadonlyArray<Reference> => {
  const found = new Map<string, Reference>()
  for (const part of parts) {
    const name = part.name(key)
    if (name === undefined || found.has(name)) continue
    found.set(name, { name, priority: part.whole("priority") ?? -1, location: part.location })
  }
  return [...found.values()]
}

/** The highest priority comes first. Equal ones are sorted by the bytes of their names. */
const inOrder = (all: ReadonlyArray<Reference>): ReadonlyArray<Reference> =>
  all.toSorted((a, b) => b.priority - a.priority || Buffer.compare(Buffer.from(a.name), Buffer.from(b.name)))

const aclsOf = (
  role: JsonPart,
  version: DynamicSecurity["version"],
  { lostDenials, warnings }: Record<"lostDenials" | "warnings", Array<string>>
): Role["acls"] => {
  const found = new Map<string, Acl & { readonly type: AclType; readonly priority: number }>()
  for (const part of role.list("acls")) {
    const [given, topic] = [part.name("acltype"), part.name("topic")]
    if (given === undefined || topic === undefined) continue
    const type = aclTypes.find((one) => one.toLowerCase() === given.toLowerCase())
    if (type === undefined) {
      const warning = `${part.location}: there is no acltype ${JSON.stringify(given)}`
      warnings.push(warning)
      if (part.boolean("allow") !== true) lostDenials.push(warning)
      continue
    }
    if (!validateTopicFilter(topic)) part.error("topic", `${JSON.stringify(topic.slice(0, 60))} is not a topic filter`)
    // A role may repeat a topic. Then 2.1 takes the first access rule. 2.0 takes the last literal, and all other rules.
    const key = version === "2.1" || type.endsWith("Literal") ? `${type} ${topic}` : part.location
    if (version === "2.1" && found.has(key)) continue
    found.set(key, { type, topic, allow: part.boolean("allow") ?? false, priority: part.whole("priority") ?? 0 })
  }
  return Map.groupBy([...found.values()].toSorted((a, b) => b.priority - a.priority), ({ type }) => type)
}

/** Mosquitto 2.1 writes the hash as one text, 2.0 as three fields. */
const hashOf = (client: JsonPart, warnings: Array<string>): PasswordHash | undefined => {
  const [encoded, password] = [client.text("encoded_password"), client.text("password")]
  if (encoded === undefined && password === undefined) return undefined
  const hash = parsePasswordHash(encoded ?? `$7$${client.whole("iterations")}$${client.text("salt")}$${password}`)
  if (hash === undefined) warnings.push(`${client.location}: no password fits, because the hash is damaged or unknown`)
  return hash
}

type Report = (error: string) => void

/**
 * An object within dynamic-security.json, which knows its location. Keys are found in any case of letters, as by
 * Mosquitto. A value of the wrong type is reported with its location, and is never quoted.
 */
class JsonPart {
  /** Such as "roles[2].acls[0]". */
  readonly location: string
  readonly #values = new Map<string, unknown>()
  readonly #report: Report

  constructor(value: unknown, location: string, report: Report) {
    this.location = location
    this.#report = report
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      report(`${location === "" ? "" : `${location}: `}expected an object`)
      return
    }
    for (const [key, below] of Object.entries(value).toReversed()) this.#values.set(key.toLowerCase(), below)
  }

  error(key: string, message: string): void {
    this.#report(`${this.#locationOf(key)}: ${message}`)
  }

  text(key: string): string | undefined {
    return this.#typed(key, "a text", (value) => typeof value === "string")
  }

  /** A text that must be there and must not be empty. */
  name(key: string): string | undefined {
    const value = this.#values.get(key)
    if (typeof value === "string" && value !== "") return value
    this.error(key, "expected a text that is not empty")
    return undefined
  }

  boolean(key: string): boolean | undefined {
    return this.#typed(key, "true or false", (value) => typeof value === "boolean")
  }

  whole(key: string): number | undefined {
    return this.#typed(key, "a whole number", (value): value is number => Number.isInteger(value))
  }

  table(key: string): JsonPart {
    return new JsonPart(this.#values.get(key.toLowerCase()) ?? {}, this.#locationOf(key), this.#report)
  }

  list(key: string): ReadonlyArray<JsonPart> {
    const items = this.#typed(key, "a list", (value): value is ReadonlyArray<unknown> => Array.isArray(value)) ?? []
    return items.map((item, index) => new JsonPart(item, `${this.#locationOf(key)}[${index}]`, this.#report))
  }

  #typed<A>(key: string, expected: string, is: (value: unknown) => value is A): A | undefined {
    const value = this.#values.get(key.toLowerCase())
    if (is(value)) return value
    if (value !== undefined && value !== null) this.error(key, `expected ${expected}`)
    return undefined
  }

  #locationOf(key: string): string {
    return this.location === "" ? key : `${this.location}.${key}`
  }
}
