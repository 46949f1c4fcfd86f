// Publishes for programs that were written for the first emqttd or for EMQX. Each path has the parameters and the
// answers of the broker that it comes from. docs/http.md lists them.
// Invariant: the rights and limits are those of `POST /api/v1/publish`. A client id in a request gives no rights.
import { randomUUID } from "node:crypto"
import type { AdminMessages, MessageFault, PublishedResult } from "../../admin/AdminNode.ts"
import type { CallerFacts } from "../../admin/Caller.ts"
import { publishers } from "../../admin/messagesApi.ts"
import { statusOf } from "../../admin/publishRequest.ts"
import { bytesOf, FieldInvalid, type GivenMessage, readMessage } from "../../admin/readMessages.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import { textAnswer } from "../answers.ts"
import type { SiteRequest } from "../SiteRequest.ts"

type Fields = Readonly<Record<string, unknown>>

/** The first fault or refusal, or the results. */
type Outcome = { readonly refused: MessageFault | undefined; readonly results: ReadonlyArray<PublishedResult> }

export const formerPublish = async (
  { caller: identify, request, url }: SiteRequest,
  messages: AdminMessages
): Promise<Response> => {
  const caller = await identify()
  if (caller instanceof Response) return caller
  if (!publishers.includes(caller.role)) return textAnswer(403, "Forbidden")
  const publish = (given: ReadonlyArray<GivenMessage>) => publishAll(messages, given, caller)
  const body = await request.text()
  switch (url.pathname) {
    case "/mqtt/publish":
      return publishForm(new URLSearchParams(body), publish)
    case "/api/v2/mqtt/publish":
      return publishCoded(body, publish, { result: [] })
    case "/api/v4/mqtt/publish":
      return publishCoded(body, publish, {})
    case "/api/v4/mqtt/publish_batch":
      return publishBatch(body, publish, messages.maxList)
    default:
      return publishEmqx(body, publish, url.pathname.endsWith("/bulk"), messages.maxList)
  }
}

type Publish = (given: ReadonlyArray<GivenMessage>) => Promise<Outcome>

const publishAll = async (
  messages: AdminMessages,
  given: ReadonlyArray<GivenMessage>,
  caller: CallerFacts
): Promise<Outcome> => {
  const answer = await messages.publish(given, caller)
  if ("fault" in answer) return { refused: answer.fault, results: [] }
  return { refused: answer.results.find(({ reasonCode }) => reasonCode >= 0x80), results: answer.results }
}

const retryAfter = ({ retryAfterSeconds }: MessageFault): Readonly<Record<string, string>> =>
  retryAfterSeconds === undefined ? {} : { "retry-after": String(retryAfterSeconds) }

// --- The first emqttd: a form, and answers as text -------------------------------------------------------------------

const publishForm = async (form: URLSearchParams, publish: Publish): Promise<Response> => {
  const qos = form.get("qos") ?? "0"
  if (qos !== "0" && qos !== "1" && qos !== "2") return textAnswer(400, "Bad QoS")
  const topics = [form.get("topic") ?? [], (form.get("topics") ?? "").split(",")].flat().filter((topic) => topic !== "")
  const payload = Buffer.from(form.get("message") ?? "")
  const retain = ["1", "true"].includes(form.get("retain") ?? "0")
  if (topics.length === 0) return textAnswer(400, "Bad Topics")
  const level = qos === "0" ? 0 : qos === "1" ? 1 : 2
  const { refused } = await publish(topics.map((topic) => ({ topic, payload, qos: level, retain, properties: null })))
  if (refused === undefined) return textAnswer(200, "ok")
  const status = statusOf(refused.reasonCode)
  return textAnswer(status, status === 400 ? "Bad Topics" : refused.message, retryAfter(refused))
}

// --- Version 2 and 4: the status is always 200, and `code` says what happened -----------------------------------------

/** The values of `code` in the answers. */
const Code = { Done: 0, Failed: 102, Missing: 107, WrongType: 108, NotJson: 109, BadTopic: 115 } as const

interface CodedFault {
  readonly code: number
  readonly message: string
}

const publishCoded = async (body: string, publish: Publish, answer: object): Promise<Response> => {
  const given = parsed(body)
  const fault = isObject(given) ? await publishOne(given, publish) : notJson
  return Response.json(fault ?? { code: Code.Done, ...answer })
}

