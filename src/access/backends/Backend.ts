// A back end finds a client's user and a client's access rules in a database. The authenticators of databases and the
// rule sources of the same names use it, and sinks share its failures.
// A value from a client reaches a database as a parameter or an argument, never as part of a statement.
import type { Effect, FileSystem, Scope } from "effect"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Names } from "./placeholders.ts"
import type { AclRow } from "./rulesOfRows.ts"

export interface UserRow {
  /**
   * The password as it is stored, in the form that `password_hash` names. Null: the user has none. Undefined: the query
   * gives no such column.
   */
  readonly password: string | null | undefined
  readonly salt: string | null
  /** The user name as the database spells it. Null: the row has none. Undefined: the query gives no such column. */
  readonly userName: string | null | undefined
  /** The database's spelling of the client id, if the query has found the user by client id. */
  readonly clientId?: string | undefined
  /** The tenant in each row that was found. */
  readonly tenants?: ReadonlyArray<unknown>
}

/**
 * "away": the database was not reached, did not respond, or the connection was lost. "refused": it responded with an
 * error, so the settings or its tables are wrong. "busy": the request could not begin in time. `message` is one
 * line without secrets.
 */
export interface BackendFailure {
  readonly _tag: "BackendFailure"
  readonly kind: "away" | "refused" | "busy"
  readonly message: string
  /** True if a value does not fit the type of its column, so it equals nothing there. */
  readonly isBadValue?: boolean
  /** Defined if the server has responded to a request with an error. Then `message` may quote values of the request. */
  readonly reported?: ServerError
}

export interface ServerError {
  /** The SQLSTATE, the result code of LDAP, or the first word of an error of Redis. */
  readonly code: string
  readonly text: string
  /** The error number of MySQL. */
  readonly number?: number
  /** PostgreSQL has found the error in the text of a statement, or while it read a parameter. */
  readonly source?: "statement" | "parameter" | undefined
  /** The function of PostgreSQL that has raised the error. */
  readonly routine?: string | undefined
}

export const backendFailure = (kind: BackendFailure["kind"], message: string): BackendFailure => ({
  _tag: "BackendFailure",
  kind,
  message
})

/** If the database has refused a query or command, the message names its setting. */
export const namingSetting = (setting: string) => (failure: BackendFailure): BackendFailure =>
  failure.kind === "refused"
    ? backendFailure("refused", failure.message.replace(/^[^:]*: /, (name) => `${name}${setting}: `))
    : failure

export interface Backend {
  /** "postgres" */
  readonly name: string
  /** True if the query compares the password. Then a client that it finds has given the right password. */
  readonly checksPassword: boolean
  /** True if the query contains the user name, so it finds the user that the client names. */
  readonly checksUserName: boolean
  /** Set if the back end names tenants: its setting, and the `tenantSource` of the authenticator. */
  readonly tenants?: { readonly setting: string; readonly source: string } | undefined
  /** Which requests can be sent again for a connected client: those that need no password and change nothing. */
  readonly repeats: { readonly findUser: boolean; readonly isSuperuser: boolean }
  /** Gives undefined if the database has no such user. */
  findUser(names: Names): Effect.Effect<UserRow | undefined, BackendFailure>
  /** Gives undefined if the request finds nothing, which also means no. */
  isSuperuser(names: Names): Effect.Effect<boolean | undefined, BackendFailure>
  /** Gives the access rules in the order in which they are evaluated. */
  findRules(names: Names): Effect.Effect<ReadonlyArray<AclRow>, BackendFailure>
}

export interface BackendHost {
  readonly log: EventLog
  readonly counters: Counters
  /** Milliseconds since 1970, by the node's own clock. */
  readonly now: () => number
  /** Tells the operator that a client was refused because of this setting. */
  readonly onOverload?: ((limit: string) => void) | undefined
}

export interface SourceParts extends BackendHost {
  /** Runs the effect in the background and returns a function that stops it. */
  readonly fork: (effect: Effect.Effect<void>) => () => void
}

/** A part is made from its settings whole or not at all. Each error is one line, which begins with a key or a file. */
export type Made<A> = Effect.Effect<A, ReadonlyArray<string>, Scope.Scope | FileSystem.FileSystem>

export type MakeBackend<Settings> = (settings: Settings, host: BackendHost) => Made<Backend>
