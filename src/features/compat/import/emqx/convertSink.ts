// Converts an action of EMQX that writes to a web service, a database or Kafka, with its connector, to a sink and a
// template. Plain code without I/O.
import { InputError } from "../../../../base/std/InputError.ts"
import { maxPoolSize } from "../../../messageRules/index.ts"
import { type Action, type ConvertedSink, payloadChange, tlsFilesOf } from "./Action.ts"
import { kafkaSink } from "./convertKafka.ts"
import type { Section } from "./Section.ts"

type Convert = (action: Action) => ConvertedSink | InputError

const tlsOf = (connector: Section, isSecure: boolean): Record<string, unknown> => {
  if (isSecure) return { tls_verify: connector.get("ssl.verify") === "verify_peer", ...tlsFilesOf(connector) }
  connector.at("ssl").skip()
  return {}
}

const withPassword = (password = ""): Record<string, string> => password === "" ? {} : { password }

/** The HTTP client sets these headers itself. */
const ofTransport = /^(?:connection|keep-alive|content-length|transfer-encoding)$/

const http: Convert = ({ connector, parameters }) => {
  const method = parameters.get("method") ?? "post"
  if (method !== "post" && method !== "put") {
    return new InputError(`a sink sends POST or PUT, not ${method.toUpperCase()}`)
  }
  const [base = "", path = ""] = [connector.get("url"), parameters.get("path")]
  const joined = path === "" || path.startsWith("?")
    ? base + path
    : `${base.replace(/\/$/, "")}/${path.replace(/^\//, "")}`
  const url = /^\w+:\/\//.test(joined) ? joined : `http://${joined}`
  const headers = new Map([["content-type", "application/json"]])
  for (const { name, value = "" } of [connector, parameters].flatMap((one) => one.at("headers").parts)) {
    if (!ofTransport.test(name.toLowerCase())) headers.set(name.toLowerCase(), value)
  }
  const template = parameters.get("body") ?? ""
  connector.get("ssl.enable")
  return {
    settings: {
      type: "http",
      url,
      method,
      headers: [...headers].map(([name, value]) => `${name}: ${value}`),
      ...tlsOf(connector, url.startsWith("https:"))
    },
    template,
    changes: [
      ...(url.includes("${") ? [`values in the address are escaped, so "/" becomes %2F`] : []),
      ...[payloadChange(template) ?? []].flat()
    ]
  }
}

/** `details` has the address and the login. */
const databaseOf = (type: string, connector: Section, details: Section): Record<string, unknown> => {
  const [user = "", database = ""] = [details.get("username"), details.get("database")].map((one) =>
    encodeURIComponent(one ?? "")
  )
  const isSecure = connector.isOn("ssl.enable", false)
  return {
    type,
    url: `${type}://${user === "" ? "" : `${user}@`}${details.get("server") ?? "127.0.0.1"}/${database}`,
    ...withPassword(details.get("password")),
    ...(isSecure ? { tls: true } : {}),
    ...tlsOf(connector, isSecure)
  }
}

