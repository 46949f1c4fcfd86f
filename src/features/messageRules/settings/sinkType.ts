// Each sink declares its settings and form in its `declaration.ts`. This file has their type, and the shared settings.
import type { DatabaseKind } from "../../../config/database/splitUrl.ts"
import {
  addressWithoutPassword,
  filePath,
  integer,
  pemFile,
  secret,
  secretHeaders,
  trueOrFalse
} from "../../../config/settingCodecs.ts"
import { type Fields, setting } from "../../../config/table.ts"

export const maxPoolSize = 64

/** The dashboard gets this as JSON. */
export interface SinkForm {
  /** The keys of the settings that the form shows first, each with an example or "". The first one is the target. */
  readonly usual: { readonly [key: string]: string }
  /** A pasted URL with one of these schemes and a password chooses this type. */
  readonly schemes?: ReadonlyArray<string>
  /** The form puts this after SELECT in a new message rule. Undefined: the usual fields. */
  readonly selection?: string
  /** True if its templates are no plain text, so that the template of another sink does not fit. */
  readonly hasOwnSyntax?: true
}

export type ColumnKind = "float" | "exact" | "boolean" | "json" | "text" | "time"

/** How the broker writes CREATE TABLE and INSERT for a SQL database. */
export interface TableDialect {
  readonly types: { readonly [Kind in ColumnKind]: string }
  readonly quote: string
  /** Converts milliseconds since 1970. */
  readonly time: (placeholder: string) => string
}

export interface SinkDeclaration<F extends Fields> {
  /** It follows the name in the explanation of `type`. */
  readonly note?: string
  /** The settings beside those that every sink has: some of `serverFields`, and its own. */
  readonly fields: F
  readonly form: SinkForm
  /** The check of the settings reads `url` as the URL of this database. */
  readonly database?: DatabaseKind
  readonly tables?: TableDialect
  /** The settings that may have placeholders for the fields of a result. */
  readonly templates?: ReadonlyArray<keyof F & string>
  /** The fields of a message that these templates can read even if SELECT does not name them. */
  readonly givenFields?: ReadonlyArray<string>
  /** Its sinks refuse the settings of other types, and those refuse its own. Types without it ignore each other's. */
  readonly isStrict?: boolean
}

export const sinkType = <F extends Fields>(declaration: SinkDeclaration<F>) => declaration

export const serverFields = {
  url: setting("url", "URL", addressWithoutPassword("postgres://user@host/database"), "")`
    The address, without a password: "postgres://user@host/database", "mysql://user@host/database", "redis://host",
    "http://host:8086/api/v2/write?org=o&bucket=b" for InfluxDB, or the address of a web service.`,
  password: setting("password", "Password", secret, "")`
    The password or the token for the server. InfluxDB takes a token. "file://PATH" = a file with it.`,
  headers: setting("headers", "Headers", secretHeaders, [])`
    The headers of each request; for "http" and "influx", as in ["X-Key: secret"]. Logs and dumps do not show the
    values.`,
  tls: setting("tls", "Use TLS", trueOrFalse, false, "trust")`
    Whether the broker connects to the server with TLS. An https:// address always uses it.`,
  tlsVerify: setting("tls_verify", "Verify the server's certificate", trueOrFalse, true, "trust")`
    Whether the broker checks the certificate of the server. false: any certificate of the server is accepted. Deno
    always checks those of https:// addresses.`,
  ca: setting("ca", "CA certificates", pemFile, "")`
    A PEM file with the CAs that may sign the server's certificate. "" = those of the system.`,
  certificate: setting("certificate", "Client certificate", pemFile, "")`
    A PEM file with a certificate for this broker. "" = none.`,
  key: setting("key", "Private key", pemFile, "")`
    A PEM file with the private key of the certificate.`,
  poolSize: setting("pool_size", "Connections", integer(1, maxPoolSize), 4)`
    Connections at the same time, {range}.`
}

const { headers, password, tls, ...others } = serverFields

export const databaseFields = { ...others, password, tls }
export const webFields = { ...others, headers }

/** A sink that writes files takes this as `path`. The library and a recovery broker then provide for its files. */
export const outputPath = setting("path", "Path", filePath(`a file, or "" for none`, "output"), "")`
  The path of the file, relative to the data directory. Each result is one line.`
