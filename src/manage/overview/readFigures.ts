// Reads the figures for the curves of a node. Each is a number that some part keeps, so clients cost no time.
import type { Parts } from "../server/NodeParts.ts"
import type { Sample } from "./Curves.ts"
import type { NodeFigures } from "./LoadRecorder.ts"

export const readFigures = (
  { engine, extensions, services }: Parts<"engine" | "extensions" | "services">
): NodeFigures => ({
  broker: {
    queued_bytes: services.ledger.held.queued_bytes.total,
    retained_messages: services.retainer.count,
    subscriptions: services.router.clientSubscriptionCount,
    memory_bytes: process.memoryUsage.rss(),
    store_bytes: engine?.usedBytes,
    store_room_bytes: Math.max(0, services.budget.limitBytes - (engine?.usedBytes ?? NaN))
  },
  parts: [
    ...extensions.hooks.toReversed().flatMap((hooks) => hooks.samples?.() ?? []),
    ...services.streams.all().map(({ bytes, name, totals: { kept, notKept } }): Sample => ({
      kind: "stream",
      name,
      figures: {
        in_per_second: kept,
        dropped_per_second: notKept,
        store_bytes: bytes + services.streams.ofTenants.bytesOfParts(name)
      }
    }))
  ]
})
