// The other nodes of the cluster, as the management API sees them. Workers of one node are members too.
// requestsBetweenNodes.ts implements the interface.
import { Buffer } from "node:buffer"
import type { ApiAnswer, ApiRequest } from "../../cluster/requests/requestFrames.ts"
import type { Missing } from "../combining.ts"

/** An answer of this node or of another one. */
export interface JointNodeAnswer extends ApiAnswer {
  /** The events of a streamed answer. Then `body` is empty. */
  readonly stream?: ReadableStream<Uint8Array>
}

export interface OtherNodes {
  readonly self: string
  /** All other members of the cluster, in the order of their names. They include workers of this node. */
  readonly members: () => ReadonlyArray<string>
  /** The other workers of this node, even if they do not run. A node without workers has none. */
  readonly workers: ReadonlyArray<string>
  /** True if the cluster counts this member as dead. */
  readonly isDead: (node: string) => boolean
  /** Answers within about two seconds. */
  readonly ask: (node: string, request: ApiRequest) => Promise<JointNodeAnswer | Missing>
}

export interface WorkerAnswers<A> {
  readonly answers: ReadonlyArray<{ readonly node: string; readonly answer: A }>
  readonly missing: ReadonlyArray<Missing>
}

/**
 * Sends a GET request to the other workers of this node and returns their JSON answers. This worker is not included.
 * `path` is that of an endpoint, such as "/api/v1/counters". Without workers
 * there are no answers, and nothing is missing.
 */
export const askWorkers = <A>(nodes: OtherNodes | undefined, path: string): Promise<WorkerAnswers<A>> =>
  askMembers(nodes, nodes?.workers ?? [], path)

/** Does the same for these members of the cluster. */
export const askMembers = async <A>(
  nodes: OtherNodes | undefined,
  names: ReadonlyArray<string>,
  path: string
): Promise<WorkerAnswers<A>> => {
  const answers: Array<{ readonly node: string; readonly answer: A }> = []
  const missing: Array<Missing> = []
  if (nodes === undefined) return { answers, missing }
  const request = {
    method: "GET",
    path,
    contentType: "",
    accept: "",
    body: noBytes,
    principal: nodes.self,
    role: "viewer"
  }
  const all = await Promise.all(names.map(async (node) => [node, await nodes.ask(node, request)] as const))
  for (const [node, answer] of all) {
    if ("reason" in answer) missing.push(answer)
    else if (answer.status === 200) answers.push({ node, answer: jsonOf(answer) as A })
    else missing.push({ node, reason: whyRefused(answer) })
  }
  return { answers, missing }
}

const noBytes = new Uint8Array(0)

/** Returns undefined for an empty body. */
export const jsonOf = ({ body }: ApiAnswer): unknown =>
  body.length === 0 ? undefined : JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString())

/** Says why a node did not answer as expected, with the text of its error. */
export const whyRefused = (answer: ApiAnswer): string => {
  const isJson = answer.headers.some(([name, value]) => name === "content-type" && value.includes("json"))
  const error = isJson ? jsonOf(answer) : undefined
  const message = typeof error === "object" && error !== null && "message" in error ? String(error.message) : ""
  return message === "" ? `it answered with the status ${answer.status}` : message
}
