// Asks several nodes and makes one answer of theirs, in the form that the endpoint declares (../combining.ts).
// Invariant: the time limit of OtherNodes applies to every request. The answer names each node that has not answered.
import { Buffer } from "node:buffer"
import type { ApiAnswer } from "../../cluster/requests/requestFrames.ts"
import type { Work } from "../../otp/inSlices.ts"
import type { All, Combining, Merged, Missing, NodeAnswer, RequestParts } from "../combining.ts"
import { withinLimit } from "../pages.ts"
import { bytesAnswer } from "./bytesAnswer.ts"
import { mergePages } from "./mergePages.ts"
import { mergeStreams } from "./mergeStreams.ts"
import { type JointNodeAnswer, jsonOf, whyRefused } from "./OtherNodes.ts"

export interface Question extends RequestParts {
  /** The nodes to ask. The node that got the request comes first, if it is one of them. */
  readonly nodes: ReadonlyArray<string>
  readonly ask: (node: string) => Promise<JointNodeAnswer | Missing>
  /** True for a member that the cluster counts as dead. */
  readonly isDead: (node: string) => boolean
  /** Runs long work without holding the event loop. */
  readonly inSlices: <A>(work: () => Work<A>) => Promise<A>
}

export interface JointAnswer {
  readonly answer: JointNodeAnswer
  readonly missing: ReadonlyArray<Missing>
}

type Joint = Exclude<Combining<unknown>, { readonly _tag: "Alone" }>

export const jointAnswer = (combining: Joint, question: Question): Promise<JointAnswer> => {
  switch (combining._tag) {
    case "Merged":
      return ofMerged(question, combining)
    case "Pages":
      return ofPages(question)
    case "Holder":
      return ofHolder(question)
    case "Everyone":
      return ofEveryone(question)
    case "Anyone":
      return ofAnyone(question)
    case "Streams":
      return ofStreams(question, combining.lost)
    case "NotWithWorkers":
      return withoutWorkers(question, combining.command)
  }
}

const isOk = ({ status }: ApiAnswer): boolean => status >= 200 && status < 300

export const jsonAnswer = (status: number, value: unknown): ApiAnswer => ({
  status,
  headers: [["content-type", "application/json"]],
  body: Buffer.from(JSON.stringify(value))
})

const namesOf = (missing: ReadonlyArray<Missing>): string =>
  missing.map(({ node, reason }) => `${node} (${reason})`).join(", ")

/** Returns the error for a request that cannot be answered without the missing nodes. */
const unavailable = (missing: ReadonlyArray<Missing>, message: string): JointAnswer => ({
  answer: jsonAnswer(503, { _tag: "NodesMissing", message: `${message} ${namesOf(missing)}`, missing }),
  missing
})

/** Asks all nodes at the same time. */
const askAll = async ({ ask, nodes }: Pick<Question, "ask" | "nodes">) => {
  const answers: Array<NodeAnswer<JointNodeAnswer>> = []
  const missing: Array<Missing> = []
  const all = await Promise.all(nodes.map(async (node) => ({ node, answer: await ask(node) })))
  for (const { answer, node } of all) {
    if ("reason" in answer) missing.push(answer)
    else answers.push({ node, answer })
  }
  return { answers, missing }
}

/** Asks all nodes for a request that only reads. If there is nothing to combine, it returns the final answer. */
const readAll = async (
  question: Question
): Promise<JointAnswer | { readonly there: All<NodeAnswer<ApiAnswer>>; readonly missing: ReadonlyArray<Missing> }> => {
  const { answers, missing } = await askAll(question)
  const [first] = answers
  if (first === undefined) return unavailable(missing, "No node has answered:")
  // The request is invalid, or the principal has no right to make it.
  if (!isOk(first.answer)) return { answer: first.answer, missing }
  const refused = answers.filter(({ answer }) => !isOk(answer))
  const there = answers.filter(({ answer }) => isOk(answer))
  return {
    there: [first, ...there.slice(1)],
    missing: [...missing, ...refused.map(({ answer, node }) => ({ node, reason: whyRefused(answer) }))]
  }
}

const ofMerged = async (question: Question, { addsMissing, merge }: Merged<unknown>): Promise<JointAnswer> => {
  const read = await readAll(question)
  if ("answer" in read) return read
  const { missing, there: [first, ...rest] } = read
  const parsed = ({ answer, node }: NodeAnswer<ApiAnswer>) => ({ node, answer: jsonOf(answer) })
  const value = merge([parsed(first), ...rest.map(parsed)])
  return { answer: jsonAnswer(200, addsMissing ? Object.assign({}, value, { missing }) : value), missing }
}

const ofPages = async (question: Question): Promise<JointAnswer> => {
  const read = await readAll(question)
  if ("answer" in read) return read
  const { missing, there } = read
  const asked = question.query.get("limit")
  const limit = withinLimit(asked === null ? undefined : Number(asked))
  const order = question.query.get("order") === "desc" ? "desc" : "asc"
  const body = await question.inSlices(() => mergePages(there, { limit, order, more: { missing } }))
  return { answer: { status: 200, headers: [["content-type", "application/json"]], body }, missing }
}

