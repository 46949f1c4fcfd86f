// `[authorization]`: what clients may do.
import { Record } from "effect"
import { choice, codec, duration, integer, listOf, plain, quotedList, trueOrFalse } from "../settingCodecs.ts"
import { isTree } from "../SettingsSource.ts"
import { section, setting } from "../table.ts"
import { authenticatorDeclarations } from "./authentication.ts"

type Declarations = typeof authenticatorDeclarations
export type BackendType = {
  [Type in keyof Declarations]: true extends Declarations[Type]["hasRules"] ? Type : never
}[keyof Declarations]

/** The authenticators that are also sources of access rules. */
const backendTypes = Record.keys(Record.filter(authenticatorDeclarations, ({ hasRules }) => hasRules === true))

export const isBackendType = (type: string): type is BackendType => backendTypes.includes(type)

const fileTypes = ["acl_config", "mosquitto", "dynamic_security", "toml"] as const
const serviceTypes = ["built_in", "jwt", ...backendTypes.filter(isBackendType)] as const
export const sourceTypes = ["default", "inline", ...fileTypes, ...serviceTypes] as const

/**
 * "default" has the original's default rules. "built_in" has the rules of `emqttd ctl acl` in the store. "jwt" has the
 * rules in a client's token. The name of another authenticator asks its service or database.
 */
export type RuleSourceType = typeof sourceTypes[number]

export interface RuleSource {
  readonly type: RuleSourceType
  /** "" for sources that are not files. */
  readonly path: string
  /** The lines of an acl.config, for the type "inline". */
  readonly rules?: ReadonlyArray<string>
}

const sourceOf = (type: unknown, path: unknown, rules?: unknown): RuleSource | undefined => {
  const known = sourceTypes.find((one) => one === type)
  if (known === undefined || typeof path !== "string") return undefined
  const isFile = fileTypes.some((one) => one === known)
  if (isFile === (path === "")) return undefined
  if (known !== "inline") return rules === undefined ? { type: known, path } : undefined
  return Array.isArray(rules) && rules.every((line) => typeof line === "string")
    ? { type: known, path, rules }
    : undefined
}

export const writeSource = ({ path, ...rest }: RuleSource) => path === "" ? rest : { ...rest, path }

/** A list of tables. In the environment and in flags it is a text such as "acl_config:etc/acl.config, default". */
export const readSources = (input: unknown): ReadonlyArray<RuleSource> | undefined => {
  const list = listOf(input)
  if (list === undefined) return undefined
  const sources: Array<RuleSource> = []
  for (const one of list) {
    const [, type, path] = typeof one === "string" ? /^([^:]*):?(.*)$/s.exec(one) ?? [] : []
    const source = typeof one === "string"
      ? sourceOf(type, path)
      : isTree(one) && Object.keys(one).every((key) => key === "type" || key === "path" || key === "rules")
      ? sourceOf(one["type"], one["path"] ?? "", one["rules"])
      : undefined
    if (source === undefined) return undefined
    sources.push(source)
  }
  return sources
}

const [services, files] = [quotedList(serviceTypes, "or"), quotedList(fileTypes, "or")]
const ruleSources = codec<ReadonlyArray<RuleSource>, ReadonlyArray<Partial<RuleSource>>>(
  `a list of { type = "default" }, { type = ${services} }, { type = "inline", rules = ["LINE"] } and { type = ${files}, path = "FILE" }`,
  {
    shape: { kind: "other" },
    read: readSources,
    write: (sources) => sources.map(writeSource),
    use: {
      kind: "input",
      mapPaths: (sources, change) =>
        sources.map((source) => source.path === "" ? source : { ...source, path: change(source.path) })
    }
  }
)

const revocations = choice(["withhold", "disconnect"])
const revocation = plain(
  quotedList(["withhold", "disconnect"], "or"),
  revocations.shape,
  (input) => revocations.read(input === "unsubscribe" ? "withhold" : input)
)

export const authorization = section({
  isLive: true,
  fields: {
    sources: setting("sources", "Sources of access rules", ruleSources, [{ type: "default" }])`
      Where the broker finds access rules, in the order in which it asks them. The first source with a matching access
      rule decides. "default" protects $SYS, and leaves all other topics to the next source. "built_in" has the access
      rules of \`emqttd ctl acl\` and the dashboard. A file needs a path, as in { type = "mosquitto", path =
      "/etc/emqttd/acl" }.

      The types of files are "toml" (docs/reference/access-rules.md), "mosquitto" (its acl_file), "dynamic_security"
      (the roles in its dynamic-security.json) and "acl_config" (acl.config of the Erlang emqttd). "inline" takes the
      lines of an acl.config in the list "rules". For example:
        sources = [{ type = "toml", path = "/etc/emqttd/rules.toml" }, { type = "default" }]
      In an environment variable, write "toml:/etc/emqttd/rules.toml, default".

      "jwt" takes access rules from the client's token or from the response of an HTTP service. The broker asks it
      first if it is not in the list. ${quotedList(backendTypes, "and")} ask the server of their own table, such as
      [auth_postgres].

      If a file has errors at the start, the broker lists them with their lines and exits with code 78. A file without
      access rules is an error too. A reload reads the files again, and keeps the old access rules if a file has errors.
      New access rules apply from the next packet on, also to connected clients. Topics in access rules do not include
      the mount point of a listener.`,
    noMatch: setting("no_match", "When no access rule matches", choice(["allow", "deny"]), "allow", "uniform")`
      What the broker decides if no access rule matches: "allow" or "deny". The broker refuses "deny" together with a
      file that has an access rule which allows everything, because it would deny nothing.`,
    denyAction: setting(
      "deny_action",
      "When a message is denied",
      choice(["ignore", "disconnect"]),
      "ignore",
      "uniform"
    )`
      The reaction to a denied PUBLISH. "ignore": the message is neither delivered nor retained. MQTT 5 clients get
      PUBACK or PUBREC 0x87 Not authorized with QoS 1 and 2, and 3.x clients get their usual acknowledgement.
      "disconnect": the client is disconnected (MQTT 5: DISCONNECT 0x87). A denied SUBSCRIBE gets 0x87 (3.1.1: 0x80) for
      that filter. A denied will is not published.`,
    whenRevoked: setting("when_revoked", "When a subscription is revoked", revocation, "withhold")`
      What happens to a connected client when a change of the access rules denies one of its subscriptions. "withhold":
      it keeps the subscription, and gets no denied message while the denial lasts. MQTT has no way to tell it.
      "disconnect": it is also disconnected (MQTT 5: DISCONNECT 0x87 Not authorized). "unsubscribe" is another name for
      "withhold".`,
    denyCovers: setting("deny_covers", "Deny overlapping filters", trueOrFalse, true, "uniform")`
      Whether a client that may not read a topic is also denied each filter that matches it. If "a/b" is denied, "a/+"
      and "#" are denied too. false: as in the Erlang emqttd, the client can still read "a/b" through such a wider
      filter.`,
    maxBuiltInRules: setting("max_built_in_rules", "Maximum access rules", integer(0, 1_000_000), 10_000)`
      The number of access rules that the store may have: the limit for \`emqttd ctl acl add\`, {range}.`,
    cacheSize: setting("cache_size", "Cached decisions", integer(0, 65_536), 32)`
      Topics for which a connection remembers the decision, {range}. About 100 bytes each.`,
    cacheTtlMillis: setting("cache_ttl", "Time to cache a response", duration("0s", "1d"), "1m")`
      How long a connection keeps a response of the HTTP source, {range}. A reload deletes these responses.`
  }
})

export type AuthorizationSettings = typeof authorization.defaults
