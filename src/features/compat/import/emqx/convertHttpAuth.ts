// Converts the HTTP authenticator of EMQX 5, and the plugin emqx_auth_http of EMQX 4, to `[auth_http]`. Plain
// code without I/O. The service gets the same fields as before, and `response_format` reads its responses as EMQX did.
// A request that emqttd cannot send closes what it has protected.
import type { Conversion, ForeignLine, Gate } from "../Conversion.ts"
import { type FlatSetting, flatSetting } from "../flatSettings.ts"
import type { Installation } from "./Installation.ts"
import { duration, items, limit, none, number } from "./keys.ts"

export interface HttpAuth {
  /** The lines that are left for the other converters. */
  readonly rest: ReadonlyArray<FlatSetting>
  /** The line with the URL that decides about logins. */
  readonly logins?: ForeignLine | undefined
  /** The line with the URL that decides about topics. */
  readonly topics?: ForeignLine | undefined
}

export const httpPlugin = /\bemqx?_auth_http\b/

export const convertHttpAuth = (to: Conversion, lines: ReadonlyArray<FlatSetting>, home: Installation): HttpAuth =>
  home.release >= 5 ? convertAuthenticator(to, lines, home) : convertPlugin(to, lines, home)

/** A parameter or a header. Its value has the placeholders of emqttd, or is undefined if one has no equivalent. */
interface Field {
  readonly name: string
  readonly value: string | undefined
  readonly line: ForeignLine
}

/** The lines below one key. `closeRest` closes for each line that nobody has asked for. */
class Keys {
  readonly #lines: ReadonlyArray<FlatSetting>
  readonly #prefix: string
  readonly #asked = new Set<FlatSetting>()

  constructor(lines: ReadonlyArray<FlatSetting>, prefix: string) {
    this.#lines = lines.filter(({ key }) => key.startsWith(prefix))
    this.#prefix = prefix
  }

  /** The name of each result is the pattern's group. */
  matching(pattern: RegExp): ReadonlyArray<{ readonly name: string; readonly line: FlatSetting }> {
    return this.#lines.flatMap((line) => {
      const found = pattern.exec(line.key.slice(this.#prefix.length))
      if (found === null) return []
      this.#asked.add(line)
      return [{ name: found[1] ?? "", line }]
    })
  }

  /** `keys` are the spellings of one key. The last line counts, and an empty value counts as none. */
  get(...keys: ReadonlyArray<string>): FlatSetting | undefined {
    const line = this.matching(new RegExp(`^(?:${keys.join("|").replaceAll(".", "\\.")})$`)).at(-1)?.line
    return line?.value === "" ? undefined : line
  }

  closeRest(to: Conversion): void {
    this.matching(tuning)
    for (const line of this.#lines.filter((one) => !this.#asked.has(one))) {
      to.close("authentication", line, "auth_http has no equivalent; remove the line if the service works without it")
    }
  }
}

/** These keys tune the HTTP client of Erlang. */
const tuning =
  /^(?:(?:request\.)?(?:connect_timeout|retry_\w+)|enable_pipelining|max_retries|max_inactive|pool_type|ssl\.(?:enable|depth|hibernate_after|log_level|reuse_sessions|secure_renegotiate|middlebox_comp_mode|partial_chain|user_lookup_fun|server_name_indication|(?:versions|ciphers)(?:\.\d+)?))$/

const placeholders5 = new Map([
  ["clientid", "%c"],
  ["username", "%u"],
  ["password", "%P"],
  ["peerhost", "%a"],
  ["cert_common_name", "%C"],
  ["cert_subject", "%d"]
])

const template5 = (text: string): string | undefined => {
  const parts = text.split(/\$\{([^}]*)\}/).map((part, index) =>
    index % 2 === 0 ? part.replaceAll("%", "%%") : placeholders5.get(part)
  )
  return parts.includes(undefined) ? undefined : parts.join("")
}

