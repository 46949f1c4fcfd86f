// Responds to Prometheus below `/api/v5/prometheus`, with the metric names of EMQX.
import { Effect } from "effect"
import { getOrInsert } from "../../base/std/collections.ts"
import type { ProcessMetrics } from "../../manage/metrics/api.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { askMembers } from "../../manage/server/OtherNodes.ts"
import type { SiteHost } from "../../manage/web/LazySitePart.ts"
import { refuseScrape, scrapeResponse } from "../../manage/web/metrics/metricsPart.ts"
import type { SitePart, SiteRequest } from "../../manage/web/SiteRequest.ts"
import { combineFamilies, type Family } from "../../metrics/Family.ts"
import { emqxError } from "./emqxApi/EmqxRoute.ts"
import { nodeNames } from "./emqxApi/nodeNames.ts"
import { choiceParameter, refuseNamespace } from "./emqxApi/parameters.ts"
import { emqxAuth, emqxDataIntegration, emqxStats, type StatsInfo } from "./emqxFamilies.ts"

/** Shows the metrics under other names. */
type Form = (families: ReadonlyArray<Family>, info: StatsInfo) => ReadonlyArray<Family>

const emqxForms: ReadonlyMap<string, Form> = new Map([
  ["/api/v5/prometheus/stats", emqxStats],
  ["/api/v5/prometheus/auth", emqxAuth],
  ["/api/v5/prometheus/data_integration", emqxDataIntegration]
])

const modes = ["node", "all_nodes_aggregated", "all_nodes_unaggregated"] as const

export const emqxMetricsPart = ({ node, readMetrics, settings }: SiteHost): SitePart => {
  /** The highest values of this node, of the sum of all nodes, and of each of them. */
  const highest = new Map<string, Map<string, number>>()
  const inMode = async (form: Form, mode: (typeof modes)[number] = "node"): Promise<ReadonlyArray<Family>> => {
    const shown = (families: ReadonlyArray<Family>, scope: string, isWholeCluster: boolean) => {
      const values = getOrInsert(highest, scope, () => new Map())
      return form(families, { highest: values, isWholeCluster, listeners: settings().listeners })
    }
    const own = await readMetrics()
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
  const respond = async (asked: SiteRequest, form: Form): Promise<Response> => {
    const { searchParams } = asked.url
    const refused = await refuseScrape(asked, settings().http)
    if (refused !== undefined) return refused
    return Effect.runPromise(
      refuseNamespace(searchParams).pipe(
        Effect.andThen(choiceParameter(searchParams, "mode", modes)),
        Effect.flatMap((mode) => Effect.promise(() => inMode(form, mode))),
        Effect.match({ onFailure: (error) => emqxError(error), onSuccess: scrapeResponse })
      )
    )
  }
  return (asked) => {
    const form = emqxForms.get(asked.url.pathname)
    return form === undefined ? undefined : respond(asked, form)
  }
}

/**
 * Collects the metrics of all nodes, for EMQX's parameter `mode`. Workers of other nodes keep their own names. `own`
 * are the metrics of this node. A node that does not respond is left out.
 */
const clusterMetrics = async (
  node: Parts<"clusteredNode" | "currentSettings">,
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
