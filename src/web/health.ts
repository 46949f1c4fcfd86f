// The health checks for Kubernetes, containers and load balancers. They need no credentials, respond from memory, and
// work before the rest of the site does.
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
export const healthResponse = (request: Request, health: HealthChecks): Response | undefined => {
  const { pathname, searchParams } = new URL(request.url)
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