/** Converts the first authenticator with the back end "http". Any other one still closes the authentication. */
const convertAuthenticator = (to: Conversion, lines: ReadonlyArray<FlatSetting>, home: Installation): HttpAuth => {
  const prefix = lines.filter(({ key, value }) => /^authentication\.(?:\d+\.)?backend$/.test(key) && value === "http")
    .map(({ key }) => key.slice(0, -"backend".length))
    .find((one) => lines.some(({ key, value }) => key === `${one}mechanism` && value === "password_based"))
  const keys = new Keys(lines, prefix ?? "")
  const url = keys.get("url")
  if (prefix === undefined || url === undefined) return { rest: lines }
  keys.get("backend", "mechanism")
  const enable = keys.get("enable")
  if (enable !== undefined && enable.value !== "true") to.close("authentication", enable, "expected true or false")
  const precondition = keys.get("precondition")
  if (precondition !== undefined) to.close("authentication", precondition, "auth_http is asked about every client")
  const fields = (pattern: RegExp) =>
    keys.matching(pattern).map(({ line, name }) => ({ name, line, value: template5(line.value) }))
  const headers = writeRequest(to, "auth_req", {
    url: { name: "", line: url, value: template5(url.value) },
    method: keys.get("method"),
    params: fields(/^body\.([^.]+)$/),
    headers: [
      { name: "accept", value: "application/json", line: url },
      { name: "content-type", value: "application/json", line: url },
      ...fields(/^headers\.(.+)$/)
    ]
  })
  writeClient(to, keys, home, { format: "emqx5", headers, url, timeout: keys.get("request_timeout") })
  return { rest: lines.filter(({ key }) => !key.startsWith(prefix)), logins: url }
}

/** The file of the plugin comes with these parameters. */
const usualParams = {
  auth_req: "clientid=%c,username=%u,password=%P",
  super_req: "clientid=%c,username=%u",
  acl_req: "access=%A,username=%u,clientid=%c,ipaddr=%a,topic=%t,mountpoint=%m"
}

type RequestName = keyof typeof usualParams

/** The plugin replaces a placeholder only if it is the whole value. Its %r is the protocol, and %m the mount point. */
const template4 = (value: string, hasMountpoint: boolean): string | undefined => {
  if (/^%[ucaPCdAt]$/.test(value)) return value
  if (value === "%r") return "mqtt"
  if (value === "%m") return hasMountpoint ? undefined : "undefined"
  return /^%[a-z]$/i.test(value) ? undefined : value.replaceAll("%", "%%")
}

const convertPlugin = (to: Conversion, lines: ReadonlyArray<FlatSetting>, home: Installation): HttpAuth => {
  const keys = new Keys(lines, "auth.http.")
  const urlOf = (name: RequestName) => keys.get(name, `${name}.url`)
  const [logins, topics] = [urlOf("auth_req"), urlOf("acl_req")]
  const isLoaded = lines.some(({ key, value }) => key === "loaded_plugins" && httpPlugin.test(value))
  const first = logins ?? topics
  if (!isLoaded || first === undefined) return { rest: lines }
  const hasMountpoint = lines.some(({ key, value }) => key.endsWith(".mountpoint") && value !== "")
  const constants = (pattern: RegExp) =>
    keys.matching(pattern).map(({ line, name }) => ({ name, line, value: line.value.replaceAll("%", "%%") }))
  let headers: ReadonlyArray<string> | undefined
  for (const name of ["auth_req", "super_req", "acl_req"] as const) {
    const [url, method, params] = [urlOf(name), keys.get(`${name}.method`), keys.get(`${name}.params`)]
    const contentType = keys.get(`${name}.content_type`, `${name}.headers.content_type`)
    const ownHeaders = constants(new RegExp(`^(?:header|${name}\\.headers)\\.(?!content_type$)(.+)$`))
    if (url === undefined) continue
    const sent = writeRequest(to, name, {
      url: { name: "", line: url, value: url.value.replace(/^(?!\w+:\/\/)/, "http://").replaceAll("%", "%%") },
      method,
      params: items(params?.value ?? usualParams[name]).map((pair) => {
        const [key = "", ...value] = pair.split("=")
        return { name: key, line: params ?? url, value: template4(value.join("="), hasMountpoint) }
      }),
      headers: [
        { name: "content-type", value: contentType?.value ?? "x-www-form-urlencoded", line: contentType ?? url },
        ...ownHeaders
      ]
    })
    headers ??= sent
    if (sent.join("\n") !== headers.join("\n")) {
      to.close(gateOf(name), url, "all requests have the same auth_http.headers, but this one needs others")
    }
  }
  if (topics !== undefined) {
    to.note(topics, `a topic is denied while the service fails. EMQX asks on, like auth_http.acl_on_failure = "ignore"`)
  }
  const timeout = keys.get("timeout", "request.timeout")
  writeClient(to, keys, home, { format: "emqx4", headers: headers ?? [], url: first, timeout })
  const rest = lines.filter(({ key }) => !key.startsWith("auth.http.")).map((line) =>
    line.key === "loaded_plugins" ? flatSetting(line.location, line.key, line.value.replace(httpPlugin, "")) : line
  )
  return { rest, logins, topics }
}

