// `[authorization]`: what clients may do.
import type { Fields } from "../table.ts"
import { choice, codec, duration, integer, type SettingCodec, truth } from "../settingCodecs.ts"
import { isTree } from "../SettingsSource.ts"
import { databaseTypes } from "./databases.ts"

const fileTypes = ["acl_config", "mosquitto", "dynamic_security", "toml"] as const
const serviceTypes = ["built_in", "jwt", "http", ...databaseTypes] as const
const sourceTypes = ["default", ...fileTypes, ...serviceTypes] as const

/**
 * "default" has the original's default rules. "built_in" has the rules of `emqttd ctl acl` in the store. "jwt" has the
 * rules in a client's token. "http" asks the service of `[auth_http]`. The databases work in the same way.
 */
export type RuleSourceType = typeof sourceTypes[number]

export interface RuleSource {
  readonly type: RuleSourceType
  /** "" for sources that are not files. */
  readonly path: string
}

export interface AuthorizationSettings {
  /** Asked in this order. The first source with a matching rule decides. */
  readonly sources: ReadonlyArray<RuleSource>
  /** The decision if no rule matches. */
  readonly noMatch: "allow" | "deny"
  /** The reaction to a denied PUBLISH of an MQTT 3.x client. */
  readonly denyAction: "ignore" | "disconnect"
  /** If a reload denies a subscription, its client loses the subscription or the connection. */
  readonly whenRevoked: "unsubscribe" | "disconnect"
  /**
   * If true, a subscription is denied if it matches any denied topic. If false, the broker decides like the original
   * emqttd.
   */
  readonly denyCovers: boolean
  /** Limit of rules for `emqttd ctl acl add`, 0 to 1,000,000. */
  readonly maxBuiltInRules: number
  /** Topics for which a connection remembers the decision, 0 to 65,536. */
  readonly cacheSize: number
  /** How long a connection keeps an answer of a queried source such as "http", 0 to 1 d. */
  readonly cacheTtlMillis: number
}

export const authorizationDefaults: AuthorizationSettings = {
  sources: [{ type: "default", path: "" }],
  noMatch: "allow",
  denyAction: "ignore",
  whenRevoked: "unsubscribe",
  denyCovers: true,
  maxBuiltInRules: 10_000,
  cacheSize: 32,
  cacheTtlMillis: 60_000
}

/** "a", "b" or "c" */
const oneOf = (types: ReadonlyArray<string>): string =>
  types.map((type) => `"${type}"`).join(", ").replace(/, ([^,]*)$/, " or $1")

const isSources = (value: unknown): value is ReadonlyArray<RuleSource> => Array.isArray(value)

const sourceOf = (type: unknown, path: unknown): RuleSource | undefined => {
  const known = sourceTypes.find((one) => one === type)
  if (known === undefined || typeof path !== "string") return undefined
  const isFile = fileTypes.some((one) => one === known)
  if (isFile === (path === "")) return undefined
  return { type: known, path }
}

/** A list of tables. In the environment and in flags it is a text such as "acl_config:etc/acl.config, default". */
const readSources = (input: unknown): ReadonlyArray<RuleSource> | undefined => {
  const list = typeof input === "string" ? input.split(",").map((one) => one.trim()).filter((one) => one !== "") : input
  if (!Array.isArray(list)) return undefined
  const sources: Array<RuleSource> = []
  for (const one of list) {
    const [, type, path] = typeof one === "string" ? /^([^:]*):?(.*)$/s.exec(one) ?? [] : []
    const source = typeof one === "string"
      ? sourceOf(type, path)
      : isTree(one) && Object.keys(one).every((key) => key === "type" || key === "path")
      ? sourceOf(one["type"], one["path"] ?? "")
      : undefined
    if (source === undefined) return undefined
    sources.push(source)
  }
  return sources
}

const ruleSources: SettingCodec<ReadonlyArray<RuleSource>> = codec(
  `a list of { type = "default" }, { type = ${oneOf(serviceTypes)} } and { type = ${oneOf(fileTypes)}, path = "FILE" }`,
  isSources,
  readSources,
  (sources) => sources.map(({ path, type }) => path === "" ? { type } : { type, path })
)

export const authorization: Fields<AuthorizationSettings> = {
  sources: ["sources", ruleSources],
  noMatch: ["no_match", choice(["allow", "deny"])],
  denyAction: ["deny_action", choice(["ignore", "disconnect"])],
  whenRevoked: ["when_revoked", choice(["unsubscribe", "disconnect"])],
  denyCovers: ["deny_covers", truth],
  maxBuiltInRules: ["max_built_in_rules", integer(0, 1_000_000)],
  cacheSize: ["cache_size", integer(0, 65_536)],
  cacheTtlMillis: ["cache_ttl", duration({ minimum: "0s", maximum: "1d" })]
}
