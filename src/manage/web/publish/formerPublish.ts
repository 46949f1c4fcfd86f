// Publishes for programs that were written for the first emqttd or for EMQX. Each path has the parameters and the
// responses of the broker that it comes from. docs/reference/http.md lists them.
// The rights and limits are those of `POST /api/v1/publish`. A client id in a request gives no rights.
import { Buffer, isUtf8 } from "node:buffer"
import { randomUUID } from "node:crypto"
import { writeJson } from "../../../base/platform/json/writeJson.ts"
import { catching } from "../../../base/std/errors.ts"
import { reasonName } from "../../../mqtt/ReasonCode.ts"
import { publishers } from "../../messages/api.ts"
import { statusOf } from "../../messages/handlers.ts"
import {
  maxPublishList,
  type MessageError,
  type PublishedResult,
  type PublishingParts,
  publishMessages
} from "../../messages/publishMessages.ts"
import {
  bytesOf,
  FieldInvalid,
  propertiesOf,
  readMessage,
  type RequestedMessage,
  utf8Of
} from "../../messages/readMessages.ts"
import type { Principal } from "../../Principal.ts"
import { BodyError, deepestMessages, type Fields, isObject, jsonOfBody } from "../../server/readJsonBody.ts"
import { textResponse } from "../responses.ts"
import type { SiteRequest } from "../SiteRequest.ts"

type Needs = PublishingParts

/** The first error or refusal, or the results. */
type Outcome = { readonly refused: MessageError | undefined; readonly results: ReadonlyArray<PublishedResult> }

/** `maxBody` is `http.max_body`. */
export const formerPublish = async (
  { principal: identify, request, url }: SiteRequest,
  node: Needs,
  maxBody: number
): Promise<Response> => {
  const principal = await identify()
  if (principal instanceof Response) return principal
  if (!publishers.includes(principal.role)) return textResponse(403, "Forbidden")
  const publish = (messages: ReadonlyArray<RequestedMessage>) => publishAll(node, messages, principal)
  const body = Buffer.from(await request.arrayBuffer())
  const json = () => jsonOfBody(body, deepestMessages)
  const hasRoom = roomForCopies(maxBody)
  switch (url.pathname) {
    case "/mqtt/publish":
      return publishForm(body, publish, hasRoom)
    case "/api/v2/mqtt/publish":
      return publishCoded(json(), publish, hasRoom, { result: [] })
    case "/api/v4/mqtt/publish":
      return publishCoded(json(), publish, hasRoom, {})
    case "/api/v4/mqtt/publish_batch":
      return publishBatch(json(), publish, hasRoom, maxPublishList(node))
    default:
      return publishEmqx(json(), publish, url.pathname.endsWith("/bulk"), maxPublishList(node))
  }
}

type Publish = (messages: ReadonlyArray<RequestedMessage>) => Promise<Outcome>

const publishAll = async (
  node: Needs,
  messages: ReadonlyArray<RequestedMessage>,
  principal: Principal
): Promise<Outcome> => {
  const result = await publishMessages(node, messages, principal)
  if ("error" in result) return { refused: result.error, results: [] }
  return { refused: result.results.find(({ reasonCode }) => reasonCode >= 0x80), results: result.results }
}

/** Returns false if a message of this size cannot go to this many topics. */
type HasRoom = (topics: number, bytes: number) => boolean

/** Each topic of a message gets a copy. All copies of a request may take this many times `http.max_body`. */
const copiesPerBody = 16
/** The memory of a message without its payload, in bytes. */
const messageBytes = 1_024

const roomForCopies = (maxBody: number): HasRoom => {
  let left = copiesPerBody * maxBody
  return (topics, bytes) => {
    const needed = (topics - 1) * (bytes + messageBytes)
    if (needed > left) return false
    left -= needed
    return true
  }
}

const tooManyCopies = `the copies for all topics need more than ${copiesPerBody} times http.max_body`

const topicsIn = (list: string): ReadonlyArray<string> => list.split(",").filter((topic) => topic !== "")

const retryAfter = ({ retryAfterSeconds }: MessageError): Readonly<Record<string, string>> =>
  retryAfterSeconds === undefined ? {} : { "retry-after": String(retryAfterSeconds) }

// --- The first emqttd: a form, and responses as text -----------------------------------------------------------------