const publishBatch = async (body: string, publish: Publish, maxList: number): Promise<Response> => {
  const given = parsed(body)
  if (!Array.isArray(given) || !given.every(isObject)) return Response.json(notJson)
  if (given.length > maxList) return Response.json({ code: Code.Failed, message: tooMany(maxList) })
  const data: Array<object> = []
  for (const one of given) {
    const fault = await publishOne(one, publish)
    data.push({ topic: one["topic"] ?? one["topics"], code: fault?.code ?? Code.Done })
  }
  return Response.json({ data, code: Code.Done })
}

const notJson: CodedFault = { code: Code.NotJson, message: "the body has to be JSON with topic and payload" }
const tooMany = (maxList: number): string => `the list has more than ${maxList} messages (http.max_publish_list)`

const publishOne = async (given: Fields, publish: Publish): Promise<CodedFault | undefined> => {
  const { encoding, payload = "", qos = 0, retain = false, topic = given["topics"] } = given
  if (topic === undefined) return { code: Code.Missing, message: "topic is missing" }
  if (typeof topic !== "string" || (qos !== 0 && qos !== 1 && qos !== 2) || typeof retain !== "boolean") {
    return { code: Code.WrongType, message: "topic has to be a text, qos 0, 1 or 2, and retain true or false" }
  }
  // Some programs send an object. Its subscribers get it as JSON.
  const text = typeof payload === "string" ? payload : JSON.stringify(payload)
  const bytes = encoding === "base64" ? bytesOf(text) : Buffer.from(text)
  if (bytes === undefined) return { code: Code.WrongType, message: "the payload is not valid base64" }
  const topics = topic.split(",").filter((one) => one !== "")
  if (topics.length === 0) return { code: Code.BadTopic, message: "bad_topic" }
  const { refused } = await publish(
    topics.map((one) => ({ topic: one, payload: bytes, qos, retain, properties: null }))
  )
  if (refused === undefined) return undefined
  return statusOf(refused.reasonCode) === 400
    ? { code: Code.BadTopic, message: "bad_topic" }
    : { code: Code.Failed, message: refused.message }
}

// --- Version 5: one message or a list, with properties ----------------------------------------------------------------

const publishEmqx = async (body: string, publish: Publish, isList: boolean, maxList: number): Promise<Response> => {
  const given = parsed(body)
  if (isList ? !Array.isArray(given) || given.length === 0 : !isObject(given)) {
    return badRequest(isList ? "The body has to be a list of messages." : "The body has to be an object.")
  }
  const list: ReadonlyArray<unknown> = Array.isArray(given) ? given : [given]
  if (list.length > maxList) return badRequest(tooMany(maxList))
  let read: ReadonlyArray<GivenMessage>
  try {
    read = list.map((one) => readMessage(isObject(one) ? asMessage(one) : one))
  } catch (fault) {
    if (!(fault instanceof FieldInvalid)) throw fault
    return badRequest(fault.message)
  }
  const { refused, results } = await publish(read)
  if (refused !== undefined && results.length === 0) {
    return Response.json(resultOf(refused), { status: statusOf(refused.reasonCode), headers: retryAfter(refused) })
  }
  const hasNobody = results.some(({ receivers }) => receivers === 0)
  const status = refused === undefined ? hasNobody ? 202 : 200 : statusOf(refused.reasonCode)
  const answers = results.map((one) => one.receivers === 0 ? resultOf(one) : { id: identifier() })
  return Response.json(isList ? answers : answers[0], { status })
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
  ...(data === undefined ? {} : { correlation_data: typeof data === "string" ? btoaUtf8(data) : data })
})

const btoaUtf8 = (text: string): string => Buffer.from(text).toString("base64")

const badRequest = (message: string): Response => Response.json({ code: "BAD_REQUEST", message }, { status: 400 })

/** The result names the reason, such as "no_matching_subscribers". */
const resultOf = ({ reasonCode }: MessageFault) => ({
  reason_code: reasonCode,
  message: reasonName(reasonCode).toLowerCase().replaceAll(" ", "_")
})

/** Messages have no identifier in this broker. Callers only write this value into their log. */
const identifier = (): string => randomUUID().replaceAll("-", "").toUpperCase()

const isObject = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value)

const parsed = (body: string): unknown => {
  try {
    return JSON.parse(body)
  } catch {
    return undefined
  }
}
