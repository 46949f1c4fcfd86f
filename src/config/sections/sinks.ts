// `[sinks.<name>]`: where message rules write their results, such as a database or a web service. Several rules can use
// one sink.
import type { Dialling } from "../../platform/outbound/addressGuard.ts"
import {
  addressWithoutPassword,
  choice,
  duration,
  filePath,
  integer,
  pemFile,
  secret,
  secretHeaders,
  size,
  trueOrFalse
} from "../settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableSchema, type ValuesOf } from "../table.ts"

export const sinkTypes = ["postgres", "mysql", "influx", "redis", "http", "file"] as const
export type SinkType = (typeof sinkTypes)[number]

const fields = {
  type: setting("type", choice(sinkTypes), "postgres", "required", "trust")`
    "postgres" (also Timescale), "mysql" (also MariaDB), "influx" (also other databases that read its line protocol),
    "redis", "http" or "file". Required.`,
  url: setting("url", addressWithoutPassword("postgres://user@host/database"), "")`
    The address, without a password: "postgres://user@host/database", "mysql://user@host/database", "redis://host",
    "http://host:8086/api/v2/write?org=o&bucket=b" for InfluxDB, or the address of a web service.`,
  password: setting("password", secret, "")`
    The password of a database, or the token of InfluxDB. "file://PATH" = a file with it.`,
  headers: setting("headers", secretHeaders, [])`
    For "http" and "influx": headers, as in ["X-Key: secret"]. Logs and dumps do not show the values.`,
  method: setting("method", choice(["post", "put"]), "post")`
    For "http": "post" or "put".`,
  body: setting("body", choice(["single", "list", "lines"]), "single")`
    For "http": "single" = a request for each result. "list" = one request with a list of results in JSON. "lines" = one
    request with a line for each result.`,
  tls: setting("tls", trueOrFalse, false, "trust")`
    For databases: true = connect with TLS. https:// addresses always use it.`,
  tlsVerify: setting("tls_verify", trueOrFalse, true, "trust")`
    false: any certificate of the server is accepted. Deno always checks those of https:// addresses.`,
  ca: setting("ca", pemFile, "")`
    A PEM file with the CAs that may sign the server's certificate. "" = those of the system.`,
  certificate: setting("certificate", pemFile, "")`
    A PEM file with a certificate for this broker. "" = none.`,
  key: setting("key", pemFile, "")`
    A PEM file with the private key of the certificate.`,
  path: setting("path", filePath(`a file, or "" for none`, "output"), "")`
    For "file": the path, relative to the data directory. Each result is one line of JSON.`,
  format: setting("format", choice(["auto", "text", "csv"]), "auto")`
    For "file": "csv" = values are escaped as cells, and a rule without a template writes its fields as columns. "text"
    = lines of JSON or of the template. "auto" = a template is CSV if the path ends with .csv or .tsv, or if the
    template looks like "\${a},\${b}".`,
  maxFileBytes: setting("max_file_size", size("64KiB", "1TiB"), "100MiB")`
    For "file": a new file begins at this size, {range}, and each day. The old file gets the date in its name.`,
  maxFiles: setting("max_files", integer(1, 10_000), 10)`
    For "file": how many files stay, {range}. The oldest one is deleted.`,
  batchSize: setting("batch_size", integer(1, 10_000), 1_000)`
    Results in one request, {range}.`,
  batchBytes: setting("batch_bytes", size("1KiB", "64MiB"), "1MiB")`
    The size of the results in one request, {range}. A larger result goes alone.`,
  batchMillis: setting("batch_time", duration("1ms", "1m", "0s"), "100ms")`
    How long a result waits for others to make a batch, {range}. "0s" = not at all.`,
  timeoutMillis: setting("timeout", duration("100ms", "10m"), "10s")`
    Time limit for one request, {range}.`,
  poolSize: setting("pool_size", integer(1, 64), 4)`
    Connections at the same time, {range}.`,
  retryMinMillis: setting("retry_min", duration("100ms", "1h"), "1s")`
    The first pause after a failure, {range}. It grows with each further failure.`,
  retryMaxMillis: setting("retry_max", duration("100ms", "1d"), "1m")`
    The longest pause between two attempts, {range}.`
}

export const sinkDefaults = defaultsOf(fields)

export const sinks = namedSection({
  example: "database",
  hasUniformTables: true,
  isLive: true,
  explanation: `
    Message rules write to sinks. Each table [sinks.NAME] is one database, web service or file, and several rules can
    use it.`,
  fields
}, tableSchema(fields, sinkDefaults))

export type SinkSettings = Named<ValuesOf<typeof fields>> & Dialling
