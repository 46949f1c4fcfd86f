import type { Subject } from "../../access/rules/Rule.ts"
import type { SubscriptionRequest } from "../../mqtt/Packet.ts"

/** Asks the plugins about subscriptions. `done` gets the positions of those that are refused, now or later. */
export type SubscribingHook = (
  client: Subject,
  subscriptions: ReadonlyArray<Pick<SubscriptionRequest, "denied" | "qos" | "topicFilter">>,
  done: (refused: ReadonlySet<number>) => void
) => void
