// How an authenticator is made from the settings, and which parts of the node it may use. makeAuthenticators.ts lists
// the factories. An authenticator is made whole or not at all, and each error is reported in one line.
import { Data, type Effect, type FileSystem, type Scope } from "effect"
import type { Settings } from "../../config/Settings.ts"
import type { BackendHost } from "../backends/Backend.ts"
import type { UserDatabase } from "../users/UserDatabase.ts"
import type { Authenticator } from "./Authenticator.ts"
import type { PasswordChecks } from "./passwords/PasswordChecks.ts"

export interface AuthenticatorParts extends BackendHost {
  /** The users in the node's own store. */
  readonly users: Pick<UserDatabase, "find">
  /** All work on passwords that takes much CPU goes through this. */
  readonly passwords: PasswordChecks
  /** An authenticator of the program around the library. It comes first in each chain. */
  readonly first?: Authenticator | undefined
}

/** Each error is one line: `auth_jwt.key_file: no such file`, `etc/passwd:7: no ":"`. */
export class AuthenticationInvalid
  extends Data.TaggedError("AuthenticationInvalid")<{ readonly errors: ReadonlyArray<string> }> {
  /** EX_CONFIG of sysexits.h. */
  readonly exitCode = 78
  override get message(): string {
    return this.errors.join("\n")
  }
}

export type AuthenticatorFactory = (
  settings: Settings,
  parts: AuthenticatorParts
) => Effect.Effect<Authenticator, AuthenticationInvalid, Scope.Scope | FileSystem.FileSystem>