const publishForm = async (body: Buffer, publish: Publish, hasRoom: HasRoom): Promise<Response> => {
  const form = readForm(body, ["topic", "topics", "message", "qos", "retain"])
  const textOf = (name: string) => form.get(name)?.toString()
  const qos = textOf("qos") ?? "0"
  if (qos !== "0" && qos !== "1" && qos !== "2") return textResponse(400, "Bad QoS")
  const flag = textOf("retain")?.toLowerCase() ?? ""
  const retain = flag === "1" || flag === "true"
  if (!retain && !["", "0", "false"].includes(flag)) return textResponse(400, "Bad Retain")
  const topics = [textOf("topic") || [], topicsIn(textOf("topics") ?? "")].flat()
  const areTexts = [form.get("topic") ?? [], form.get("topics") ?? []].flat().every((bytes) => isUtf8(bytes))
  if (topics.length === 0 || !areTexts) return textResponse(400, "Bad Topics")
  const payload = form.get("message") ?? Buffer.alloc(0)
  if (!hasRoom(topics.length, payload.length)) return textResponse(413, tooManyCopies)
  const level = qos === "0" ? 0 : qos === "1" ? 1 : 2
  const { refused } = await publish(topics.map((topic) => ({ topic, payload, qos: level, retain, properties: null })))
  if (refused === undefined) return textResponse(200, "ok")
  const status = statusOf(refused.reasonCode, refused.retryAfterSeconds)
  return textResponse(status, status === 400 ? "Bad Topics" : refused.message, retryAfter(refused))
}

// --- Version 2 and 4: the status is always 200, and `code` says what happened -----------------------------------------

/** The values of `code` in the responses. */
const Code = { Done: 0, Failed: 102, Missing: 107, WrongType: 108, NotJson: 109, BadTopic: 115 } as const

interface CodedError {
  readonly code: number
  readonly message: string
}

const publishCoded = async (body: unknown, publish: Publish, hasRoom: HasRoom, response: object): Promise<Response> => {
  const error = isObject(body) ? await publishOne(body, publish, hasRoom) : notJson(body)
  return Response.json(error ?? { code: Code.Done, ...response })
}

const publishBatch = async (body: unknown, publish: Publish, hasRoom: HasRoom, maxList: number): Promise<Response> => {
  if (!Array.isArray(body) || !body.every(isObject)) return Response.json(notJson(body))
  if (body.length > maxList) return Response.json({ code: Code.Failed, message: tooMany(maxList) })
  const data: Array<object> = []
  for (const one of body) {
    const error = await publishOne(one, publish, hasRoom)
    data.push({ topic: one["topic"] ?? one["topics"], code: error?.code ?? Code.Done })
  }
  return new Response(writeJson({ data, code: Code.Done }), { headers: { "content-type": "application/json" } })
}

const notJson = (body: unknown): CodedError => ({
  code: Code.NotJson,
  message: body instanceof BodyError ? body.message : "the body has to be JSON with topic and payload"
})
const wrongType = (message: string): CodedError => ({ code: Code.WrongType, message })
const tooMany = (maxList: number): string => `the list has more than ${maxList} messages (http.max_publish_list)`

/** Version 4.3 has only the user properties, and names them beside the payload. */
const propertiesIn = ({ properties, user_properties }: Fields): RequestedMessage["properties"] | FieldInvalid => {
  const body = properties ?? (user_properties === undefined ? undefined : { user_properties })
  const invalid = (field: string, expected: string) => new FieldInvalid(`${field} has to be ${expected}`)
  return catching(FieldInvalid, () => propertiesOf(isObject(body) ? asProperties(body) : body, invalid))
}

const publishOne = async (body: Fields, publish: Publish, hasRoom: HasRoom): Promise<CodedError | undefined> => {
  const { encoding, payload = "", qos = 0, retain = false, topic = body["topics"] } = body
  if (topic === undefined) return { code: Code.Missing, message: "topic is missing" }
  if (typeof topic !== "string" || (qos !== 0 && qos !== 1 && qos !== 2) || typeof retain !== "boolean") {
    return wrongType("topic has to be a text, qos 0, 1 or 2, and retain true or false")
  }
  if (![undefined, null, "", "plain", "base64"].some((one) => one === encoding)) {
    return wrongType("encoding has to be plain or base64")
  }
  // Some programs send an object. Its subscribers get it as JSON.
  const text = typeof payload === "string" ? payload : writeJson(payload)
  const bytes = encoding === "base64" ? bytesOf(text) : utf8Of(text)
  if (bytes === undefined) return wrongType(`the payload is not valid ${encoding === "base64" ? "base64" : "Unicode"}`)
  const properties = propertiesIn(body)
  if (properties instanceof FieldInvalid) return wrongType(properties.message)
  const topics = topicsIn(topic)
  if (topics.length === 0 || !topic.isWellFormed()) return { code: Code.BadTopic, message: "bad_topic" }
  const size = bytes.length + (properties === null ? 0 : writeJson(properties).length)
  if (!hasRoom(topics.length, size)) return { code: Code.Failed, message: tooManyCopies }
  const { refused } = await publish(topics.map((one) => ({ topic: one, payload: bytes, qos, retain, properties })))
  if (refused === undefined) return undefined
  return statusOf(refused.reasonCode) === 400
    ? { code: Code.BadTopic, message: "bad_topic" }
    : { code: Code.Failed, message: refused.message }
}

