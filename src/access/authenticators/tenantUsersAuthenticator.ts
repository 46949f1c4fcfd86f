// Lets the stored users of tenants log in on a broker whose only authenticator is "anonymous", so a tenant needs no
// setting. It is asked only about user names that claim a tenant, and nothing changes for other clients.
import { Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import { type Authenticator, type AuthResult, wrongPassword } from "../authentication/Authenticator.ts"
import type { AuthenticatorParts } from "../authentication/AuthenticatorFactory.ts"
import { usersAuthenticator } from "../users/usersAuthenticator.ts"

/** "anonymous" must not take the name of a tenant's user, or reveal that there is no such user. */
const decided = (result: AuthResult): AuthResult =>
  result._tag === "Ignore" ? { ...wrongPassword, reason: "no such user", cause: "unknown_user" } : result

export const tenantUsersAuthenticator = (
  { auth_users }: Settings,
  { claimedTenant, passwords, users }: AuthenticatorParts
): ReadonlyArray<Authenticator> => {
  if (claimedTenant === undefined) return []
  const ofTenants = {
    find: (name: string) => {
      const user = users.find(name)
      return user?.tenant === undefined ? undefined : user
    },
    get hasChosenPasswords() {
      return users.hasChosenPasswords !== false
    }
  }
  const all = usersAuthenticator(auth_users, ofTenants, passwords)
  return [{
    ...all,
    concerns: ({ userName }) => claimedTenant(userName) !== undefined,
    check: (credentials) => {
      const result = all.check(credentials)
      return Effect.isEffect(result) ? Effect.map(result, decided) : decided(result)
    }
  }]
}
