// Returns the load that LoadRecorder.ts has recorded, and what needs attention.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { monitorOf } from "../health/AlertMonitor.ts"
import type { Handlers } from "../server/Handlers.ts"
import { recordersOf } from "../server/recorders.ts"
import type { CurvesResponse, OverviewApi } from "./api.ts"
import { concernsOf } from "./concernsOf.ts"

export const handlers: Handlers<typeof OverviewApi> = (node) => ({
  load: () => Effect.succeed(recordersOf(node).load.current),
  // These two responses bypass the schema, which would check thousands of numbers.
  history: () => Effect.succeed(HttpServerResponse.jsonUnsafe(recordersOf(node).load.history)),
  curves: ({ query: { kind = "broker", name = "", range = "hour" } }) => {
    const { curves, load } = recordersOf(node)
    const response: CurvesResponse = { ...load.curvesOf(kind, name, range), left_out: curves.leftOut }
    return Effect.succeed(HttpServerResponse.jsonUnsafe(response))
  },
  attention: () => Effect.map(monitorOf(node).look, () => ({ concerns: concernsOf(node) }))
})
