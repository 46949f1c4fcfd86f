// A connection calls these hooks before it accepts a client or grants subscriptions. The plugins of this node implement
// them (plugin/ClientJudge.ts).
import type { Subject } from "../access/rules/Rule.ts"
import type { SubscriptionRequest } from "../mqtt/Packet.ts"
import type { Refusal } from "./Refusal.ts"

export interface ClientHooks {
  /** Calls `done` exactly once, now or later. Null: no plugin has this hook. */
  connecting: ((client: Subject, done: (refusal: Refusal | undefined) => void) => void) | null
  /** `done` gets the positions of the subscriptions that are refused. Null: no plugin has this hook. */
  subscribing:
    | ((
      client: Subject,
      subscriptions: ReadonlyArray<SubscriptionRequest>,
      done: (refused: ReadonlySet<number>) => void
    ) => void)
    | null
}
