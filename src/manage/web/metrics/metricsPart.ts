// Responds to Prometheus at `/metrics`.
// Only the HTTP clients that `http.open_metrics` names may read metrics without credentials.
import { isLoopback } from "../../../base/platform/addresses.ts"
import { comesFromElsewhere } from "../../../broker/http/forwardedClient.ts"
import type { HttpSettings } from "../../../config/Settings.ts"
import { combineFamilies, type Family, gauge, type WorkerFamilies } from "../../../metrics/Family.ts"
import { prometheusContentType, prometheusText } from "../../../metrics/prometheusText.ts"
import { WorkerTotals } from "../../../metrics/WorkerTotals.ts"
import type { ProcessMetrics } from "../../metrics/api.ts"
import { closedToTenants } from "../../Principal.ts"
import type { Parts } from "../../server/NodeParts.ts"
import { askWorkers } from "../../server/OtherNodes.ts"
import type { SiteHost } from "../LazySitePart.ts"
import { isKnownHost } from "../pageGuard.ts"
import { errorResponse } from "../responses.ts"
import type { SitePart, SiteRequest } from "../SiteRequest.ts"

export const metricsPart = ({ readMetrics, settings }: SiteHost): SitePart => (asked) =>
  asked.url.pathname === "/metrics"
    ? refuseScrape(asked, settings().http).then((refused) => refused ?? readMetrics().then(scrapeResponse))
    : undefined

export const scrapeResponse = (families: ReadonlyArray<Family>): Response =>
  new Response(prometheusText(families), { headers: { "content-type": prometheusContentType } })

export const refuseScrape = async (asked: SiteRequest, http: HttpSettings): Promise<Response | undefined> => {
  if (asked.request.method !== "GET" && asked.request.method !== "HEAD") {
    return errorResponse(405, "MethodNotAllowed", "Read the metrics with GET.", { allow: "GET, HEAD" })
  }
  // A wrong key is refused even where no key is needed, so that its owner notices.
  if (!asked.request.headers.has("authorization") && isOpenFor(asked, http)) return undefined
  const principal = await asked.principal()
  if (principal instanceof Response) return principal
  if (principal.tenant !== undefined) return errorResponse(403, "Forbidden", closedToTenants)
  if (principal.role === "administrator" || principal.role === "viewer") return undefined
  return errorResponse(
    403,
    "Forbidden",
    `${principal.name} has the role ${principal.role}, and metrics are only for administrator and viewer. ` +
      "Make a key for them with: emqttd ctl keys add NAME --role viewer"
  )
}

const isOpenFor = ({ remote, request }: SiteRequest, http: HttpSettings): boolean => {
  switch (http.openMetrics) {
    case "all":
      return true
    case "none":
      return false
    case "loopback":
      return isLoopback(remote.address) && isKnownHost(request, http) &&
        !comesFromElsewhere({ header: (name) => request.headers.get(name) ?? undefined })
    default:
      return http.openMetrics satisfies never
  }
}

/**
 * Returns the metrics of this node. A node with workers shows the sum of all workers, because only the first one
 * responds over HTTP.
 */
export const nodeMetrics = (node: Parts<"clusteredNode" | "recorders">): () => Promise<ReadonlyArray<Family>> => {
  const metrics = node.recorders.metrics.read
  const nodes = node.clusteredNode?.otherNodes
  const others = nodes?.workers ?? []
  if (others.length === 0) return async () => [...workerGauges(1, 1), ...(await metrics()).families]
  let totals: WorkerTotals | undefined
  return async () => {
    const [own, { responses }] = await Promise.all([metrics(), askWorkers<ProcessMetrics>(nodes, "/api/v1/metrics")])
    const sums = totals ??= new WorkerTotals(own.started_at)
    const workers: ReadonlyArray<WorkerFamilies> = [
      { worker: 1, families: own.families },
      ...others.map((name, index) => {
        // The first worker is this one.
        const worker = index + 2
        const response = responses.find(({ node }) => node === name)?.response
        const families = response === undefined
          ? sums.missing(worker)
          : sums.take(worker, response.started_at, response.families)
        return { worker, families }
      })
    ]
    return [...workerGauges(workers.length, responses.length + 1), ...combineFamilies(workers)]
  }
}

const workerGauges = (all: number, responding: number): ReadonlyArray<Family> => [
  gauge("workers", "Processes of the node.", all),
  gauge("workers_answering", "Processes whose present values are included.", responding)
]
