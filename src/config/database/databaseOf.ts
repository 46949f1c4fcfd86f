// Decides where and how the broker connects to a database, from its URL and the settings beside it. The checks of the
// settings and every connection use this result, and no driver reads the URL itself (docs/reference/databases.md).
// Neither the URL nor a setting switches off a protection that the other one asks for. The files of a stored URL stay
// in the folder `files`. An error begins with the key, and has no secret.
import { Result } from "effect"
import * as path from "node:path"
import type { Dialling } from "../../base/platform/outbound/addressGuard.ts"
import type { Database, DatabaseTls, ServerRole, TlsFile, TlsFiles } from "../../base/platform/outbound/Database.ts"
import { pathError } from "../guard/filesFolder.ts"
import { schemaOf } from "../storeUrl.ts"
import { readParameters, type Requested, type SslMode, stricter, tlsFiles } from "./readParameters.ts"
import { type DatabaseKind, splitUrl, type UrlParts } from "./splitUrl.ts"

export interface UrlSettings extends TlsFiles, Dialling {
  readonly url: string
  readonly tls: boolean
  readonly tlsVerify: boolean
}

const defaultModes = {
  postgres: "prefer",
  mysql: "prefer",
  redis: "disable",
  ldap: "disable",
  influx: "disable"
} as const
const tlsSchemes = ["rediss", "valkeys", "ldaps", "https"]

export const databaseOf = (kind: DatabaseKind, table: string, settings: UrlSettings): Result.Result<Database, string> =>
  Result.gen(function* () {
    const parts = yield* splitUrl(kind, settings.url)
    const parameters = kind === "postgres" ? parts.parameters : new Map<string, string>()
    const target = parameters.get("target_session_attrs")
    const role: ServerRole = target === "read-write" || target === "primary" ? target : "any"
    const requested = yield* readParameters(kind, parts, [
      ...table === "store" ? ["schema"] : [],
      ...role === target ? ["target_session_attrs"] : []
    ])
    if (!/^\d*$/.test(parameters.get("connect_timeout") ?? "")) {
      return yield* Result.fail("expected whole seconds in connect_timeout")
    }
    if (kind === "redis" && !/^\d*$/.test(parts.path)) {
      requested.warnings.push("the path is not a number, so the broker uses database 0. Write redis://host/0")
    }
    const tls = yield* tlsOf(kind, parts, requested, settings)
    return {
      table,
      servers: parts.servers,
      user: parameters.get("user") ?? parts.user,
      password: parameters.get("password") ?? parts.password,
      database: parameters.get("dbname") ?? parts.path,
      tls,
      methods: requested.methods,
      role,
      parameters,
      dialLimits: settings.dialLimits,
      warnings: requested.warnings.map((warning) => `${table}.url: ${warning}`)
    }
  }).pipe(Result.mapError((message) => `${table}.url: ${message}`))

export const storeDatabaseOf = (url: string, ca: string): Result.Result<Database, string> =>
  Result.filterOrFail(
    databaseOf("postgres", "store", { url, ca, certificate: "", key: "", tls: ca !== "", tlsVerify: true }),
    () => /^(?!pg_)[a-z_][a-z0-9_]{0,62}$/.test(schemaOf(url)),
    () =>
      "store.url: expected postgres://…?schema=name. The name has up to 63 small letters, digits and _, " +
      "and does not begin with a digit or pg_"
  )

/** The line of TOML that requires TLS. */
export const settingForTls = (kind: DatabaseKind): string =>
  kind === "influx" ? `url = "https://…"` : `${kind === "ldap" ? "start_tls" : "tls"} = true`

const isOnSocket = ({ servers }: UrlParts): boolean => servers.every((server) => "path" in server)

