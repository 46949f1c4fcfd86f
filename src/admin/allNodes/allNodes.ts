// Lets one node answer the HTTP API for the whole cluster. It passes a request on to the nodes concerned, and combines
// their answers as endpoints.ts says. `?node=NAME` asks one node.
// Invariant: a request never leaves the node if its caller is an MQTT user or has the role publisher. Other nodes only
// know the role of a caller, and not its access rules.
import { Effect } from "effect"
import type { ApiAnswer, ApiRequest } from "../../cluster/requests/requestFrames.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import type { AdminNode } from "../AdminNode.ts"
import { bytesAnswer } from "../bytesAnswer.ts"
import type { CallerFacts } from "../Caller.ts"
import type { JointNodeAnswer, OtherNodes } from "../OtherNodes.ts"
import { jsonOfBody } from "../readJsonBody.ts"
import type { ApiHandler } from "../webHandler.ts"
import { wayOf } from "./endpoints.ts"
import type { Missing } from "./missing.ts"
import { jsonAnswer, type Question, type Way } from "./ways.ts"

/** The header that names the nodes without an answer, as JSON. A JSON object also lists them in its field `missing`. */
export const missingHeader = "emqttd-missing"

/** `own` answers for this node alone. */
export const allNodes = (own: ApiHandler, node: AdminNode): ApiHandler => {
  const nodes = node.cluster?.nodes ?? { ...nobodyElse, self: node.status().node }
  return async (request, caller) => {
    const url = new URL(request.url)
    const name = url.searchParams.get("node")
    if (name === null && (node.cluster === undefined || !isPassedOn(caller))) return own(request, caller)
    const way = wayOf(request.method, url.pathname)
    if (name === null && way === undefined) return own(request, caller)
    if (!isPassedOn(caller)) return responseOf(forbidden)
    const named = name === null ? undefined : namedNodes(nodes, name)
    if (named?.length === 0) return responseOf(unknownNode(nodes, name ?? ""))

    url.searchParams.delete("node")
    const body = new Uint8Array(await request.arrayBuffer())
    const contentType = request.headers.get("content-type") ?? ""
    const passed: ApiRequest = {
      method: request.method,
      path: url.pathname + url.search,
      contentType,
      accept: way?.accept ?? "",
      body,
      caller: caller.name,
      role: caller.role
    }
    const ownRequest = (accept?: string) =>
      new Request(url, {
        method: request.method,
        headers: accept === undefined ? request.headers : { accept },
        signal: request.signal,
        ...(body.length === 0 ? {} : { body })
      })
    const question: Omit<Question, "nodes"> = {
      query: url.searchParams,
      body: () => jsonOfBody(body),
      ask: async (one) =>
        one === nodes.self ? answerOf(await own(ownRequest(way?.accept), caller)) : nodes.ask(one, passed),
      isDead: nodes.isDead,
      inSlices: (work) => Effect.runPromise(node.inSlices(work))
    }
    if (way === undefined || way.when?.(question) === false) {
      const [first = nodes.self] = named ?? []
      // The answer may be an endless stream, so this node passes its own answer on unchanged.
      return first === nodes.self ? own(ownRequest(), caller) : responseOf(relayed(await nodes.ask(first, passed)))
    }
    const { answer, missing } = await way.answer({ ...question, nodes: named ?? concerned(nodes, way) })
    return responseOf(answer, missing)
  }
}

const nobodyElse: Omit<OtherNodes, "self"> = {
  members: () => [],
  workers: [],
  isDead: () => false,
  ask: (node) => Promise.resolve({ node, reason: "this node is in no cluster" })
}

const isPassedOn = ({ role }: CallerFacts): boolean => role === "administrator" || role === "viewer"

/** This node comes first. */
const concerned = ({ members, self, workers }: OtherNodes, { among }: Way): ReadonlyArray<string> => [
  self,
  ...new Set([...workers, ...(among === "workers" ? [] : members())])
]

/** The name of a node with workers stands for all of them. */
const namedNodes = ({ members, self, workers }: OtherNodes, name: string): ReadonlyArray<string> => {
  const all = [self, ...new Set([...workers, ...members()])]
  return all.includes(name) ? [name] : all.filter((one) => nodeOfWorker(one) === name)
}

const forbidden = jsonAnswer(403, {
  _tag: "Forbidden",
  message: "Only administrators and viewers can ask another node. Leave out the parameter node."
})

const unknownNode = ({ members, self }: OtherNodes, name: string): ApiAnswer =>
  jsonAnswer(404, {
    _tag: "NotFound",
    message: `There is no node ${name}. The cluster has ${[self, ...members()].join(", ")}.`
  })

const relayed = (answer: JointNodeAnswer | Missing): JointNodeAnswer =>
  "reason" in answer
    ? jsonAnswer(503, {
      _tag: "NodesMissing",
      message: `${answer.node} has not answered: ${answer.reason}`,
      missing: [answer]
    })
    : answer

const answerOf = async (response: Response): Promise<JointNodeAnswer> => {
  const { body: stream, status } = response
  const headers = [...response.headers]
  return stream !== null && response.headers.get("content-type")?.startsWith("text/event-stream") === true
    ? { status, headers, body: new Uint8Array(0), stream }
    : { status, headers, body: new Uint8Array(await response.arrayBuffer()) }
}

const responseOf = (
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
const asciiJson = (value: unknown): string =>
  JSON.stringify(value).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`
  )
