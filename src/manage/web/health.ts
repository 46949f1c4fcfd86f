// The health checks for Kubernetes, containers and load balancers, and the status page. They need no credentials,
// respond from memory, and work before the rest of the site does.
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { errorResponse, textResponse } from "./responses.ts"

export interface HealthCheck {
  readonly name: string
  /** Undefined means that all is well. */
  readonly error: string | undefined
}

export interface HealthChecks {
  /** Checks that the recovery is over. */
  readonly startup: () => ReadonlyArray<HealthCheck>
  /** Checks that clients can connect to this node. */
  readonly ready: () => ReadonlyArray<HealthCheck>
}

/** If this code runs, the event loop is alive. */
const alive: ReadonlyArray<HealthCheck> = [{ name: "event_loop", error: undefined }]

/** Returns undefined for other paths. */
export const healthResponse = (request: Request, url: URL, health: HealthChecks): Response | undefined => {
  const { pathname } = url
  const checks = pathname === "/livez"
    ? alive
    : pathname === "/readyz"
    ? health.ready()
    : pathname === "/startupz"
    ? health.startup()
    : undefined
  if (checks === undefined) return undefined
  if (request.method !== "GET" && request.method !== "HEAD") {
    return errorResponse(405, "MethodNotAllowed", "Health checks are GET requests.", { allow: "GET, HEAD" })
  }
  const { searchParams } = url
  const excluded = searchParams.getAll("exclude")
  const counted = checks.filter(({ name }) => !excluded.includes(name))
  const failed = counted.filter(({ error }) => error !== undefined)
  const shown = searchParams.has("verbose") ? counted : failed
  const lines = shown.map(({ error, name }) => error === undefined ? `[+] ${name} ok` : `[-] ${name}: ${error}`)
  const headers = { "cache-control": "no-store" }
  return failed.length === 0
    ? textResponse(200, [...lines, "ok", ""].join("\n"), headers)
    : textResponse(503, [...lines, "failed", ""].join("\n"), { ...headers, "retry-after": "1" })
}

/** The name of the product that HTTP clients of each path expect. */
const products: ReadonlyMap<string, string> = new Map([
  ["/status", "emqttd"],
  ["/mqtt/status", "emqttd"],
  ["/api/v5/status", "emqx"]
])

/**
 * The status page of the original and of EMQX: two lines of text that install scripts and uptime monitors look for. It
 * needs no credentials, responds from memory, and says the same as /readyz. Returns undefined for other paths.
 */
export const statusResponse = (
  request: Request,
  url: URL,
  { cluster, node }: Pick<Settings, "cluster" | "node">,
  health: HealthChecks
): Response | undefined => {
  const product = products.get(url.pathname)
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
  return url.searchParams.get("format") === "json"
    ? Response.json({ node_name: name, cluster: cluster.name, broker_status: broker, app_status: app }, {
      status: code,
      headers
    })
    : textResponse(code, `Node ${name} is ${broker}\n${product} is ${app}`, headers)
}
