// EMQX's endpoints for alarms, which are the alerts here.
import { Effect } from "effect"
import { systemNow } from "../../../manage/health/alertRows.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { alarmOf } from "../../../metrics/alarmOf.ts"
import type { AlertRow } from "../../../metrics/AlertRow.ts"
import type { ActiveAlerts } from "../../alerts/index.ts"
import type { AskApi } from "./askApi.ts"
import { type EmqxRoutes, noContent } from "./EmqxRoute.ts"
import { nodeNames } from "./nodeNames.ts"
import { foundResponse, pageAsked, pageOfList } from "./pages.ts"
import { invalidParameter, textParameter } from "./parameters.ts"

const asEmqx = (node: Parts<"clusteredNode" | "scheduler">) => (row: AlertRow) => ({
  node: nodeNames(node)(row.node),
  ...alarmOf(row),
  duration: Math.max(0, (row.ended_at ?? systemNow(node)) - row.started_at),
  activate_at: new Date(row.started_at).toISOString(),
  deactivate_at: row.ended_at === null ? undefined : new Date(row.ended_at).toISOString()
})

export const alarmsRoutes = (node: Parts<"clusteredNode" | "scheduler">, ask: AskApi): EmqxRoutes => ({
  "/alarms": {
    GET: Effect.fnUntraced(function* ({ principal, query }) {
      const asked = yield* pageAsked(query)
      const activated = (yield* textParameter(query, "activated")) ?? "true"
      if (activated === "false") {
        const ended = { name: "alerts", path: "alerts/history", filters: {} } as const
        return foundResponse(yield* pageOfList<AlertRow>(ask, principal, ended, asked), asked, asEmqx(node))
      }
      if (activated !== "true") return yield* invalidParameter("activated has to be true or false.")
      const { body: { alerts }, missing } = yield* ask<ActiveAlerts>(principal, "GET", "/alerts")
      const to = asked.page * asked.limit
      const rows = alerts.slice(to - asked.limit, to)
      return foundResponse({ rows, count: alerts.length, hasNext: to < alerts.length, missing }, asked, asEmqx(node))
    }),
    DELETE: ({ principal }) => Effect.map(ask(principal, "DELETE", "/alerts/history"), () => noContent())
  }
})