/** A value is a parameter, so it needs no quotes. The other branches skip longer texts and names. */
const quotedPlaceholder = /(["'])(\$\{[^{}]*\})\1(?!\1)|'(?:[^']|'')*'|"(?:[^"]|"")*"/g

const sql = (type: "postgres" | "mysql"): Convert => ({ connector, parameters }) => {
  const statement = parameters.get("sql")
  if (statement === undefined) return new InputError("the action has no sql")
  // A missing value is always NULL here.
  if (parameters.at("undefined_vars_as_null").value === "true") parameters.at("undefined_vars_as_null").skip()
  const template = statement.trim().replace(quotedPlaceholder, (whole, _, inner?: string) => inner ?? whole)
  return { settings: databaseOf(type, connector, connector), template, changes: [] }
}

/** The newer connectors of some types have their details in a table of its own. */
const detailsOf = (connector: Section): Section =>
  connector.at("parameters").exists ? connector.at("parameters") : connector

/** Within double quotes, two of them stand for one. Those of a placeholder stay as they are. */
const quotedWord = (word: string): string =>
  /[\s"']|^$|^[[{]/.test(word) ? `"${word.replace(/\$\{[^{}]*\}|"/g, (found) => found === `"` ? `""` : found)}"` : word

const redis: Convert = ({ connector, parameters }) => {
  const details = detailsOf(connector)
  parameters.get("redis_type")
  if ((details.get("redis_type") ?? "single") !== "single") {
    return new InputError("a sink writes to a single server of Redis only")
  }
  const words = parameters.at("command_template").parts.map(({ value = "" }) => value)
  const template = words.map(quotedWord).join(" ")
  return { settings: databaseOf("redis", connector, details), template, changes: [] }
}

const influx: Convert = ({ connector, parameters }) => {
  const details = detailsOf(connector)
  const line = (parameters.get("write_syntax") ?? "").trim()
  const hasTime = /\s(?:\$\{[^{}]*\}|\d+)$/.test(line.replace(/"[^"]*"/g, `""`))
  // EMQX takes the time of the message, which is in milliseconds, unless the line has another one.
  const given = parameters.get("precision") ?? "ms"
  const precision = !hasTime || line.endsWith(" ${timestamp}") ? "ms" : given
  const isSecure = connector.isOn("ssl.enable", false)
  const server = connector.get("server") ?? "127.0.0.1"
  const origin = `${isSecure ? "https" : "http"}://${server}${/:\d+$/.test(server) ? "" : ":8086"}`
  const [bucket, org = "", db = "", user = "", password = ""] = ["bucket", "org", "database", "username", "password"]
    .map((key) => details.get(key))
  details.get("influxdb_type")
  if (password.startsWith("file://")) {
    return new InputError("its password is in a file, but the sink needs it within a header")
  }
  const url = bucket === undefined
    ? `${origin}/write?${new URLSearchParams({ db, precision: precision === "us" ? "u" : precision })}`
    : `${origin}/api/v2/write?${new URLSearchParams({ org, bucket, precision })}`
  const login = `authorization: Basic ${Buffer.from(`${user}:${password}`).toString("base64")}`
  return {
    settings: {
      type: "influx",
      url,
      ...withPassword(details.get("token")),
      ...(user === "" ? {} : { headers: [login] }),
      ...tlsOf(connector, isSecure)
    },
    template: hasTime ? line : `${line} \${timestamp}`,
    changes: []
  }
}

const types: ReadonlyArray<readonly [name: RegExp, convert: Convert]> = [
  [/^http$/, http],
  [/^(?:pgsql|timescale|matrix)$/, sql("postgres")],
  [/^mysql$/, sql("mysql")],
  [/^redis(?:_single)?$/, redis],
  [/^influxdb(?:_api_v[12])?$/, influx],
  [/^(?:kafka|confluent|azure_event_hub)_producer$/, kafkaSink]
]

const withPoolSize = (sink: ConvertedSink, { connector }: Action): ConvertedSink => {
  const text = sink.settings["type"] === "kafka"
    ? undefined
    : connector.get("pool_size") ?? detailsOf(connector).get("pool_size")
  const given = Number(text)
  if (!Number.isInteger(given)) return sink
  const pool_size = Math.max(1, Math.min(given, maxPoolSize))
  const changes = pool_size === given ? [] : [`pool_size is ${pool_size}, the nearest value that a sink accepts`]
  return { ...sink, settings: { ...sink.settings, pool_size }, changes: [...sink.changes, ...changes] }
}

export const convertSink = (action: Action): ConvertedSink | InputError => {
  const sink = types.find(([name]) => name.test(action.type))?.[1](action) ??
    new InputError(`emqttd has no sink of the type ${action.type}`)
  return sink instanceof InputError ? sink : withPoolSize(sink, action)
}