// --- Version 5: one message or a list, with properties ----------------------------------------------------------------

const publishEmqx = async (body: unknown, publish: Publish, isList: boolean, maxList: number): Promise<Response> => {
  if (body instanceof BodyError) return badRequest(body.message)
  if (isList ? !Array.isArray(body) || body.length === 0 : !isObject(body)) {
    return badRequest(isList ? "The body has to be a list of messages." : "The body has to be an object.")
  }
  const list: ReadonlyArray<unknown> = Array.isArray(body) ? body : [body]
  if (list.length > maxList) return badRequest(tooMany(maxList))
  const read = catching(FieldInvalid, () => list.map((one) => readMessage(isObject(one) ? asMessage(one) : one)))
  if (read instanceof FieldInvalid) return badRequest(read.message)
  const { refused, results } = await publish(read)
  if (refused !== undefined && results.length === 0) {
    return Response.json(resultOf(refused), {
      status: statusOf(refused.reasonCode, refused.retryAfterSeconds),
      headers: retryAfter(refused)
    })
  }
  const hasNobody = results.some(({ receivers }) => receivers === 0)
  const status = refused === undefined ? hasNobody ? 202 : 200 : statusOf(refused.reasonCode)
  const responses = results.map((one) => one.receivers === 0 ? resultOf(one) : { id: identifier() })
  return Response.json(isList ? responses : responses[0], { status })
}

const asMessage = (
  { encoding = "plain", payload, payload_encoding = encoding, properties, qos, retain, topic }: Fields
): Fields => ({
  topic,
  payload,
  qos,
  retain,
  payload_encoding: payload_encoding === "plain" ? "text" : payload_encoding,
  properties: isObject(properties) ? asProperties(properties) : properties
})

/** EMQX takes the correlation data as text. */
const asProperties = ({ correlation_data: data, ...others }: Fields): Fields => ({
  ...others,
  ...(data === undefined
    ? {}
    : { correlation_data: typeof data === "string" ? utf8Of(data)?.toString("base64") ?? data : data })
})

const badRequest = (message: string): Response => Response.json({ code: "BAD_REQUEST", message }, { status: 400 })

/** The result names the reason, such as "no_matching_subscribers". */
const resultOf = ({ reasonCode }: MessageError) => ({
  reason_code: reasonCode,
  message: reasonName(reasonCode).toLowerCase().replaceAll(" ", "_")
})

/** Messages have no identifier in this broker. HTTP clients only write this value into their log. */
const identifier = (): string => randomUUID().replaceAll("-", "").toUpperCase()

const [percent, plus, space] = [0x25, 0x2b, 0x20]

/**
 * Reads a form (application/x-www-form-urlencoded). A value keeps its bytes. URLSearchParams would replace those that
 * are not UTF-8. Returns the first value of each of these fields. The names consist of letters.
 */
export const readForm = (body: Buffer, names: ReadonlyArray<string>): ReadonlyMap<string, Buffer> => {
  const text = `&${body.toString("latin1")}&`
  return new Map(names.flatMap((name) => {
    const found = text.indexOf(`&${name}=`)
    const from = found + name.length + 2
    return found < 0 ? [] : [[name, decoded(text.slice(from, text.indexOf("&", from)))] as const]
  }))
}

const digitOf = (byte = 0): number => Number.parseInt(String.fromCharCode(byte), 16)

/** `text` has one character for each byte. A % without two digits stands for itself. */
const decoded = (text: string): Buffer => {
  const bytes = Buffer.from(text, "latin1")
  let length = 0
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] ?? 0
    const escaped = byte === percent ? digitOf(bytes[at + 1]) * 16 + digitOf(bytes[at + 2]) : Number.NaN
    if (Number.isNaN(escaped)) bytes[length++] = byte === plus ? space : byte
    else {
      bytes[length++] = escaped
      at += 2
    }
  }
  return bytes.subarray(0, length)
}
