// The tokens of `emqttd ctl login`: one private file for each URL, in the folder of the user who runs the command.
// Invariant: a file changes only under its lock. Many providers end a login if they get one refresh token twice.
import { Effect, Option, Schedule, Schema } from "effect"
import { hash } from "node:crypto"
import * as fs from "node:fs"
import * as path from "node:path"
import { createDataFile, createFreshDataFile, readDataFile } from "../../../base/platform/dataFiles.ts"
import { readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { newDatabase } from "../../../base/platform/sqlite.ts"
import { keepPrivate } from "../../../base/platform/windows/accessLists.ts"
import { ExitCode } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import { userStateFolder } from "../../../config/environment.ts"
import { RemoteFailed } from "../../../manage/ctl/RemoteFailed.ts"

const StoredLogin = Schema.Struct({
  url: Schema.String,
  issuer: Schema.String,
  client_id: Schema.String,
  /** The PEM of the provider's CA. */
  ca: Schema.optional(Schema.String),
  access_token: Schema.String,
  refresh_token: Schema.optional(Schema.String),
  /** By the clock of this machine, in ms since 1970. Without it, only a refusal of the node causes a refresh. */
  refresh_at: Schema.optional(Schema.Finite)
})
export type StoredLogin = typeof StoredLogin.Type

const decode = Schema.decodeUnknownOption(StoredLogin)

const fileOf = (url: string): string => path.join(userStateFolder(), "logins", `${hash("sha256", url)}.json`)

const failed = (url: string, reason: string) =>
  new RemoteFailed({ message: `${fileOf(url)}: ${reason}`, exitCode: ExitCode.InputOutput })

const attempt = <A>(url: string, work: () => A): Effect.Effect<A, RemoteFailed> =>
  Effect.try({ try: work, catch: (error) => failed(url, fileErrorReason(error)) })

export const hasLogin = (url: string): boolean => fs.existsSync(fileOf(url))

export const readLogin = Effect.fnUntraced(function* (url: string) {
  const text = yield* attempt(url, () => readDataFile(fileOf(url)))
  if (text === undefined) return undefined
  const login = Option.getOrUndefined(decode(readRoundedJson(text)))
  return login?.url === url ? login : yield* failed(url, `the file is damaged. Run: emqttd ctl login --url ${url}`)
})

export const writeLogin = (login: StoredLogin): Effect.Effect<void, RemoteFailed> =>
  attempt(login.url, () => {
    const file = fileOf(login.url)
    createFreshDataFile(`${file}.new`, JSON.stringify(login))
    fs.renameSync(`${file}.new`, file)
  })

export const removeLogin = (url: string): Effect.Effect<void, RemoteFailed> =>
  attempt(url, () => fs.rmSync(fileOf(url), { force: true }))

const openLock = (url: string) => {
  const file = `${fileOf(url)}.lock`
  fs.mkdirSync(path.dirname(file), { recursive: true, mode: 0o700 })
  keepPrivate(path.dirname(file), "directory")
  createDataFile(file)
  return newDatabase(file)
}

/** The lock is that of an empty SQLite database, so the system releases it when a command is killed. */
export const withLock = Effect.fnUntraced(function* <A, E>(url: string, work: Effect.Effect<A, E>) {
  const lock = yield* Effect.acquireRelease(attempt(url, () => openLock(url)), (one) => Effect.sync(() => one.close()))
  yield* Effect.try({
    try: () => lock.exec("PRAGMA journal_mode = OFF; BEGIN EXCLUSIVE"),
    catch: (error) => failed(url, `another command has held its lock for a minute: ${fileErrorReason(error)}`)
  }).pipe(Effect.retry({ schedule: Schedule.jittered(Schedule.spaced(50)), times: 1_200 }))
  return yield* work
}, Effect.scoped)
