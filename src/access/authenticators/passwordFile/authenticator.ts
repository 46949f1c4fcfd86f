// The authenticator "password_file": users and password hashes of a file. Checking an unknown user takes as long as
// checking a wrong password. The client gets the same response to both.
import { Effect } from "effect"
import { getOrInsert } from "../../../base/std/collections.ts"
import { insecureSetup } from "../../../metrics/generalAlerts.ts"
import {
  type Authenticator,
  noPassword,
  noUserName,
  unknownUser,
  wrongPassword
} from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import type { PasswordChecks } from "../../authentication/passwords/PasswordChecks.ts"
import { decoyOf, isGenerated, type PasswordHash } from "../../authentication/passwords/PasswordHash.ts"
import { hashToCheck, unsupported } from "../../authentication/passwords/verifyPassword.ts"
import { type PasswordEntry, passwordFileParser } from "../passwordFileParser.ts"
import { isReadableByAll, readLineFile } from "../readLineFile.ts"

type Users = ReadonlyMap<string, Omit<PasswordEntry, "line">>

/** How many users are read to find the most frequent cost. */
const lookedAt = 1_000

/** Returns the hash for unknown users. Checking it takes as long as for most users with a chosen password. */
const usual = (users: Users): PasswordHash => {
  const kinds = new Map<string, { count: number; readonly hash: PasswordHash }>()
  let seen = 0
  for (const { hash } of users.values()) {
    if (isGenerated(hash)) continue
    if (++seen > lookedAt) break
    const cost = Object.entries(hash).filter(([name]) => name !== "salt" && name !== "hash" && name !== "text")
    const key = hash._tag === "Bcrypt" ? hash.text.slice(0, 7) : JSON.stringify(cost)
    getOrInsert(kinds, key, () => ({ count: 0, hash })).count++
  }
  const [first] = [...kinds.values()].toSorted((a, b) => b.count - a.count)
  const [anybody] = users.values()
  return decoyOf((first ?? anybody)?.hash ?? { _tag: "Sha512", salt: new Uint8Array(12), hash: new Uint8Array(64) })
}

export const passwordFileAuthenticator = (
  name: string,
  users: Users,
  passwords: PasswordChecks
): Authenticator => {
  const decoy = usual(users)
  return {
    name,
    cacheable: true,
    check: ({ password, userName }) => {
      if (userName === undefined) return noUserName
      const entry = users.get(userName)
      if (password === undefined) return entry === undefined ? unknownUser : noPassword
      return passwords.authenticate(hashToCheck(entry?.hash, decoy, password), password, (right) => {
        if (entry === undefined) return unknownUser
        return right ? { _tag: "Allow", superuser: entry.superuser, userName } : wrongPassword
      })
    },
    hashOf: ({ userName = "" }) => users.get(userName)?.hash,
    refusalOf: passwords.refusalOf,
    stillAllows: ({ superuser, userName }) => {
      const entry = userName === undefined ? undefined : users.get(userName)
      return entry !== undefined && (entry.superuser || !superuser)
    }
  }
}

export const makeAuthenticator: AuthenticatorFactory = Effect.fnUntraced(function* (settings, { log, passwords }) {
  const { path } = settings.auth_password_file
  const { users } = yield* readLineFile("auth_password_file.path", path, passwordFileParser())
  const errors = [...users.values()].flatMap(({ hash, line }) => {
    const error = unsupported(hash)
    return error === undefined ? [] : [`${path}:${line}: ${error}`]
  })
  if (errors.length > 0) return yield* Effect.fail(errors)
  if (yield* isReadableByAll(path)) {
    log.warning("password file can be read by everybody: chmod o-r", { file: path }, insecureSetup)
  }
  return passwordFileAuthenticator(`password_file ${path}`, users, passwords)
})
