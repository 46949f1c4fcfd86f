// The status page of the original and of EMQX: two lines of text that install scripts and uptime monitors look for. It
// needs no credentials, responds from memory, and says the same as /readyz.
import type { Settings } from "../config/Settings.ts"
import { nodeOfWorker } from "../config/workerSettings.ts"
import type { HealthChecks } from "./health.ts"
import { errorResponse, textResponse } from "./responses.ts"

/** The name of the product that HTTP clients of each path expect. */
const products: ReadonlyMap<string, string> = new Map([
  ["/status", "emqttd"],
  ["/mqtt/status", "emqttd"],
  ["/api/v5/status", "emqx"]
])

/** Returns undefined for other paths. */
export const statusResponse = (
  request: Request,
  { cluster, node }: Pick<Settings, "cluster" | "node">,
  health: HealthChecks
): Response | undefined => {
  const { pathname, searchParams } = new URL(request.url)
  const product = products.get(pathname)
  if (product === undefined) return undefined
  if (request.method !== "GET" && request.method !== "HEAD") {
    return errorResponse(405, "MethodNotAllowed", "The status is a GET request.", { allow: "GET, HEAD" })
  }
  const name = (node.worker === 0 ? undefined : nodeOfWorker(node.name)) ?? node.name
  const isRunning = health.ready().every(({ error }) => error === undefined)
  const code = isRunning ? 200 : 503
  const headers = { "cache-control": "no-store", ...(isRunning ? {} : { "retry-after": "1" }) }
  const broker = isRunning ? "started" : "stopped"
  const app = isRunning ? "running" : "not_running"
  return searchParams.get("format") === "json"
    ? Response.json({ node_name: name, cluster: cluster.name, broker_status: broker, app_status: app }, {
      status: code,
      headers
    })
    : textResponse(code, `Node ${name} is ${broker}\n${product} is ${app}`, headers)
}
