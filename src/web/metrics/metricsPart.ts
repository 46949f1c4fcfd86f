// Responds to Prometheus. `/metrics` uses the metric names of this broker. The paths below `/api/v5/prometheus` use the
// names of EMQX.
// Only the HTTP clients that `http.open_metrics` names may read metrics without credentials.
import { Effect } from "effect"
import type { HttpSettings, Settings } from "../../config/Settings.ts"
import { comesFromElsewhere } from "../../http/forwardedClient.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import type { Family } from "../../metrics/Family.ts"
import { prometheusContentType, prometheusText } from "../../metrics/prometheusText.ts"
import { isLoopback } from "../../platform/addresses.ts"
import { getOrInsert } from "../../std/collections.ts"
import { emqxError } from "../emqx/EmqxError.ts"
import { choiceParameter, refuseNamespace } from "../emqx/parameters.ts"
import { isKnownHost } from "../pageGuard.ts"
import { errorResponse } from "../responses.ts"
import type { SitePart, SiteRequest } from "../SiteRequest.ts"
import { clusterMetrics, sumOfNodes } from "./clusterMetrics.ts"
import { emqxAuth, emqxDataIntegration, emqxStats, type StatsInfo } from "./emqxFamilies.ts"
import { nodeMetrics } from "./nodeMetrics.ts"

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
