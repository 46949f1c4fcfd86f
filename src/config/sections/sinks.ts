// `[sinks.<name>]`: where message rules write their results, such as a database or a web service. Several rules can use
// one sink.
import { addressText, choice, duration, filePath, integer, secret, size, truth } from "../settingCodecs.ts"
import { noSecret, type Secret } from "../Secret.ts"
import type { Fields } from "../table.ts"
import { secretHeaders } from "./authHttp.ts"

export const sinkTypes = ["postgres", "mysql", "influx", "redis", "http", "file"] as const
export type SinkType = (typeof sinkTypes)[number]

export interface SinkSettings {
  /** The name in `[sinks.<name>]`: letters, digits, `_` and `-`. */
  readonly name: string
  readonly type: SinkType
  /** Without a password. "" for a file. */
  readonly url: string
  /** The password of a database, or the token of InfluxDB. */
  readonly password: Secret
  /** "name: value". For HTTP and InfluxDB. Secret. */
  readonly headers: ReadonlyArray<Secret>
  readonly method: "post" | "put"
  /**
   * For HTTP. "single" sends a request for each result. "list" sends a JSON list, and "lines" a line for each result.
   */
  readonly body: "single" | "list" | "lines"
  readonly tls: boolean
  readonly tlsVerify: boolean
  readonly ca: string
  readonly certificate: string
  readonly key: string
  /** For a file: its path. Relative to the data directory. */
  readonly path: string
  /** For a file. "auto" is "csv" if the path or the template looks like it, and "text" otherwise. */
  readonly format: "auto" | "text" | "csv"
  /** The file is renamed when it reaches this size, or when a new day begins. */
  readonly maxFileBytes: number
  readonly maxFiles: number
  /** The limit of results in one request, and how long the first result waits for more. */
  readonly batchSize: number
  readonly batchMillis: number
  /** A batch ends at this size, because servers limit their requests. A larger result goes alone. */
  readonly batchBytes: number
  readonly timeoutMillis: number
  readonly poolSize: number
  /** The first and the longest pause between two attempts. */
  readonly retryMinMillis: number
  readonly retryMaxMillis: number
}

export const sinkDefaults: Omit<SinkSettings, "name" | "type"> = {
  url: "",
  password: noSecret,
  headers: [],
  method: "post",
  body: "single",
  tls: false,
  tlsVerify: true,
  ca: "",
  certificate: "",
  key: "",
  path: "",
  format: "auto",
  maxFileBytes: 100 * 1024 * 1024,
  maxFiles: 10,
  batchSize: 1_000,
  batchMillis: 100,
  batchBytes: 1024 * 1024,
  timeoutMillis: 10_000,
  poolSize: 4,
  retryMinMillis: 1_000,
  retryMaxMillis: 60_000
}

const file = filePath(`a file, or "" for none`)

/** The password has a setting of its own, so an address may be shown. */
const isAddress = (value: string): boolean => {
  if (value === "") return true
  if (!URL.canParse(value)) return false
  return new URL(value).password === ""
}

export const sink: Fields<Omit<SinkSettings, "name">> = {
  type: ["type", choice(sinkTypes)],
  url: ["url", addressText("an address without a password", isAddress)],
  password: ["password", secret],
  headers: ["headers", secretHeaders],
  method: ["method", choice(["post", "put"])],
  body: ["body", choice(["single", "list", "lines"])],
  tls: ["tls", truth],
  tlsVerify: ["tls_verify", truth],
  ca: ["ca", file],
  certificate: ["certificate", file],
  key: ["key", file],
  path: ["path", file],
  format: ["format", choice(["auto", "text", "csv"])],
  maxFileBytes: ["max_file_size", size(64 * 1024, 1024 ** 4)],
  maxFiles: ["max_files", integer(1, 10_000)],
  batchSize: ["batch_size", integer(1, 10_000)],
  batchBytes: ["batch_bytes", size(1024, 64 * 1024 * 1024)],
  batchMillis: ["batch_time", duration({ minimum: "1ms", maximum: "1m", zero: true })],
  timeoutMillis: ["timeout", duration({ minimum: "100ms", maximum: "10m" })],
  poolSize: ["pool_size", integer(1, 64)],
  retryMinMillis: ["retry_min", duration({ minimum: "100ms", maximum: "1h" })],
  retryMaxMillis: ["retry_max", duration({ minimum: "100ms", maximum: "1d" })]
}