/** The header that names the node which has the client. */
export const nodeHeader = "emqttd-node"

const withNode = (answer: ApiAnswer, node: string): ApiAnswer => ({
  ...answer,
  headers: [...answer.headers, [nodeHeader, node]]
})

/** If no node has the client and a living node is missing, the answer is 503. */
const ofHolder = async ({ ask, isDead, nodes: [first = "", ...others] }: Question): Promise<JointAnswer> => {
  const own = await ask(first)
  if (!("reason" in own) && own.status !== 404) return { answer: withNode(own, first), missing: [] }
  const { answers, missing } = await askAll({ ask, nodes: others })
  const found = answers.find(({ answer }) => isOk(answer)) ?? answers.find(({ answer }) => answer.status !== 404)
  if (found !== undefined) return { answer: withNode(found.answer, found.node), missing: [] }
  const unknown = "reason" in own ? [own, ...missing] : missing
  const isSure = unknown.every(({ node }) => isDead(node))
  const notFound = "reason" in own ? answers[0]?.answer : own
  if (isSure && notFound !== undefined) return { answer: notFound, missing: unknown }
  return unavailable(unknown, "The nodes that have answered do not have it. These have not answered:")
}

const ofEveryone = async (question: Question): Promise<JointAnswer> => {
  const { answers, missing } = await askAll(question)
  const decisive = answers.find(({ answer }) => !isOk(answer)) ?? answers[0]
  if (decisive !== undefined && (missing.length === 0 || !isOk(decisive.answer))) {
    return { answer: decisive.answer, missing }
  }
  return unavailable(missing, "The others have done it, but these nodes have not answered:")
}

const ofAnyone = async (question: Question): Promise<JointAnswer> => {
  const { answers, missing } = await askAll(question)
  const decisive = answers.find(({ answer }) => isOk(answer)) ?? answers[0]
  return decisive === undefined ? unavailable(missing, "No node has answered:") : { answer: decisive.answer, missing }
}

const ofStreams = async (question: Question, lost: (missing: Missing) => object): Promise<JointAnswer> => {
  const { answers, missing } = await askAll(question)
  const streams = answers.flatMap(({ answer: { stream }, node }) => stream === undefined ? [] : [{ node, stream }])
  const first = answers[0]?.answer ?? { status: 503, headers: [], body: new Uint8Array(0) }
  if (first.stream !== undefined) return { answer: { ...first, stream: mergeStreams(streams, lost) }, missing }
  // The request is invalid, or the principal has no right to make it.
  await Promise.all(streams.map(({ stream }) => stream.cancel()))
  return { answer: first, missing }
}

const withoutWorkers = async (
  { ask, nodes: [first = "", ...others] }: Question,
  command: string
): Promise<JointAnswer> => {
  if (others.length > 0) {
    const message = `The workers of this node have to do this together. Run "${command}" on its machine.`
    return { answer: jsonAnswer(409, { _tag: "Refused", message }), missing: [] }
  }
  const answer = await ask(first)
  return "reason" in answer ? unavailable([answer], "The node has not answered:") : { answer, missing: [] }
}

/** The header that names the nodes without an answer, as JSON. A JSON object also lists them in its field `missing`. */
export const missingHeader = "emqttd-missing"

/** The header that names the other nodes, as JSON, after a change that has covered only one node. */
export const leftOutHeader = "emqttd-left-out"

/**
 * With this header, `emqttd ctl` lets a socket pass a change on to the other nodes. Its value is the number of workers
 * that ctl asks itself. One of them gets that number, and the others get 0.
 */
export const workersHeader = "emqttd-workers"

export const missingHeaders = (missing: ReadonlyArray<Missing>): Readonly<Record<string, string>> =>
  missing.length === 0 ? {} : { [missingHeader]: asciiJson(missing) }

export const answerOf = async (response: Response): Promise<JointNodeAnswer> => {
  const { body: stream, status } = response
  const headers = [...response.headers]
  return stream !== null && response.headers.get("content-type")?.startsWith("text/event-stream") === true
    ? { status, headers, body: new Uint8Array(0), stream }
    : { status, headers, body: new Uint8Array(await response.arrayBuffer()) }
}

export const responseOf = (
  { body, headers, status, stream }: JointNodeAnswer,
  missing: ReadonlyArray<Missing> = []
): Response => {
  const all = new Headers(headers.filter(([name]) => name !== "content-length").map(([name, value]) => [name, value]))
  if (missing.length > 0) all.set(missingHeader, asciiJson(missing))
  const init = { status, headers: all }
  if (status === 204 || status === 304) return new Response(null, init)
  return stream === undefined ? bytesAnswer(body, init) : new Response(stream, init)
}

/** Escapes all characters outside ASCII, because headers cannot contain them. */
export const asciiJson = (value: unknown): string =>
  JSON.stringify(value).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`
  )
