// The other nodes of the cluster, as the management API sees them. Workers of one node are members too.
// requestsBetweenNodes.ts implements the interface.
import { Buffer } from "node:buffer"
import type { ApiRequest, ApiResponse } from "../../cluster/requests/RequestKind.ts"
import { isTenantKey, type TenantKey } from "../../config/tenantNames.ts"
import type { Missing } from "../combining.ts"

/** A response of this node or of another one. */
export interface JointNodeResponse extends ApiResponse {
  /** The events of a streamed response. Then `body` is empty. */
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
  /** The default limit is two seconds of silence. */
  readonly ask: (node: string, request: ApiRequest, limitMillis?: number) => Promise<JointNodeResponse | Missing>
}

export interface WorkerResponses<A> {
  readonly responses: ReadonlyArray<{ readonly node: string; readonly response: A }>
  readonly missing: ReadonlyArray<Missing>
}

/**
 * Sends a GET request to the other workers of this node and returns their JSON responses. This worker is not included.
 * `path` is that of an endpoint, such as "/api/v1/counters". Without workers
 * there are no responses, and nothing is missing.
 */
export const askWorkers = <A>(nodes: OtherNodes | undefined, path: string): Promise<WorkerResponses<A>> =>
  askMembers(nodes, nodes?.workers ?? [], path)

/** Does the same for these members of the cluster. With `tenant` they respond as to a viewer of that tenant. */
export const askMembers = async <A>(
  nodes: OtherNodes | undefined,
  names: ReadonlyArray<string>,
  path: string,
  tenant?: TenantKey
): Promise<WorkerResponses<A>> => {
  const responses: Array<{ readonly node: string; readonly response: A }> = []
  const missing: Array<Missing> = []
  if (nodes === undefined) return { responses, missing }
  const request = requestOf({ name: nodes.self, role: "viewer", tenant }, "GET", path)
  const all = await Promise.all(names.map(async (node) => [node, await nodes.ask(node, request)] as const))
  for (const [node, response] of all) {
    if ("reason" in response) missing.push(response)
    else if (response.status === 200) responses.push({ node, response: jsonOf(response) as A })
    else missing.push({ node, reason: whyRefused(response) })
  }
  return { responses, missing }
}

interface Asker {
  readonly name: string
  readonly role: string
  readonly tenant?: TenantKey | undefined
}

/** The tenant is a part of the role, as in "viewer:acme@1". */
export const passedPrincipal = ({ name, role, tenant }: Asker): Pick<ApiRequest, "principal" | "role"> => ({
  principal: name,
  role: tenant === undefined ? role : `${role}:${tenant}`
})

export const askerOf = ({ principal: name, role: passed }: ApiRequest): Asker => {
  const [role = "", tenant] = passed.split(":")
  return isTenantKey(tenant) ? { name, role, tenant } : { name, role: passed }
}

/** Makes a request of this node to another one. `payload` is sent as JSON. */
export const requestOf = (
  by: Asker,
  method: string,
  path: string,
  payload?: object
): ApiRequest => ({
  method,
  path,
  contentType: payload === undefined ? "" : "application/json",
  accept: "",
  body: Buffer.from(payload === undefined ? "" : JSON.stringify(payload)),
  ...passedPrincipal(by)
})

/** Returns undefined for an empty body. */
export const jsonOf = ({ body }: ApiResponse): unknown =>
  body.length === 0 ? undefined : JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString())

/** Says why a node did not respond as expected, with the text of its error. */
export const whyRefused = (response: ApiResponse): string => {
  const isJson = response.headers.some(([name, value]) => name === "content-type" && value.includes("json"))
  const error = isJson ? jsonOf(response) : undefined
  const message = typeof error === "object" && error !== null && "message" in error ? String(error.message) : ""
  return message === "" ? `it responded with the status ${response.status}` : message
}
