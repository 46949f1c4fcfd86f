// Conventions for a request and its reply, which `emqttd request`, the HTTP API and the library share. Pure.
import { Buffer, isUtf8 } from "node:buffer"
import { Decimal, type Json, type JsonObject, scientificOf } from "../base/platform/json/Json.ts"
import { JsonError, readJson } from "../base/platform/json/readJson.ts"
import { parseSharedFilter, validateTopicFilter } from "./Topic.ts"

/**
 * Access rules usually give a device and its callers one subtree. So the topic lies below that of the request, unless
 * the operator has chosen a `prefix` for replies.
 */
export const defaultReplyTopic = (requestTopic: string, token: string, prefix = ""): string =>
  prefix === "" ? `${requestTopic}/reply/${token}` : `${prefix.replace(/\/$/, "")}/${token}`

export const replyFilterForm = "the reply topic has to be a topic name or a filter, without a prefix such as $share/"

export const isReplyFilter = (text: string): boolean =>
  text.isWellFormed() && validateTopicFilter(text) && parseSharedFilter(text)?.filter === text

/** A command must not run long after its caller has given up. */
export const expirySecondsOf = (waitMillis: number): number => Math.max(1, Math.ceil(waitMillis / 1_000))

const deepestPayload = 128

/** Returns null if the payload is not JSON. */
export const jsonOfPayload = (payload: Uint8Array): Json => {
  if (!isUtf8(payload)) return null
  const value = readJson(Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString(), deepestPayload)
  return value instanceof JsonError ? null : value
}

const partOf = (value: Json | undefined, name: string): Json | undefined =>
  typeof value === "object" && value !== null && !(value instanceof Decimal) && Object.hasOwn(value, name)
    ? (value as JsonObject)[name]
    : undefined

/**
 * Returns a text that is the same for equal values, with all digits of a number. `field` is a name, or a path such as
 * "header.id". Undefined: it is neither a text nor a number.
 */
export const fieldKey = (json: Json, field: string): string | undefined => {
  const value = partOf(json, field) ?? field.split(".").reduce(partOf, json)
  if (typeof value === "string") return `"${value}`
  if (typeof value !== "number" && typeof value !== "bigint" && !(value instanceof Decimal)) return undefined
  const { digits, exponent, isNegative } = scientificOf(String(value))
  return `${isNegative ? "-" : ""}${digits}e${exponent}`
}

export const missingField = (field: string): string =>
  `the payload of the request has no JSON field ${JSON.stringify(field.slice(0, 100))} with a text or a number`
