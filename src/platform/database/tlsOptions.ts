// The options of TLS for a connection to a database. The files are read for each connection, so renewed certificates are
// used at once.
import { Effect, Result } from "effect"
import { readFile } from "node:fs/promises"
import { isIP } from "node:net"
import { checkServerIdentity } from "node:tls"
import type { Database } from "../../config/database/databaseOf.ts"
import { tlsFiles } from "../../config/database/readParameters.ts"
import type { Server } from "../../config/database/splitUrl.ts"
import { decodePem } from "../../config/decodeText.ts"
import { systemCas } from "../systemCas.ts"
import { ConnectFailed } from "./ConnectFailed.ts"

export interface TlsOptions {
  readonly rejectUnauthorized: boolean
  readonly ca: string | Array<string>
  readonly cert?: string
  readonly key?: string
  /** TLS does not treat an IP address as a server name. */
  readonly servername?: string
  readonly checkServerIdentity: typeof checkServerIdentity
}

export const tlsOptions = Effect.fnUntraced(function* (
  { table, tls }: Database,
  server: Server
): Effect.fn.Return<TlsOptions, ConnectFailed> {
  const [ca, cert, key] = yield* Effect.forEach(
    tlsFiles,
    (file) => contents(`${table}.${tls.fromUrl.includes(file) ? "url" : file}`, tls[file])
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

const contents = (key: string, file: string): Effect.Effect<string | undefined, ConnectFailed> =>
  file === "" ? Effect.succeed(undefined) : Effect.flatMap(
    Effect.tryPromise({ try: () => readFile(file), catch: () => new ConnectFailed(`${key}: ${file} cannot be read`) }),
    (bytes) =>
      Effect.fromResult(
        Result.mapError(
          decodePem(bytes),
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