const modeOf = (kind: DatabaseKind, parts: UrlParts, { files, mode }: Requested, settings: UrlSettings): SslMode => {
  if (settings.tls) return stricter(mode, "require")
  if (tlsSchemes.includes(parts.scheme)) return mode === "no-verify" ? mode : stricter(mode, "require")
  if (mode === undefined && Object.keys(files).length > 0) {
    // A file asks for TLS. The clients of PostgreSQL and MySQL then verify no more than the CA that the URL names.
    return defaultModes[kind] === "disable" ? "require" : "no-verify"
  }
  if (isOnSocket(parts)) return mode ?? (kind === "mysql" ? "allow" : defaultModes[kind])
  // Without TLS these files would protect nothing.
  const hasFiles = settings.ca !== "" || settings.certificate !== ""
  return hasFiles && mode !== "no-verify" ? stricter(mode, "require") : mode ?? defaultModes[kind]
}

const tlsOf = (
  kind: DatabaseKind,
  parts: UrlParts,
  requested: Requested,
  settings: UrlSettings
): Result.Result<DatabaseTls, string> =>
  Result.gen(function* () {
    const mode = modeOf(kind, parts, requested, settings)
    const isOptional = mode === "allow" || mode === "prefer"
    const mustVerify = mode === "verify-ca" || mode === "verify-full"
    if (kind === "influx" && (parts.scheme === "http" ? mode !== "disable" : mustVerify && !settings.tlsVerify)) {
      return yield* Result.fail("a parameter or a setting asks for TLS. Write https://, and leave tls_verify on")
    }
    if (isOptional && defaultModes[kind] === "disable") {
      return yield* Result.fail("TLS cannot be optional with this server. Write sslmode=require or sslmode=disable")
    }
    // The files of the settings count only if something asks for TLS.
    const isAsked = mode !== "disable" && (!isOptional || requested.mode !== undefined)
    const files = isAsked ? yield* filesOf(requested, settings) : { ca: "", certificate: "", key: "" }
    const fromUrl = tlsFiles.filter((file) => files[file] !== "" && settings[file] === "")
    // Everybody can get a certificate from the CAs of the system, so only its name proves something.
    const verify = mode === "verify-full" || (mode === "verify-ca" && files.ca === "") ||
        (mode === "require" && settings.tlsVerify)
      ? "full"
      : mustVerify || requested.files.ca !== undefined || (files.ca !== "" && settings.tlsVerify)
      ? "ca"
      : "nothing"
    // PostgreSQL has no TLS on a socket file, and psql ignores sslmode there.
    const isLocal = isOnSocket(parts) && kind === "postgres" && !settings.tls
    const use = isLocal ? "disable" : isOptional || mode === "disable" ? mode : "require"
    if (use !== "require" && settings.ca !== "") {
      requested.warnings.push("a socket file needs no TLS, so ca is ignored. Remove it")
    }
    return { ...files, fromUrl, use, verify } as const
  })

const filesOf = ({ files, warnings }: Requested, settings: UrlSettings): Result.Result<TlsFiles, string> => {
  const fileOf = (file: TlsFile): Result.Result<string, string> => {
    const named = files[file]
    if (named === undefined || named.path === settings[file]) return Result.succeed(settings[file])
    if (settings[file] !== "") {
      warnings.push(`the setting ${file} takes precedence over ${named.parameter}. Remove one of them`)
      return Result.succeed(settings[file])
    }
    if (settings.dialLimits === undefined) return Result.succeed(named.path)
    const { folder } = settings.dialLimits
    if (folder === undefined) return Result.fail(`${named.parameter}: use the setting ${file}`)
    const error = pathError(folder, named.path, "pem")
    return error === undefined
      ? Result.succeed(path.join(folder, named.path))
      : Result.fail(`${named.parameter}: ${error}`)
  }
  return Result.filterOrFail(
    Result.all({ ca: fileOf("ca"), certificate: fileOf("certificate"), key: fileOf("key") }),
    ({ certificate, key }) => (files.certificate ?? files.key) === undefined || (certificate !== "" && key !== ""),
    () => "a client certificate needs its key. Write both sslcert and sslkey"
  )
}
