// Responds to Prometheus. `/metrics` uses the metric names of this broker. The paths below `/api/v5/prometheus` use the
// names of EMQX.
// Only the HTTP clients that `http.open_metrics` names may read metrics without credentials.
import { Effect } from "effect"
import type { HttpSettings, Settings } from "../../../config/Settings.ts"
import { comesFromElsewhere } from "../../../broker/http/forwardedClient.ts"
import type { ProcessMetrics } from "../../metrics/api.ts"
import { closedToTenants } from "../../Principal.ts"
import { type ManagedNode, nodeName } from "../../server/ManagedNode.ts"
import { askMembers, askWorkers } from "../../server/OtherNodes.ts"
import { recordersOf } from "../../server/recorders.ts"
import { combineFamilies, type Family, gauge, type WorkerFamilies } from "../../../metrics/Family.ts"
import { prometheusContentType, prometheusText } from "../../../metrics/prometheusText.ts"
import { WorkerTotals } from "../../../metrics/WorkerTotals.ts"
import { isLoopback } from "../../../base/platform/addresses.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { emqxError } from "../../../features/compat/emqxApi/EmqxRoute.ts"
import { nodeNames } from "../../../features/compat/emqxApi/nodeNames.ts"
import { choiceParameter, refuseNamespace } from "../../../features/compat/emqxApi/parameters.ts"
import { isKnownHost } from "../pageGuard.ts"
import { errorResponse } from "../responses.ts"
import type { SitePart, SiteRequest } from "../SiteRequest.ts"
import { emqxAuth, emqxDataIntegration, emqxStats, type StatsInfo } from "../../../features/compat/emqxFamilies.ts"

/** Shows the metrics under other names. */
type Form = (families: ReadonlyArray<Family>, info: StatsInfo) => ReadonlyArray<Family>

const emqxForms: ReadonlyMap<string, Form> = new Map([
  ["/api/v5/prometheus/stats", emqxStats],
  ["/api/v5/prometheus/auth", emqxAuth],
  ["/api/v5/prometheus/data_integration", emqxDataIntegration]
])

const modes = ["node", "all_nodes_aggregated", "all_nodes_unaggregated"] as const

/** `settings` returns the settings in force. */
export const metricsPart = (node: ManagedNode, settings: () => Settings): SitePart => {
  const metrics = nodeMetrics(node)
  /** The highest values of this node, of the sum of all nodes, and of each of them. */
  const highest = new Map<string, Map<string, number>>()
  const inMode = async (form: Form, mode: (typeof modes)[number] = "node"): Promise<ReadonlyArray<Family>> => {
    const shown = (families: ReadonlyArray<Family>, scope: string, isWholeCluster: boolean) => {
      const values = getOrInsert(highest, scope, () => new Map())
      return form(families, { highest: values, isWholeCluster, listeners: settings().listeners })
    }
    const own = await metrics()
    const nodes = node.clusteredNode?.otherNodes
    const isAlone = nodes?.members().every((name) => nodes.workers.includes(name)) ?? true
    if (mode === "node") return shown(own, mode, isAlone)
    const all = await clusterMetrics(node, own)
    if (mode === "all_nodes_aggregated") return shown(sumOfNodes(all.values()), mode, true)
    return sumOfNodes([...all].map(([name, families]) =>
      shown(families, `node ${name}`, isAlone).map((family) => ({
        ...family,
        samples: family.samples.map((sample) => ({ ...sample, labels: { ...sample.labels, node: name } }))
      }))
    ))
  }
  const respond = async (asked: SiteRequest, form: Form | undefined): Promise<Response> => {
    const { request: { method }, url: { searchParams } } = asked
    if (method !== "GET" && method !== "HEAD") {
      return errorResponse(405, "MethodNotAllowed", "Read the metrics with GET.", { allow: "GET, HEAD" })
    }
    const refused = await refusalOf(asked, settings().http)
    if (refused !== undefined) return refused
    if (form === undefined) return textOf(await metrics())
    return Effect.runPromise(
      refuseNamespace(searchParams).pipe(
        Effect.andThen(choiceParameter(searchParams, "mode", modes)),
        Effect.flatMap((mode) => Effect.promise(() => inMode(form, mode))),
        Effect.match({ onFailure: (error) => emqxError(error), onSuccess: textOf })
      )
    )
  }
  return (asked) => {
    const form = emqxForms.get(asked.url.pathname)
    return form === undefined && asked.url.pathname !== "/metrics" ? undefined : respond(asked, form)
  }
}

const textOf = (families: ReadonlyArray<Family>): Response =>
  new Response(prometheusText(families), { headers: { "content-type": prometheusContentType } })

const refusalOf = async (asked: SiteRequest, http: HttpSettings): Promise<Response | undefined> => {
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
const nodeMetrics = (node: ManagedNode): () => Promise<ReadonlyArray<Family>> => {
  const metrics = recordersOf(node).metrics.read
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

/**
 * Collects the metrics of all nodes, for EMQX's parameter `mode`. Workers of other nodes keep their own names. `own`
 * are the metrics of this node. A node that does not respond is left out.
 */
const clusterMetrics = async (
  node: ManagedNode,
  own: ReadonlyArray<Family>
): Promise<ReadonlyMap<string, ReadonlyArray<Family>>> => {
  const nodes = node.clusteredNode?.otherNodes
  const others = nodes?.members().filter((name) => !nodes.workers.includes(name) && !nodes.isDead(name)) ?? []
  const { responses } = await askMembers<ProcessMetrics>(nodes, others, "/api/v1/metrics")
  const byNode = new Map([[nodeNames(node)(nodeName(node)), own]])
  for (const { response, node: name } of responses) byNode.set(name, response.families)
  return byNode
}

const sumOfNodes = (all: Iterable<ReadonlyArray<Family>>): ReadonlyArray<Family> =>
  combineFamilies([...all].map((families, index) => ({ worker: index + 1, families })))
