// Checks what a hook has returned. Plain functions.
// An invalid result becomes a failure with its reason, so the broker never publishes a partly changed
// message.
// `instanceof` would miss the values of another realm, such as the sandbox of Jest.
import { types } from "node:util"
import { Buffer } from "node:buffer"
import { isSystemTopic, validateTopicName } from "../../mqtt/Topic.ts"
import { failed, type Hook, type MessageInput, type Outcome, pass } from "./calls.ts"
import type { Properties } from "./PluginApi.ts"

type Fields = Readonly<Record<string, unknown>>

export const isFields = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !types.isUint8Array(value)

export const isPromise = (value: unknown): value is PromiseLike<unknown> =>
  typeof value === "object" && value !== null && "then" in value && typeof value.then === "function"

export const isQoS = (value: unknown): value is 0 | 1 | 2 => value === 0 || value === 1 || value === 2

/** The JSON of a Map, a Blob, a promise or an error is "{}", whatever it contains. */
const hasJson = (value: object): boolean =>
  Array.isArray(value) || "toJSON" in value || Object.prototype.toString.call(value) === "[object Object]"

export const payloadOf = (value: unknown): Uint8Array | undefined => {
  if (typeof value === "string") return Buffer.from(value)
  if (types.isUint8Array(value)) return value
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  if (types.isArrayBuffer(value)) return new Uint8Array(value)
  if (typeof value !== "object" || value === null || !hasJson(value)) return undefined
  try {
    return Buffer.from(JSON.stringify(value))
  } catch {
    return undefined // The value has a circular reference or a bigint.
  }
}

export const topicError = (topic: unknown): string | undefined => {
  if (typeof topic !== "string" || !validateTopicName(topic)) return `${shown(topic)} is not a topic name`
  return isSystemTopic(topic) ? `${shown(topic)} belongs to the broker` : undefined
}

export const shown = (value: unknown): string => {
  const text = typeof value === "object" && value !== null
    ? Object.prototype.toString.call(value)
    : typeof value === "string"
    ? JSON.stringify(value)
    : String(value)
  return text.length > 100 ? `${text.slice(0, 97)}...` : text
}

/** `message` is the one that the hook got. Undefined for other hooks. */
export const readOutcome = (hook: Hook, result: unknown, message?: MessageInput): Outcome => {
  if (result === undefined) return pass
  if (hook === "onMessage" && result === "drop") return { _tag: "Drop" }
  if (!isFields(result)) return failed(`${hook} has returned ${shown(result)}, which has no meaning`)
  if ("refuse" in result) return readRefusal(hook, result)
  if (hook === "onConnect" && "tenant" in result) {
    const { tenant: name } = result
    // A failure could let the client in without a tenant.
    return typeof name === "string" ? { _tag: "Tenant", name } : noTenant
  }
  if (hook !== "onMessage") return failed(`${hook} has returned an object without "refuse"`)
  return readChange(result, message)
}

const noTenant: Outcome = { _tag: "Refuse", reason: "the login names no valid tenant", reasonCode: undefined }

const readRefusal = (hook: Hook, { reasonCode, refuse }: Fields): Outcome => {
  const isCode = Number.isInteger(reasonCode) && Number(reasonCode) >= 0x80 && Number(reasonCode) <= 0xff
  if (reasonCode !== undefined && !isCode) {
    return failed(`${hook}: reasonCode is ${shown(reasonCode)}, but must be from 0x80 to 0xff`)
  }
  return { _tag: "Refuse", reason: String(refuse), reasonCode: isCode ? Number(reasonCode) : undefined }
}

const changeable: ReadonlySet<string> = new Set(["topic", "payload", "qos", "retain", "properties"])
/** A result may have these fields, because `{ ...message, topic: "…" }` copies them. */
const fixed = ["clientId", "tenant", "userName", "receivedAt"] as const

const invalid = (reason: string): Outcome => failed(`onMessage: ${reason}`)

const readChange = (result: Fields, message: MessageInput | undefined): Outcome => {
  const isSame = (name: string): boolean => fixed.some((one) => one === name && result[one] === message?.[one])
  const unknown = Object.keys(result).find((name) => !changeable.has(name) && !isSame(name))
  if (unknown !== undefined) return invalid(`a message has no field ${shown(unknown)} that can change`)
  const { payload, properties, qos, retain, topic } = result
  const error = topic === undefined || topic === message?.topic ? undefined : topicError(topic)
  if (error !== undefined) return invalid(error)
  if (qos !== undefined && !isQoS(qos)) return invalid(`qos is ${shown(qos)}`)
  if (retain !== undefined && typeof retain !== "boolean") return invalid(`retain is ${shown(retain)}`)
  const bytes = payload === undefined ? undefined : payloadOf(payload)
  if (payload !== undefined && bytes === undefined) return invalid("payload is neither text, bytes nor JSON")
  if (properties !== undefined && !isFields(properties)) return invalid(`properties is ${shown(properties)}`)
  const wrongProperty = properties && propertyError(properties)
  if (wrongProperty !== undefined) return invalid(wrongProperty)
  const change = {
    ...(typeof topic === "string" ? { topic } : {}),
    ...(bytes === undefined ? {} : { payload: bytes }),
    ...(qos === undefined ? {} : { qos }),
    ...(retain === undefined ? {} : { retain }),
    ...(properties === undefined ? {} : { properties })
  }
  return { _tag: "Change", change }
}

const isText = (value: unknown): boolean =>
  typeof value === "string" && value.isWellFormed() && !value.includes("\0") && Buffer.byteLength(value) <= 65_535

const isPair = (value: unknown): boolean => Array.isArray(value) && value.length === 2 && value.every(isText)

interface PropertyCheck {
  readonly expected: string
  readonly accepts: (value: unknown) => boolean
}

const propertyChecks: { readonly [Name in keyof Properties]-?: PropertyCheck } = {
  payloadFormatIndicator: { expected: "0 or 1", accepts: (value) => value === 0 || value === 1 },
  messageExpiryInterval: {
    expected: "a whole number of seconds",
    accepts: (value) => Number.isInteger(value) && Number(value) >= 0 && Number(value) <= 0xffff_ffff
  },
  responseTopic: {
    expected: "a topic name",
    accepts: (value) => typeof value === "string" && validateTopicName(value)
  },
  correlationData: {
    expected: "a Uint8Array of at most 65,535 bytes",
    accepts: (value) => types.isUint8Array(value) && value.length <= 65_535
  },
  contentType: { expected: "a text of at most 65,535 bytes", accepts: isText },
  userProperties: {
    expected: `a list of pairs, as in [["name", "value"]]`,
    accepts: (value) => Array.isArray(value) && value.every(isPair)
  }
}

export const propertyError = (properties: Fields): string | undefined => {
  const checks = new Map<string, PropertyCheck>(Object.entries(propertyChecks))
  for (const [name, value] of Object.entries(properties)) {
    const check = checks.get(name)
    if (check === undefined) return `there is no property ${shown(name)}`
    if (value !== undefined && !check.accepts(value)) {
      return `the property ${name} is ${shown(value)}, but must be ${check.expected}`
    }
  }
  return undefined
}
