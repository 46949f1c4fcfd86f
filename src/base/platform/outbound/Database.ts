// Describes how to reach a database, and prepares each connection to it: the address guard first, then TLS.
// config/database/ makes the description from a URL.
import { Effect, Result } from "effect"
import { readFile } from "node:fs/promises"
import { isIP } from "node:net"
import { checkServerIdentity } from "node:tls"
import { decodeKey, decodePem } from "../decodePem.ts"
import { type Dialling, DialRefused } from "./addressGuard.ts"
import { dialerTo } from "./Dialer.ts"
import { systemCas } from "./systemCas.ts"

/** `name` is the host for TLS, if `host` is only its IP address. */
export type Server = { readonly host: string; readonly port: number; readonly name?: string } | {
  readonly path: string
}

/** The server that a URL of PostgreSQL asks for, as in `target_session_attrs`. A primary can be read-only. */
export type ServerRole = "any" | "primary" | "read-write"

export type TlsFile = "ca" | "certificate" | "key"

/** "" means no file. */
export type TlsFiles = { readonly [File in TlsFile]: string }

export interface DatabaseTls extends TlsFiles {
  /** "allow" uses TLS if the server demands it, and "prefer" if the server offers it. */
  readonly use: "disable" | "allow" | "prefer" | "require"
  /** The files that come from the URL, and not from a setting. */
  readonly fromUrl: ReadonlyArray<TlsFile>
  readonly verify: "nothing" | "ca" | "full"
}

export interface Database extends Dialling {
  /** The table of the settings, such as "store" or "sinks.history". */
  readonly table: string
  /** Only PostgreSQL can have several. */
  readonly servers: ReadonlyArray<Server>
  readonly user: string
  readonly password: string
  readonly database: string
  readonly tls: DatabaseTls
  /** The methods of authentication that a PostgreSQL server may ask for. */
  readonly methods: ReadonlyArray<string> | undefined
  readonly role: ServerRole
  readonly parameters: ReadonlyMap<string, string>
  readonly warnings: ReadonlyArray<string>
}

/** A connection to a database failed before the server could report an error. */
export class ConnectFailed extends Error {
  readonly _tag = "ConnectFailed"
}

export interface TlsOptions {
  readonly rejectUnauthorized: boolean
  readonly ca: string | Array<string>
  readonly cert?: string
  readonly key?: string
  /** TLS does not treat an IP address as a server name. */
  readonly servername?: string
  readonly checkServerIdentity: typeof checkServerIdentity
}

export const keptAlive = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 }

/** The settings for TCP and TLS. Kafka's client dials with these too. */
type Reach = Pick<Database, "dialLimits" | "table" | "tls">

/** Fails if `[outbound]` refuses the server, or if a file for TLS cannot be read. */
export const databaseDialer = Effect.fnUntraced(function* (database: Reach, server: Server, use = database.tls.use) {
  const dialer = dialerTo(database.dialLimits, server)
  if (dialer instanceof DialRefused) return yield* Effect.fail(new ConnectFailed(dialer.message))
  return { dialer, tls: use === "disable" ? undefined : yield* tlsOptions(database, server) }
})

/** The files are read for each connection, so renewed certificates are used at once. */
const tlsOptions = Effect.fnUntraced(function* (
  { table, tls }: Reach,
  server: Server
): Effect.fn.Return<TlsOptions, ConnectFailed> {
  const [ca, cert, key] = yield* Effect.forEach(
    ["ca", "certificate", "key"] as const,
    (file) => contents(`${table}.${tls.fromUrl.includes(file) ? "url" : file}`, tls[file], file === "key")
  )
  const host = "path" in server ? "localhost" : server.name ?? server.host
  return {
    rejectUnauthorized: tls.verify !== "nothing",
    ca: ca ?? (tls.verify === "nothing" ? [] : systemCas()),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...(isIP(host) === 0 ? { servername: host } : {}),
    checkServerIdentity: (_, certificate) => tls.verify === "full" ? checkServerIdentity(host, certificate) : undefined
  }
})

const contents = (key: string, file: string, isKey: boolean): Effect.Effect<string | undefined, ConnectFailed> =>
  file === "" ? Effect.succeed(undefined) : Effect.flatMap(
    Effect.tryPromise({ try: () => readFile(file), catch: () => new ConnectFailed(`${key}: ${file} cannot be read`) }),
    (bytes) =>
      Effect.fromResult(
        Result.mapError(
          isKey ? decodeKey(bytes) : decodePem(bytes),
          ({ line, message }) => new ConnectFailed(`${key}: ${file}:${line}: ${message}`)
        )
      )
  )

/** Says what the operator can do about a handshake that has failed. */
export const handshakeAdvice = ({ table, tls }: Database): string => {
  if (tls.verify === "nothing") return `Check the parameters for TLS in ${table}.url`
  const skip = tls.ca !== "" && tls.verify === "full"
    ? "sslmode=verify-ca skips the check of the name"
    : `${table === "store" ? "sslmode=no-verify" : "sslmode=require with tls_verify = false"} skips the check`
  return `Name the server's CA with sslrootcert=FILE in ${table}.url, or in ${table}.ca. ${skip}`
}
