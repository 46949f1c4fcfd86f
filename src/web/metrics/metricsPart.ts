// Answers Prometheus. `/metrics` uses the metric names of this broker. The paths below `/api/v5/prometheus` use the
// names of EMQX.
// Invariant: only the callers that `http.open_metrics` names may read metrics without credentials.
import { isLoopback } from "../../access/addresses.ts"
import type { AdminNode } from "../../admin/AdminNode.ts"
import type { HttpSettings } from "../../config/sections/http.ts"
import { comesFromElsewhere } from "../../http/forwardedClient.ts"
import type { Family } from "../../metrics/Family.ts"
import { prometheusContentType, prometheusText } from "../../metrics/prometheusText.ts"
import { errorAnswer } from "../answers.ts"
import { isKnownHost } from "../pageGuard.ts"
import type { SitePart, SiteRequest } from "../SiteRequest.ts"
import { emqxAuth, emqxDataIntegration, emqxStats } from "./emqxFamilies.ts"
import { type NodeMetrics, nodeMetrics } from "./nodeMetrics.ts"

/** `http` returns the settings in force. */
export const metricsPart = (node: AdminNode, http: () => HttpSettings): SitePart => {
  const metrics = nodeMetrics(node)
  /** Each path shows the metrics in its own form. */
  const forms: ReadonlyMap<string, Form> = new Map([
    ["/metrics", (families) => families],
    ["/api/v5/prometheus/stats", emqxStats()],
    ["/api/v5/prometheus/auth", emqxAuth],
    ["/api/v5/prometheus/data_integration", emqxDataIntegration]
  ])
  return (asked) => {
    const form = forms.get(asked.url.pathname)
    return form === undefined ? undefined : answer(metrics, form, asked, http())
  }
}

type Form = (families: ReadonlyArray<Family>) => ReadonlyArray<Family>

const answer = async (metrics: NodeMetrics, form: Form, asked: SiteRequest, http: HttpSettings): Promise<Response> => {
  const { method } = asked.request
  if (method !== "GET" && method !== "HEAD") {
    return errorAnswer(405, "MethodNotAllowed", "Read the metrics with GET.", { allow: "GET, HEAD" })
  }
  const refused = await refusalOf(asked, http)
  if (refused !== undefined) return refused
  return new Response(prometheusText(form(await metrics())), { headers: { "content-type": prometheusContentType } })
}

const refusalOf = async (asked: SiteRequest, http: HttpSettings): Promise<Response | undefined> => {
  // A wrong key is refused even where no key is needed, so that its owner notices.
  if (!asked.request.headers.has("authorization") && isOpenFor(asked, http)) return undefined
  const caller = await asked.caller()
  if (caller instanceof Response) return caller
  if (caller.role === "administrator" || caller.role === "viewer") return undefined
  return errorAnswer(
    403,
    "Forbidden",
    `${caller.name} has the role ${caller.role}, and metrics are only for administrator and viewer. ` +
      "Make a key for them with: emqttd ctl keys add NAME --role viewer"
  )
}

const isOpenFor = ({ peer, request }: SiteRequest, http: HttpSettings): boolean => {
  switch (http.openMetrics) {
    case "all":
      return true
    case "none":
      return false
    case "loopback":
      return isLoopback(peer.address) && isKnownHost(request, http) &&
        !comesFromElsewhere({ header: (name) => request.headers.get(name) ?? undefined })
    default:
      return http.openMetrics satisfies never
  }
}
