// Reads the response of an HTTP service. The modern form is JSON: {"result": "allow" | "deny" | "ignore", …}. The form
// of the original emqttd is the status alone, with the body "ignore" for an unknown client. Only an empty body or a
// known yes allows, and a response that is not understood is a failure. The other formats follow other brokers.
import { Predicate } from "effect"
import { deepestJson, JsonError, readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { InputError } from "../../../base/std/InputError.ts"
import type { AuthHttpSettings } from "../../../config/sections/authenticators/http.ts"
import type { HttpResponse } from "../../http/HttpBackend.ts"

export interface HttpVerdict {
  readonly result: "allow" | "deny" | "ignore"
  /** Undefined if the response does not say. */
  readonly superuser: boolean | undefined
  /** The user name as the service spells it. Undefined if the response has none. */
  readonly userName: string | undefined
  /** The access rules as they came. Undefined if the response has none. */
  readonly acl: unknown
  /** In ms since 1970. Undefined means never. */
  readonly expiresAt: number | undefined
  /** The value of `auth_http.tenant_field`, as it came. */
  readonly tenant?: unknown
}

const plain = (result: HttpVerdict["result"]): HttpVerdict => ({
  result,
  superuser: undefined,
  userName: undefined,
  acl: undefined,
  expiresAt: undefined
})

/** HttpBackend has handled the statuses that mean a failure. */
export const verdictOf = (
  response: HttpResponse,
  tenantField = "",
  format: AuthHttpSettings["responseFormat"] = "auto"
): HttpVerdict | InputError => {
  if (format === "emqx4") return asEmqx4(response, tenantField)
  if (format === "emqx5") return asEmqx5(response, tenantField)
  if (response.status >= 400) return plain("deny")
  // This also removes a byte-order mark.
  const body = response.body.trim()
  // Services often send JSON with another content type, such as PHP's text/html, or a plain word as JSON.
  const json = readRoundedJson(body)
  if (json instanceof JsonError) {
    if (json.isTooDeep) return new InputError(`the JSON response is nested deeper than ${deepestJson} levels`)
    // A damaged JSON object might have said "deny".
    if (body.startsWith("{") || (response.isJson && /^[["]/.test(body))) {
      return new InputError("the response is no JSON")
    }
  }
  const content = json instanceof JsonError ? body : json
  if (format === "go_auth") return asGoAuth(body, content)
  if (body === "") return plain("allow")
  return ofContent(content, tenantField) ?? (format === "status" ? plain("allow") : unclear(content))
}

const words = new Map<string, HttpVerdict["result"]>([
  ["allow", "allow"],
  ["ok", "allow"],
  ["true", "allow"],
  ["deny", "deny"],
  ["false", "deny"],
  ["ignore", "ignore"]
])

const modernKeys = ["result", "is_superuser", "user_name", "acl", "expire_at"]

/** Go reads the keys of JSON in any case, so services for mosquitto-go-auth write both "ok" and "Ok". */
const isFlag = (key: string): boolean => /^(?:ok|allow|allowed)$/i.test(key)

/** Returns undefined if the body says nothing that the broker knows. */
const ofContent = (content: unknown, tenantField: string): HttpVerdict | InputError | undefined => {
  if (typeof content === "string" || typeof content === "boolean") {
    const result = words.get(String(content).trim().toLowerCase())
    return result && plain(result)
  }
  if (!Predicate.isObject(content)) return undefined
  const fields = Object.entries(content)
  const flags = fields.filter(([key]) => isFlag(key))
  if (flags.some(([, value]) => value === false) && content["result"] !== "ignore") return plain("deny")
  if (modernKeys.some((key) => Object.hasOwn(content, key))) return ofJson(content, tenantField)
  // Any further field might be the real verdict, as in {"ok": true, "valid": false}.
  const isYes = ([key, value]: readonly [string, unknown]) =>
    isFlag(key) ? value === true : key.toLowerCase() === "error" && (value ?? "") === ""
  return flags.length > 0 && fields.every(isYes) ? plain("allow") : undefined
}

const isMarkup = (content: unknown): boolean => typeof content === "string" && content.startsWith("<")

/** Names only the kind of body, because a service may repeat the password in it. */
const unclear = (content: unknown): InputError => {
  const kind = isMarkup(content) ? "an HTML or XML page" : typeof content === "string" ? "a text" : "JSON"
  return new InputError(
    `the response is ${kind} that says neither yes nor no. Let the service respond with {"result": "allow"} or ` +
      `{"result": "deny"}, or set auth_http.response_format`
  )
}

/** The response modes "json" and "text" of mosquitto-go-auth. In both, an empty body is no yes. */
const asGoAuth = (body: string, content: unknown): HttpVerdict | InputError => {
  if (isMarkup(content)) return unclear(content)
  if (!Predicate.isObject(content)) return plain(body === "ok" ? "allow" : "deny")
  const flags = Object.entries(content).filter(([key]) => key.toLowerCase() === "ok")
  return plain(flags.length > 0 && flags.every(([, value]) => value === true) ? "allow" : "deny")
}

/** Returns the fields of a JSON object, and none for any other text. */
const fieldsOf = (body: string): ReadonlyMap<string, unknown> => {
  const json = readRoundedJson(body.trim())
  return new Map(json instanceof JsonError || !Predicate.isObject(json) ? [] : Object.entries(json))
}

/** With such a field, EMQX confines the client. The broker cannot, so it must not let the client in. */
const confining = (fields: ReadonlyMap<string, unknown>, name: string): InputError | undefined =>
  (fields.get(name) ?? "") === "" ? undefined : new InputError(`the broker cannot apply "${name}" of the response`)

const asEmqx4 = ({ body, status }: HttpResponse, tenantField: string): HttpVerdict | InputError => {
  if (status !== 200) return plain("deny")
  if (body.trim() === "ignore") return plain("ignore")
  const fields = fieldsOf(body)
  return confining(fields, "mountpoint") ?? { ...plain("allow"), tenant: fields.get(tenantField) }
}

const asEmqx5 = ({ body, isJson, status }: HttpResponse, tenantField: string): HttpVerdict | InputError => {
  if (status !== 200) return plain(status === 204 ? "allow" : "ignore")
  // EMQX also reads a form. Its "allow" may come with further fields, so only its "deny" counts.
  if (!isJson) return plain(new URLSearchParams(body).get("result") === "deny" ? "deny" : "ignore")
  const fields = fieldsOf(body)
  const result = fields.get("result")
  if (result !== "allow") return plain(result === "deny" ? result : "ignore")
  const flag = fields.get("is_superuser")
  const isSuperuser = flag === undefined ? undefined : [true, "true", 1, "1"].some((yes) => yes === flag)
  const json = { ...Object.fromEntries(fields), is_superuser: isSuperuser, user_name: undefined }
  return confining(fields, "clientid_override") ?? ofJson(json, tenantField)
}

/** Many APIs wrap each successful response in {"result": "ok"}. */
const results = new Map<unknown, HttpVerdict["result"]>([
  ["allow", "allow"],
  ["ok", "allow"],
  ["deny", "deny"],
  ["ignore", "ignore"]
])

const ofJson = (json: object, tenantField: string): HttpVerdict | InputError => {
  const field = (name: string): unknown => Object.entries(json).find(([key]) => key === name)?.[1]
  // "error" does not say that the password is wrong. As a failure, it lets the client try again.
  if (field("result") === "error") return new InputError(`the service responds with the "result" error`)
  const result = results.get(field("result"))
  if (result === undefined) return new InputError(`the JSON response has no "result" of allow, deny or ignore`)
  const superuser = field("is_superuser") ?? undefined
  if (superuser !== undefined && typeof superuser !== "boolean") {
    return new InputError(`"is_superuser" is neither true nor false`)
  }
  const expireAt = field("expire_at")
  if (expireAt !== undefined && expireAt !== null && typeof expireAt !== "number") {
    return new InputError(`"expire_at" is not a number of seconds`)
  }
  const userName = field("user_name") ?? undefined
  if (userName !== undefined && (typeof userName !== "string" || userName === "")) {
    return new InputError(`"user_name" is no name`)
  }
  return {
    result,
    superuser,
    userName,
    acl: field("acl") ?? undefined,
    expiresAt: typeof expireAt === "number" ? expireAt * 1000 : undefined,
    ...tenantField !== "" && { tenant: field(tenantField) }
  }
}
