// Users and access rules in Redis, found by the three commands of the original emqttd. auth_cmd gives the password (and
// the salt), super_cmd gives 1 for a superuser, and acl_cmd gives a hash of topics. A command is a list of arguments
// from the settings, and a client's names are only ever part of an argument.
import { Effect } from "effect"
import type { AuthRedisSettings } from "../../config/Settings.ts"
import { InputError } from "../../std/InputError.ts"
import {
  type Backend,
  type BackendFailure,
  backendFailure,
  type MakeBackend,
  namingSetting,
  type UserRow
} from "./Backend.ts"
import { commandWords } from "./commandWords.ts"
import { BackendPool } from "./ConnectionPool.ts"
import type { RedisConnection } from "./openRedis.ts"
import {
  cutTemplate,
  fill,
  type Names,
  parseTemplates,
  type Placeholder,
  placeholdersIn,
  type Template
} from "./placeholders.ts"
import { type AclRow, rowsOfHash } from "./rulesOfRows.ts"
import { readReachSettings } from "./transport.ts"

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

/** A command that is missing is never sent. */
export type RedisCommands = { readonly [Setting in "auth_cmd" | "super_cmd" | "acl_cmd"]?: CommandTemplate }

export class RedisBackend implements Backend {
  readonly name = "redis"
  readonly checksPassword = false
  private readonly pool: BackendPool<RedisConnection>
  private readonly commands: RedisCommands
  private readonly maxRules: number

  constructor(pool: BackendPool<RedisConnection>, commands: RedisCommands, maxRules: number) {
    this.pool = pool
    this.commands = commands
    this.maxRules = maxRules
  }

  findUser(names: Names): Effect.Effect<UserRow | undefined, BackendFailure> {
    return Effect.flatMap(this.ask("auth_cmd", names), (reply) => {
      const [password, salt] = Array.isArray(reply) ? reply : [reply]
      if (password === null || password === undefined) return Effect.succeed(undefined)
      if (typeof password !== "string" || (typeof salt !== "string" && salt !== null && salt !== undefined)) {
        return Effect.fail(this.unexpected("auth_cmd", "a password, and a salt where it gives one"))
      }
      return Effect.succeed({ password, salt: salt ?? null, userName: undefined })
    })
  }

  isSuperuser(names: Names): Effect.Effect<boolean, BackendFailure> {
    return Effect.map(this.ask("super_cmd", names), (reply) => {
      const value: unknown = Array.isArray(reply) ? reply[0] : reply
      return value === "1" || value === 1 || value === "true"
    })
  }

  findRules(names: Names): Effect.Effect<ReadonlyArray<AclRow>, BackendFailure> {
    return Effect.flatMap(this.ask("acl_cmd", names), (reply) => {
      if (reply === null) return Effect.succeed([])
      if (!Array.isArray(reply) || reply.length % 2 !== 0) {
        return Effect.fail(this.unexpected("acl_cmd", "a hash of topics, as HGETALL does"))
      }
      if (reply.length / 2 > this.maxRules) {
        return Effect.fail(
          backendFailure("refused", `${this.name}: acl_cmd gives more than max_rules = ${this.maxRules} topics`)
        )
      }
      if (!reply.every((one) => typeof one === "string" || typeof one === "number")) {
        return Effect.fail(this.unexpected("acl_cmd", "a hash of topics, as HGETALL does"))
      }
      const texts: ReadonlyArray<string> = reply.map(String)
      return Effect.succeed(
        rowsOfHash(texts.flatMap((topic, index) => index % 2 === 0 ? [[topic, texts[index + 1] ?? ""] as const] : []))
      )
    })
  }

  get checksUserName(): boolean {
    return this.commands.auth_cmd?.uses.has("%u") === true
  }

  private unexpected(setting: string, what: string): BackendFailure {
    return backendFailure("refused", `${this.name}: ${setting} does not give ${what}`)
  }

  /** Gives null if there is nothing to ask for. */
  private ask(setting: keyof RedisCommands, names: Names): Effect.Effect<unknown, BackendFailure> {
    const template = this.commands[setting]
    const words = template === undefined ? undefined : argumentsOf(template, names)
    if (words === undefined) return Effect.succeed(null)
    return Effect.mapError(this.pool.use((connection) => connection.command(words)), namingSetting(setting))
  }
}

export const makeRedisBackend: MakeBackend<AuthRedisSettings> = Effect.fnUntraced(function* (settings, host) {
  const { aclCmd: acl_cmd, authCmd: auth_cmd, superCmd: super_cmd } = settings
  const templates = yield* parseTemplates("auth_redis", { auth_cmd, super_cmd, acl_cmd }, parseCommandTemplate)
  const reach = yield* readReachSettings("auth_redis", settings)
  const open = Effect.flatMap(
    Effect.promise(() => import("./openRedis.ts")),
    ({ openRedis }) => openRedis("redis", reach)
  )
  const pool = new BackendPool({ name: "redis", settings, open, host })
  yield* Effect.addFinalizer(() => pool.close)
  return new RedisBackend(pool, templates, settings.maxRules)
})
