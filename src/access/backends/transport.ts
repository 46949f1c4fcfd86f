// Prepares the connection to any database: the URL, the password, the limits of a stored address, and TLS.
import { Effect, type FileSystem, Redacted } from "effect"
import { type Database, databaseOf, type UrlSettings } from "../../config/database/databaseOf.ts"
import type { DatabaseKind } from "../../config/database/splitUrl.ts"
import { readSecret, type SecretUnreadable } from "../../config/Secret.ts"
import type { BackendSettings } from "../../config/Settings.ts"
import { handshakeAdvice, tlsOptions } from "../../platform/database/tlsOptions.ts"
import { DialRefused, limitedTo } from "../../platform/limitedTo.ts"
import { errorCode } from "../../std/errors.ts"
import { type BackendFailure, backendFailure } from "./Backend.ts"

/** The address of a database and how to reach it, with the password itself. */
export interface ReachSettings extends UrlSettings {
  readonly timeoutMillis: number
  readonly password: string
}

/** Reads the password, which may be in a file. `table` names the settings in errors. */
export const readReachSettings = Effect.fnUntraced(function* (
  table: string,
  settings: BackendSettings
): Effect.fn.Return<ReachSettings, ReadonlyArray<string>, FileSystem.FileSystem> {
  if (settings.url === "") return yield* Effect.fail([`${table}.url: needed`])
  const password = yield* Effect.mapError(
    readSecret(`${table}.password`, settings.password),
    ({ message }: SecretUnreadable) => [message]
  )
  return { ...settings, password: Redacted.value(password) }
})

/** `name` is the table of a sink, or the name of an authenticator. */
export const readDatabase = (
  kind: DatabaseKind,
  name: string,
  settings: UrlSettings
): Effect.Effect<Database, BackendFailure> =>
  Effect.mapError(
    Effect.fromResult(databaseOf(kind, name.startsWith("sinks.") ? name : `auth_${kind}`, settings)),
    (message) => backendFailure("away", message)
  )

/** Returns the options for the socket to the only server, and for TLS. Fails if `[outbound]` refuses the server. */
export const socketOptions = (name: string, database: Database) =>
  Effect.gen(function* () {
    const [server = { path: "" }] = database.servers
    const limited = limitedTo(database.dialLimits, server)
    if (limited instanceof DialRefused) return yield* Effect.fail(limited)
    const tls = database.tls.use === "disable" ? undefined : yield* tlsOptions(database, server)
    return { server, limited, tls }
  }).pipe(Effect.mapError(({ message }) => backendFailure("away", `${name}: ${message}`)))

/** Adds advice if the server's certificate is the reason. mysql2 has one code for all errors of a handshake. */
export const connectFailure = (name: string, database: Database, error: unknown): BackendFailure => {
  const isCertificate = /CERT|UNABLE_TO_VERIFY|HANDSHAKE_SSL_ERROR/.test(errorCode(error))
  return backendFailure("away", `${name}: ${reasonOf(error)}${isCertificate ? `. ${handshakeAdvice(database)}` : ""}`)
}

/** Joins the messages of an error and its causes into one line. */
export const reasonOf = (error: unknown): string => {
  const texts: Array<string> = []
  for (let at = error; at instanceof Error && texts.length < 4; at = at.cause) {
    // An AggregateError may have no message of its own, but one error for each address.
    const said = at instanceof AggregateError && at.message === "" ? at.errors.map(reasonOf).join(", ") : at.message
    if (said !== "" && !texts.includes(said)) texts.push(said)
  }
  const text = texts.length === 0 ? "failed" : texts.join(": ")
  return text.replace(/\s+/g, " ").trim().slice(0, 300)
}
