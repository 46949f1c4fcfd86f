// The ways in which several nodes answer one request together. endpoints.ts says which endpoint uses which way.
// Invariant: the time limit of OtherNodes applies to every request. The answer names each node that has not answered.
import { Buffer } from "node:buffer"
import type { ApiAnswer } from "../../cluster/requests/requestFrames.ts"
import type { Work } from "../../otp/inSlices.ts"
import { type JointNodeAnswer, jsonOf, refusalOf } from "../OtherNodes.ts"
import type { All } from "./combine.ts"
import type { Missing } from "./missing.ts"

export interface Question {
  /** The nodes to ask. The node that got the request comes first, if it is one of them. */
  readonly nodes: ReadonlyArray<string>
  readonly query: URLSearchParams
  /** The JSON of the request. Undefined without a body. */
  readonly body: () => unknown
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

export interface Way {
  /** The request goes to all members of the cluster, or to the workers of the node that got it. */
  readonly among: "members" | "workers"
  readonly answer: (question: Question) => Promise<JointAnswer>
  /** The type of answer that the nodes are asked for. Without it, they answer as for a user. */
  readonly accept?: string
  /**
   * Selects the requests that use this way. By default all requests do. The asked node answers the other requests
   * alone.
   */
  readonly when?: (question: Pick<Question, "body" | "query">) => boolean
}

export interface NodeAnswer<A> {
  readonly node: string
  readonly answer: A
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
export const askAll = async ({ ask, nodes }: Pick<Question, "ask" | "nodes">) => {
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
export const readAll = async (
  question: Question
): Promise<JointAnswer | { readonly there: All<NodeAnswer<ApiAnswer>>; readonly missing: ReadonlyArray<Missing> }> => {
  const { answers, missing } = await askAll(question)
  const [first] = answers
  if (first === undefined) return unavailable(missing, "No node has answered:")
  // The request is invalid, or the caller has no right to make it.
  if (!isOk(first.answer)) return { answer: first.answer, missing }
  const refused = answers.filter(({ answer }) => !isOk(answer))
  const there = answers.filter(({ answer }) => isOk(answer))
  return {
    there: [first, ...there.slice(1)],
    missing: [...missing, ...refused.map(({ answer, node }) => ({ node, reason: refusalOf(answer) }))]
  }
}

/**
 * All nodes answer, and `combine` merges their answers. If the result is a table with fixed keys, `missing` is added to
 * it. The header names the missing nodes in any case.
 */
export const combined = <A>(
  among: Way["among"],
  combine: (all: All<NodeAnswer<A>>) => object,
  hasFixedKeys = true
): Way => ({
  among,
  answer: async (question) => {
    const read = await readAll(question)
    if ("answer" in read) return read
    const { missing, there: [first, ...rest] } = read
    const parsed = ({ answer, node }: NodeAnswer<ApiAnswer>) => ({ node, answer: jsonOf(answer) as A })
    const value = combine([parsed(first), ...rest.map(parsed)])
    return { answer: jsonAnswer(200, hasFixedKeys ? { ...value, missing } : value), missing }
  }
})

/** The header that names the node which has the client. */
export const nodeHeader = "emqttd-node"

const withNode = (answer: ApiAnswer, node: string): ApiAnswer => ({
  ...answer,
  headers: [...answer.headers, [nodeHeader, node]]
})

/**
 * The node that has the client answers, and the others answer 404. If no node has the client and a living node is
 * missing, the answer is 503.
 */
export const whoHasIt: Way = {
  among: "members",
  answer: async ({ isDead, nodes: [first = "", ...others], ...question }) => {
    const own = await question.ask(first)
    if (!("reason" in own) && own.status !== 404) return { answer: withNode(own, first), missing: [] }
    const { answers, missing } = await askAll({ ...question, nodes: others })
    const found = answers.find(({ answer }) => isOk(answer)) ?? answers.find(({ answer }) => answer.status !== 404)
    if (found !== undefined) return { answer: withNode(found.answer, found.node), missing: [] }
    const unknown = "reason" in own ? [own, ...missing] : missing
    const isSure = unknown.every(({ node }) => isDead(node))
    const notFound = "reason" in own ? answers[0]?.answer : own
    if (isSure && notFound !== undefined) return { answer: notFound, missing: unknown }
    return unavailable(unknown, "The nodes that have answered do not have it. These have not answered:")
  }
}

/**
 * Every node carries out the request. If a node refuses, the first refusal is the answer. Otherwise the first node's
 * answer is used.
 */
export const everyone = (among: Way["among"], when?: Way["when"]): Way => ({
  among,
  ...(when === undefined ? {} : { when }),
  answer: async (question) => {
    const { answers, missing } = await askAll(question)
    const decisive = answers.find(({ answer }) => !isOk(answer)) ?? answers[0]
    if (decisive !== undefined && (missing.length === 0 || !isOk(decisive.answer))) {
      return { answer: decisive.answer, missing }
    }
    return unavailable(missing, "The others have done it, but these nodes have not answered:")
  }
})

/** Every node carries out the request. Success on one node is enough, because the change reaches the others. */
export const anyone = (when: NonNullable<Way["when"]>): Way => ({
  among: "members",
  when,
  answer: async (question) => {
    const { answers, missing } = await askAll(question)
    const decisive = answers.find(({ answer }) => isOk(answer)) ?? answers[0]
    return decisive === undefined ? unavailable(missing, "No node has answered:") : { answer: decisive.answer, missing }
  }
})

/** Refuses the request on a node with workers. */
export const notWithWorkers = (command: string): Way => ({
  among: "workers",
  answer: async ({ ask, nodes: [first = "", ...others] }) => {
    if (others.length > 0) {
      const message = `The workers of this node have to do this together. Run "${command}" on its machine.`
      return { answer: jsonAnswer(409, { _tag: "Refused", message }), missing: [] }
    }
    const answer = await ask(first)
    return "reason" in answer ? unavailable([answer], "The node has not answered:") : { answer, missing: [] }
  }
})
