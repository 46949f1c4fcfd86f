// How an authenticator and its source of access rules are made, and which parts of the node they may use.
import type { Settings } from "../../config/Settings.ts"
import type { BackendHost, Made, SourceParts } from "../backends/Backend.ts"
import type { RuleSourceInForce } from "../rules/Authorization.ts"
import type { KnownRules } from "../rules/FetchedRules.ts"
import type { KeptKeys } from "../tokens/KeptKeys.ts"
import type { UserDatabase } from "../users/UserDatabase.ts"
import type { Authenticator } from "./Authenticator.ts"
import type { TenantClaims } from "./FailureGuard.ts"
import type { PasswordChecks } from "./passwords/PasswordChecks.ts"

export interface AuthenticatorParts extends BackendHost, TenantClaims {
  /** The users in the node's own store. */
  readonly users: Pick<UserDatabase, "find"> & Partial<Pick<UserDatabase, "hasChosenPasswords">>
  /** All work on passwords that takes much CPU goes through this. */
  readonly passwords: PasswordChecks
  /** Undefined for a check of settings, which must not change the keys in force. */
  readonly tokenKeys?: KeptKeys | undefined
  /** An authenticator of the program around the library. It comes first in each chain. */
  readonly first?: Authenticator | undefined
}

export type AuthenticatorFactory = (settings: Settings, parts: AuthenticatorParts) => Made<Authenticator>

/** `known` has the fetched rules of connected clients, which stay over a reload. */
export type RulesFactory = (settings: Settings, parts: SourceParts, known: KnownRules) => Made<RuleSourceInForce>
