// The authenticator "users": the users in the node's own store. Checking an unknown user takes as long as checking a
// wrong password. The client gets the same response to both.
import type { AuthUsersSettings } from "../../config/sections/authenticators/users.ts"
import {
  type Authenticator,
  noPassword,
  noUserName,
  unknownClientId,
  unknownUser,
  wrongPassword
} from "../authentication/Authenticator.ts"
import type { PasswordChecks } from "../authentication/passwords/PasswordChecks.ts"
import { generatedIterations, pbkdf2Template } from "../authentication/passwords/PasswordHash.ts"
import { hashToCheck } from "../authentication/passwords/verifyPassword.ts"
import { iterations } from "./makeUser.ts"
import { byStoredUser, loginOf } from "./User.ts"
import type { UserDatabase } from "./UserDatabase.ts"

const decoyWith = (count: number) => ({ ...pbkdf2Template("pbkdf2-sha256", count), hash: new Uint8Array(32) })

export const usersAuthenticator = (
  { key }: AuthUsersSettings,
  users: Pick<UserDatabase, "find"> & Partial<Pick<UserDatabase, "hasChosenPasswords">>,
  passwords: PasswordChecks
): Authenticator => {
  const [slowDecoy, fastDecoy] = [decoyWith(iterations), decoyWith(generatedIterations)]
  const unknown = key === "client_id" ? unknownClientId : unknownUser
  return {
    name: byStoredUser,
    // A change of users clears the chain's cache.
    cacheable: true,
    check: ({ clientId, password, userName }) => {
      const name = key === "client_id" ? clientId : userName
      if (name === undefined) return noUserName
      const user = users.find(name)
      if (password === undefined) return user === undefined ? unknown : noPassword
      const hash = hashToCheck(user?.passwordHash, users.hasChosenPasswords === false ? fastDecoy : slowDecoy, password)
      return passwords.authenticate(hash, password, (right) => {
        if (user === undefined) return unknown
        // The user was changed or removed during the check.
        if (users.find(name) !== user) return wrongPassword
        if (!right) return wrongPassword
        return { _tag: "Allow", superuser: user.superuser, ...loginOf(user, key) }
      })
    },
    hashOf: ({ clientId, userName = "" }) => users.find(key === "client_id" ? clientId : userName)?.passwordHash,
    refusalOf: passwords.refusalOf,
    stillAllows: ({ clientId, superuser, userName }) => {
      const user = users.find((key === "client_id" ? clientId : userName) ?? "")
      return user !== undefined && (user.superuser || !superuser)
    }
  }
}
