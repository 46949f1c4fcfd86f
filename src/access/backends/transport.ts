// Reads the URL and the password of a database for platform/outbound/, and turns its errors into those of a back end.
import { Effect, Redacted } from "effect"
import { type Database, databaseDialer, handshakeAdvice } from "../../base/platform/outbound/Database.ts"
import { errorCode, messageWithCauses } from "../../base/std/errors.ts"
import { databaseOf, type UrlSettings } from "../../config/database/databaseOf.ts"
import type { DatabaseKind } from "../../config/database/splitUrl.ts"
import { readSecret, type Secret } from "../../config/Secret.ts"
import type { BackendSettings } from "../../config/Settings.ts"
import { type BackendFailure, backendFailure, type Made } from "./Backend.ts"

/** The address of a database and how to reach it, with the password itself. */
export interface ReachSettings extends UrlSettings {
  readonly timeoutMillis: number
  readonly password: string
}

/** Reads the password, which may be in a file. `table` names the settings in errors. */
export const readReachSettings = (table: string, settings: BackendSettings): Made<ReachSettings> =>
  settings.url === ""
    ? Effect.fail([`${table}.url: needed`])
    : Effect.mapError(withPassword(table, settings), ({ message }) => [message])

export const withPassword = (
  table: string,
  settings: Omit<ReachSettings, "password"> & { readonly password: Secret }
) =>
  Effect.map(
    readSecret(`${table}.password`, settings.password),
    (password): ReachSettings => ({ ...settings, password: Redacted.value(password) })
  )

/** `name` is a named table, such as that of a sink, or the name of an authenticator. */
export const readDatabase = (
  kind: DatabaseKind,
  name: string,
  settings: UrlSettings
): Effect.Effect<Database, BackendFailure> =>
  Effect.mapError(
    Effect.fromResult(databaseOf(kind, name.includes(".") ? name : `auth_${kind}`, settings)),
    (message) => backendFailure("away", message)
  )

/** Prepares a connection to the only server. */
export const backendDialer = (name: string, database: Database) =>
  Effect.mapError(
    databaseDialer(database, database.servers[0] ?? { path: "" }),
    ({ message }) => backendFailure("away", `${name}: ${message}`)
  )

/** Adds advice if the server's certificate is the reason. mysql2 has one code for all errors of a handshake. */
export const connectFailure = (name: string, database: Database, error: unknown): BackendFailure => {
  const isCertificate = /CERT|UNABLE_TO_VERIFY|HANDSHAKE_SSL_ERROR/.test(errorCode(error))
  return backendFailure(
    "away",
    `${name}: ${messageWithCauses(error)}${isCertificate ? `. ${handshakeAdvice(database)}` : ""}`
  )
}
