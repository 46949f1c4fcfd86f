// Reads the response of an HTTP service. The modern form is JSON: {"result": "allow" | "deny" | "ignore", …}. The form
// of the original emqttd is the status alone, with the body "ignore" for an unknown client. A response that is not
// understood is a failure, never an allow. The formats "emqx4" and "emqx5" allow only what those brokers allow.
import { Predicate } from "effect"
import { deepestJson, JsonError, readRoundedJson } from "../../../base/platform/json/readJson.ts"
import { InputError } from "../../../base/std/InputError.ts"
import type { AuthHttpSettings } from "../../../config/sections/authenticators/http.ts"
import type { HttpResponse } from "../../http/HttpBackend.ts"

export interface HttpVerdict {
  readonly result: "allow" | "deny" | "ignore"
  readonly superuser: boolean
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
  superuser: false,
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
  const { body: given, isJson, status } = response
  if (status >= 400) return plain("deny")
  // This also removes a byte-order mark.
  const body = given.trim()
  if (isJson || looksModern(body)) {
    const json = readRoundedJson(body)
    if (json instanceof JsonError) {
      if (json.isTooDeep) return new InputError(`the JSON response is nested deeper than ${deepestJson} levels`)
      // A damaged JSON object might have said "deny". A plain word counts, whatever its content type is.
      return /^[{["]/.test(body) ? new InputError("the response is no JSON") : plain(wordOf(body))
    }
    if (Predicate.isObject(json) && modernKeys.some((key) => Object.hasOwn(json, key))) {
      return ofJson(json, tenantField)
    }
    return plain(wordOf(typeof json === "string" ? json : ""))
  }
  return plain(wordOf(body))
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
  const isSuperuser = [true, "true", 1, "1"].some((yes) => yes === fields.get("is_superuser"))
  const json = { ...Object.fromEntries(fields), is_superuser: isSuperuser, user_name: undefined }
  return confining(fields, "clientid_override") ?? ofJson(json, tenantField)
}

/**
 * The keys of the modern form. If a response has none of them, such as {"ok": true}, only its status counts.
 */
const modernKeys = ["result", "is_superuser", "user_name", "acl", "expire_at"]

/** Services often send JSON with another content type, such as PHP's text/html. Their "deny" must still count. */
const looksModern = (body: string): boolean =>
  body.startsWith("{") && /"result"\s*:\s*"(?:allow|deny|ignore|ok|error)"/.test(body)

const wordOf = (body: string): HttpVerdict["result"] => {
  const text = body.trim().toLowerCase()
  return text === "ignore" || text === "deny" ? text : "allow"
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
  const superuser = field("is_superuser") ?? false
  if (typeof superuser !== "boolean") return new InputError(`"is_superuser" is neither true nor false`)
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
