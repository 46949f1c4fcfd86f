// Ranks, exports and shows the traffic of devices.
import { Effect, Stream } from "effect"
import { HttpServerResponse } from "effect/http"
import { hasEnded } from "../../../access/removal/Removals.ts"
import { ascending } from "../../../base/std/collections.ts"
import type { ClientTraffic } from "../../../broker/session/ClientConnection.ts"
import { shownId, tenantOfSession } from "../../../config/sessionIds.ts"
import { trafficKey } from "../../../manage/clients/trafficSorts.ts"
import type { Missing } from "../../../manage/combining.ts"
import { Invalid } from "../../../manage/errors.ts"
import { type Scope, scopeOf } from "../../../manage/Scope.ts"
import type { Handlers } from "../../../manage/server/Handlers.ts"
import { downloadHeaders } from "../../../manage/server/jointResponse.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { pageResponse } from "../../../manage/server/pageResponse.ts"
import { isDay } from "../../../metrics/ledger/UsageCalendar.ts"
import { devicesOn } from "../DevicesService.ts"
import type { TrafficApi, TrafficRow } from "./api.ts"
import { gatherTraffic } from "./inCluster.ts"
import { csvHead, csvLines } from "./trafficCsv.ts"
import { clientOfKey, isMonth, monthOf, periodOfKey } from "./TrafficRecord.ts"
import { trafficOn } from "./TrafficService.ts"

type Needs = Parts<"builtIn" | "clusteredNode" | "currentSettings" | "extensions" | "scheduler">
type Sum = readonly [clientId: string, traffic: ClientTraffic]

const linesAtOnce = 200

export const handlers: Handlers<typeof TrafficApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* ({ query }) {
    const { sort = "bytes", order = sort === "client_id" ? "asc" : "desc" } = query
    const { isCurrent, missing, rowOf, scope, sums } = yield* sumsOfPeriod(node, query)
    return yield* pageResponse<Sum, TrafficRow>(node, "traffic", { ...query, order }, () => ({
      entries: sums,
      nameOf: ([clientId]) => scope.position(clientId),
      searchedOf: ([clientId]) => shownId(clientId),
      keyOf: sort === "client_id" ? undefined : ([, traffic]) => trafficKey(traffic, sort),
      matches: isCurrent,
      rowOf
    }), { missing })
  }),
  export: Effect.fnUntraced(function* ({ query: { bom, separator, ...query } }) {
    const { isCurrent, missing, period, rowOf, sums } = yield* sumsOfPeriod(node, query)
    const body = Stream.fromIterable(sums, { chunkSize: linesAtOnce }).pipe(
      Stream.filter(isCurrent),
      Stream.grouped(linesAtOnce),
      Stream.mapEffect((some) => Effect.as(Effect.yieldNow, csvLines(some.map(rowOf), separator))),
      Stream.prepend([csvHead(bom === "true", separator)]),
      Stream.encodeText
    )
    return HttpServerResponse.stream(body, {
      contentType: "text/csv; charset=utf-8",
      headers: downloadHeaders(`traffic-${period}.csv`, missing)
    })
  }),
  show: Effect.fnUntraced(function* ({ params: { clientId }, query }) {
    const scope = yield* scopeOf(node, query)
    const { missing, sums } = yield* gatherTraffic(node, { clientId: scope.idOf(clientId) }, periodOfKey)
    const all = Array.from(sums, ([period, traffic]) => ({ period, ...traffic }))
      .sort((one, other) => ascending(other.period, one.period))
    const [months, days] = [all.filter(({ period }) => isMonth(period)), all.filter(({ period }) => !isMonth(period))]
    return { months, days, missing: shownMissing(scope, missing) }
  })
})

/** The nodes are the operator's concern. */
const shownMissing = ({ isConfined }: Scope, missing: ReadonlyArray<Missing>): ReadonlyArray<Missing> =>
  isConfined && missing.length > 0 ? [{ node: "a part of the broker", reason: "it has not responded" }] : missing

const sumsOfPeriod = Effect.fnUntraced(function* (
  node: Needs,
  query: { readonly period?: string | undefined; readonly tenant?: string | undefined }
) {
  const { period = monthOf(trafficOn(node).day) } = query
  if (!isDay(isMonth(period) ? `${period}-01` : period)) {
    return yield* new Invalid({ message: "period: expected a day or a month, as in 2026-03-31 or 2026-03" })
  }
  const scope = yield* scopeOf(node, query)
  const { missing, sums } = yield* gatherTraffic(node, { period, tenant: scope.tenant }, clientOfKey)
  const { labels } = devicesOn(node)
  return {
    scope,
    period,
    sums,
    missing: shownMissing(scope, missing),
    // A node may not have swept a removed tenant yet.
    isCurrent: ([clientId]: Sum) => !hasEnded(node.builtIn.tenants, tenantOfSession(clientId)),
    rowOf: ([clientId, traffic]: Sum): TrafficRow => ({
      ...scope.client(clientId),
      display_name: labels.find(clientId)?.display_name ?? "",
      period,
      ...traffic
    })
  }
})
