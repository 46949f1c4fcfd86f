// The settings that connections to all databases share: the address, the password and TLS. The files for TLS are read
// for each connection, so renewed certificates are used at once. A file that cannot be read is reported in one line.
import { Effect, type FileSystem, Redacted } from "effect"
import { readFile } from "node:fs/promises"
import { connect, isIP } from "node:net"
import { checkServerIdentity } from "node:tls"
import { decodePem } from "../../config/decodeText.ts"
import { readSecret, type SecretUnreadable } from "../../config/Secret.ts"
import type { Dialling } from "../../config/sections/outbound.ts"
import type { BackendSettings } from "../../config/Settings.ts"
import { destinationOf } from "../../platform/destinationOf.ts"
import { type Destination, DialRefused, type Limited, limitedTo } from "../../platform/limitedTo.ts"
import { systemAuthorities } from "../../platform/systemAuthorities.ts"
import { type BackendFailure, backendFailure } from "./Backend.ts"

export type TlsSettings = Pick<BackendSettings, "tls" | "tlsVerify" | "ca" | "certificate" | "key">

/** The address of a database and how to reach it, with the password itself. */
export type ReachSettings = TlsSettings & Pick<BackendSettings, "url" | "timeoutMillis" | "dialLimits"> & {
  readonly password: string
}

/** Reads the password, which may be in a file. `table` names the settings in faults. */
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

/** Returns the options for the socket to this destination. Fails if `[outbound]` refuses it. */
export const socketLimits = (
  name: string,
  { dialLimits }: Dialling,
  destination: Destination
): Effect.Effect<Limited, BackendFailure> =>
  Effect.suspend(() => {
    const limited = limitedTo(dialLimits, destination)
    return limited instanceof DialRefused
      ? Effect.fail(backendFailure("away", `${name}: ${limited.message}`))
      : Effect.succeed(limited)
  })

/**
 * Gives a library its socket, if the address has limits. So the library cannot read the address in another way than
 * the check did.
 */
export const limitedStream = Effect.fnUntraced(function* (name: string, settings: ReachSettings) {
  if (settings.dialLimits === undefined) return {}
  const destination = destinationOf(settings.url)
  if (destination === undefined) {
    return yield* Effect.fail(backendFailure("away", `${name}: url is no address of a database`))
  }
  const limited = yield* socketLimits(name, settings, destination)
  const options = { ...destination, ...limited, noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 }
  return { stream: () => connect(options) }
})

export interface TlsOptions {
  readonly rejectUnauthorized: boolean
  readonly ca: string | Array<string>
  readonly cert?: string
  readonly key?: string
  /** The name that the server's certificate has to contain. */
  readonly servername?: string
  /**
   * Checks the certificate of a server that is given by its IP address, because TLS does not treat an address as a
   * server name.
   */
  readonly checkServerIdentity?: typeof checkServerIdentity
}

/** `host` is undefined for a socket file. */
export const tlsOptions = (
  name: string,
  settings: TlsSettings,
  host: string | undefined
): Effect.Effect<TlsOptions, BackendFailure> =>
  Effect.map(
    Effect.all([contents(name, settings.ca), contents(name, settings.certificate), contents(name, settings.key)]),
    ([ca, cert, key]) => ({
      rejectUnauthorized: settings.tlsVerify,
      ca: ca ?? systemAuthorities(),
      ...(cert === undefined ? {} : { cert }),
      ...(key === undefined ? {} : { key }),
      ...(host === undefined
        ? {}
        : isIP(host) === 0
        ? { servername: host }
        : { checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate) })
    })
  )

const contents = (name: string, file: string): Effect.Effect<string | undefined, BackendFailure> =>
  file === "" ? Effect.succeed(undefined) : Effect.tryPromise({
    try: () => readFile(file),
    catch: () => backendFailure("away", `${name}: ${file} cannot be read`)
  }).pipe(
    Effect.flatMap((bytes) =>
      Effect.mapError(
        Effect.fromResult(decodePem(bytes)),
        ({ line, message }) => backendFailure("away", `${name}: ${file}:${line}: ${message}`)
      )
    )
  )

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
