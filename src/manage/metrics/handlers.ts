// Returns the metrics that processMetrics.ts collects.
import { Effect } from "effect"
import type { Handlers } from "../server/Handlers.ts"
import { recordersOf } from "../server/recorders.ts"
import type { MetricsApi } from "./api.ts"

export const handlers: Handlers<typeof MetricsApi> = (node) => ({
  metrics: () => Effect.promise(recordersOf(node).metrics.read)
})