const gateOf = (name: RequestName): Gate => name === "acl_req" ? "authorization" : "authentication"

interface Request {
  readonly url: Field
  readonly method: FlatSetting | undefined
  readonly params: ReadonlyArray<Field>
  /** A later one replaces an earlier one of its name. */
  readonly headers: ReadonlyArray<Field>
}

const methods = new Map([["json", "json"], ["x-www-form-urlencoded", "post"]])

/** Returns the headers that emqttd does not set by itself. */
const writeRequest = (to: Conversion, name: RequestName, request: Request): ReadonlyArray<string> => {
  const { method, params, url } = request
  const close = (line: ForeignLine, why: string) => to.close(gateOf(name), line, why)
  for (const { line, value } of [url, ...params, ...request.headers]) {
    if (value === undefined) close(line, "auth_http has no such placeholder; see docs/reference/import.md")
  }
  for (const { line, name: key, value = "" } of params) {
    if (/[,=]/.test(key) || /,|\s$/.test(value)) close(line, "a parameter of auth_http cannot have this text")
  }
  const headers = new Map(request.headers.map((header) => [header.name.toLowerCase(), header]))
  const { line = url.line, value: type = "" } = headers.get("content-type") ?? {}
  const verb = method?.value.toLowerCase() ?? "post"
  const converted = verb === "get" ? verb : methods.get(type.replace(/^application\/|;.*/g, ""))
  if (verb !== "get" && verb !== "post") close(method ?? line, "expected get or post")
  else if (converted === undefined) close(line, "auth_http sends only JSON or a form")
  to.set(`auth_http.${name}`, url.value ?? "", url.line)
  to.set(`auth_http.${name}_method`, converted ?? "post", method)
  to.set(`auth_http.${name}_params`, params.map((one) => `${one.name}=${one.value ?? ""}`).join(","), params[0]?.line)
  return [...headers].filter(([key]) => !/^(?:connection|content-type|keep-alive)$/.test(key))
    .map(([key, { value = "" }]) => `${key}: ${value}`).toSorted()
}

interface Client {
  readonly format: "emqx4" | "emqx5"
  readonly headers: ReadonlyArray<string>
  readonly url: FlatSetting
  readonly timeout: FlatSetting | undefined
}

/** Writes the settings that all requests share. */
const writeClient = (to: Conversion, keys: Keys, home: Installation, client: Client): void => {
  const { format, headers, timeout, url } = client
  to.source("auth_http", url)
  to.set("auth_http.response_format", format)
  if (headers.length > 0) to.set("auth_http.headers", headers)
  to.setNearest("auth_http.timeout", limit(duration)(timeout?.value ?? "5s"), timeout ?? url)
  if (timeout !== undefined) to.set("authentication.timeout", to.get("auth_http.timeout"), timeout)
  const poolSize = keys.get("pool_size")
  if (poolSize !== undefined) to.setNearest("auth_http.pool_size", number(poolSize.value), poolSize)
  const [ca, verify, certificate] = [keys.get("ssl.cacertfile"), keys.get("ssl.verify"), keys.get("ssl.certfile")]
  keys.get("ssl.keyfile", "ssl.password")
  if (["auth_req", "super_req", "acl_req"].some((name) => /^https:/i.test(String(to.get(`auth_http.${name}`))))) {
    if (ca !== undefined) to.set("auth_http.ca", home.find(ca.value) ?? ca.value, ca)
    if (verify === undefined || verify.value === "verify_none" || none.test(verify.value)) {
      to.note(verify ?? url, "emqttd always verifies the certificate of the service; name its CA in auth_http.ca")
    }
    if (certificate !== undefined) to.close("authentication", certificate, "auth_http sends no client certificate")
  }
  if (home.published !== undefined) to.note(url, "this address is that within the containers; correct it for the host")
  keys.closeRest(to)
}
