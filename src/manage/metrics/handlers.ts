// Returns the metrics that processMetrics.ts collects.
import { Effect } from "effect"
import type { Handlers } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { MetricsApi } from "./api.ts"

export const handlers: Handlers<typeof MetricsApi, Parts<"recorders">> = (node) => ({
  metrics: () => Effect.promise(node.recorders.metrics.read)
})
