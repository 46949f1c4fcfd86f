// Reads the figures for the curves of a node. Each is a number that some part keeps, so clients cost no time.
import { sum, sumOf } from "../../base/std/collections.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import type { NodeFigures } from "./LoadRecorder.ts"
import type { Sample } from "./Curves.ts"

export const readFigures = ({ bridges, engine, messageRules, services }: ManagedNode): NodeFigures => ({
  broker: {
    queued_bytes: services.ledger.held.queued_bytes.total,
    retained_messages: services.retainer.count,
    subscriptions: services.router.clientSubscriptionCount,
    memory_bytes: process.memoryUsage.rss(),
    store_bytes: engine?.usedBytes,
    store_room_bytes: Math.max(0, services.budget.limitBytes - (engine?.usedBytes ?? NaN))
  },
  parts: [
    ...(bridges.current?.list() ?? []).map(({ connections, dropped, messagesIn, messagesOut, name }): Sample => ({
      kind: "bridge",
      name,
      figures: {
        in_per_second: messagesIn,
        out_per_second: messagesOut,
        dropped_per_second: sum(Object.values(dropped)),
        queued_messages: sumOf(connections, ({ queuedMessages }) => queuedMessages)
      }
    })),
    ...(messageRules.current?.list() ?? []).map(({ dropped, matched, name, stored, written }): Sample => ({
      kind: "message_rule",
      name,
      figures: {
        in_per_second: matched,
        out_per_second: written,
        dropped_per_second: sum(Object.values(dropped)),
        queued_messages: stored
      }
    })),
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
