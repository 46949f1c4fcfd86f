// Returns the load that LoadRecorder.ts has recorded, and what needs attention.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import type { Handlers } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { CurvesResponse, OverviewApi } from "./api.ts"
import { concernsOf } from "./concernsOf.ts"

type Needs = Parts<"builtIn" | "currentSettings" | "monitor" | "recorders" | "scheduler" | "services">

export const handlers: Handlers<typeof OverviewApi, Needs> = (node) => ({
  load: () => Effect.succeed(node.recorders.load.current),
  // These two responses bypass the schema, which would check thousands of numbers.
  history: () => Effect.succeed(HttpServerResponse.jsonUnsafe(node.recorders.load.history)),
  curves: ({ query: { kind = "broker", name = "", range = "hour" } }) => {
    const { curves, load } = node.recorders
    const response: CurvesResponse = { ...load.curvesOf(kind, name, range), left_out: curves.leftOut }
    return Effect.succeed(HttpServerResponse.jsonUnsafe(response))
  },
  attention: () => Effect.map(node.monitor.look, () => ({ concerns: concernsOf(node) }))
})
