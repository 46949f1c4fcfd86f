// Users and access rules in Redis, found by the three commands of the original emqttd. auth_cmd gives the password (and
// the salt), super_cmd gives 1 for a superuser, and acl_cmd gives a hash of topics. A command is a list of arguments
// from the settings, and a client's names are only ever part of an argument.
import { Effect } from "effect"
import { InputError } from "../../../base/std/InputError.ts"
import type { AuthRedisSettings } from "../../../config/sections/authenticators/redis.ts"
import {
  type Backend,
  type BackendFailure,
  backendFailure,
  type MakeBackend,
  namingSetting,
  type UserRow
} from "../../backends/Backend.ts"
import { commandWords } from "../../backends/commandWords.ts"
import { BackendPool } from "../../backends/ConnectionPool.ts"
import {
  cutTemplate,
  fill,
  type Names,
  parseTemplates,
  type Placeholder,
  placeholdersIn,
  type Template
} from "../../backends/placeholders.ts"
import { type AclRow, rowsOfHash } from "../../backends/rulesOfRows.ts"
import { readReachSettings } from "../../backends/transport.ts"
import { fromDatabase } from "../databaseAuthenticator.ts"

interface CommandTemplate {
  readonly words: ReadonlyArray<Template>
  readonly uses: ReadonlySet<Placeholder>
}

/** Reads a command such as `HGET mqtt_user:%u password`. A value stays in its argument, even with spaces. */
export const parseCommandTemplate = (template: string): CommandTemplate | InputError => {
  const split = commandWords(template)
  if (split instanceof InputError) return split
  const words = split.map(({ text }) => cutTemplate(text))
  const [name] = words
  if (name === undefined) return new InputError("empty")
  if (name.placeholders.length > 0) return new InputError("the command's name cannot be a placeholder")
  return { words, uses: placeholdersIn(words) }
}

/** Returns undefined if a value is missing, so there is nothing to ask for. */
export const argumentsOf = ({ words }: CommandTemplate, names: Names): ReadonlyArray<string> | undefined => {
  const filled = words.map((word) => fill(word, names))
  return filled.every((word) => word !== undefined) ? filled : undefined
}

const refused = (message: string) => Effect.fail(backendFailure("refused", `redis: ${message}`))

const userOf = (reply: unknown): Effect.Effect<UserRow | undefined, BackendFailure> => {
  const [password = null, salt = null] = Array.isArray(reply) ? reply : [reply]
  if (password === null) return Effect.undefined
  if (typeof password !== "string" || (typeof salt !== "string" && salt !== null)) {
    return refused("auth_cmd does not give a password, and a salt where it gives one")
  }
  return Effect.succeed({ password, salt, userName: undefined })
}

const isTrue = (reply: unknown): boolean => ["1", 1, "true"].includes(Array.isArray(reply) ? reply[0] : reply)

/** A one-time password is read with a command that removes it. */
const isRepeatable = (text: string, template: CommandTemplate | undefined): boolean =>
  template !== undefined && !template.uses.has("%P") && !/^\s*(?:h?getdel|[lrs]pop)\b/i.test(text)

const noHash = refused("acl_cmd does not give a hash of topics, as HGETALL does")

const rowsOf = (reply: unknown, maxRules: number): Effect.Effect<ReadonlyArray<AclRow>, BackendFailure> => {
  if (reply === null) return Effect.succeed([])
  if (!Array.isArray(reply) || reply.length % 2 !== 0) return noHash
  if (reply.length / 2 > maxRules) return refused(`acl_cmd gives more than max_rules = ${maxRules} topics`)
  if (!reply.every((one) => typeof one === "string" || typeof one === "number")) return noHash
  const texts: ReadonlyArray<string> = reply.map(String)
  return Effect.succeed(
    rowsOfHash(texts.flatMap((topic, index) => index % 2 === 0 ? [[topic, texts[index + 1] ?? ""] as const] : []))
  )
}

export const makeBackend: MakeBackend<AuthRedisSettings> = Effect.fnUntraced(function* (settings, host) {
  const { aclCmd: acl_cmd, authCmd: auth_cmd, superCmd: super_cmd, tenantCmd: tenant_cmd } = settings
  const templates = yield* parseTemplates(
    "auth_redis",
    { auth_cmd, super_cmd, acl_cmd, tenant_cmd },
    parseCommandTemplate
  )
  const reach = yield* readReachSettings("auth_redis", settings)
  const { openRedis } = yield* Effect.promise(() => import("../../backends/openRedis.ts"))
  const pool = new BackendPool({ name: "redis", settings, open: openRedis("redis", reach), host })
  yield* Effect.addFinalizer(() => pool.close)
  /** Gives null if the command is missing, or if there is nothing to ask for. */
  const ask = (setting: keyof typeof templates, names: Names): Effect.Effect<unknown, BackendFailure> => {
    const template = templates[setting]
    const words = template === undefined ? undefined : argumentsOf(template, names)
    if (words === undefined) return Effect.succeed(null)
    return Effect.mapError(pool.use((connection) => connection.command(words)), namingSetting(setting))
  }
  return {
    name: "redis",
    checksPassword: false,
    repeats: {
      findUser: isRepeatable(auth_cmd, templates.auth_cmd) && templates.tenant_cmd?.uses.has("%P") !== true,
      isSuperuser: isRepeatable(super_cmd, templates.super_cmd)
    },
    checksUserName: templates.auth_cmd?.uses.has("%u") === true,
    ...tenant_cmd !== "" && { tenants: { setting: "auth_redis.tenant_cmd", source: JSON.stringify(tenant_cmd) } },
    findUser: Effect.fnUntraced(function* (names) {
      const user = yield* userOf(yield* ask("auth_cmd", names))
      return user === undefined || tenant_cmd === ""
        ? user
        : { ...user, tenants: [yield* ask("tenant_cmd", names)].flat() }
    }),
    isSuperuser: (names) => Effect.map(ask("super_cmd", names), (reply) => reply === null ? undefined : isTrue(reply)),
    findRules: (names) => Effect.flatMap(ask("acl_cmd", names), (reply) => rowsOf(reply, settings.maxRules))
  } satisfies Backend
})

export const { makeAuthenticator, makeRules } = fromDatabase(({ auth_redis }) => auth_redis, makeBackend)
