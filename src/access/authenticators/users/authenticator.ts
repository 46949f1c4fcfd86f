// The authenticator "users". Its checks are in access/users/, because the users of tenants need them without a setting.
import { Effect } from "effect"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import { usersAuthenticator } from "../../users/usersAuthenticator.ts"

export const makeAuthenticator: AuthenticatorFactory = ({ auth_users }, { passwords, users }) =>
  Effect.succeed(usersAuthenticator(auth_users, users, passwords))
