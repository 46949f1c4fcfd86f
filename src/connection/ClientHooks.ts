// What a connection asks before it lets a client in, or gives it subscriptions: the plugins of this node
// (plugin/ClientJudge.ts).
import type { Subject } from "../access/rules/Rule.ts"
import type { SubscriptionRequest } from "../mqtt/Packet.ts"
import type { Refusal } from "./Refusal.ts"

export interface ClientHooks {
  /** Calls `done` once, at once or later. Null: no plugin wants to know. */
  connecting: ((client: Subject, done: (refusal: Refusal | undefined) => void) => void) | null
  /** `done` gets the positions of the subscriptions that are refused. Null: no plugin wants to know. */
  subscribing:
    | ((
      client: Subject,
      subscriptions: ReadonlyArray<SubscriptionRequest>,
      done: (refused: ReadonlySet<number>) => void
    ) => void)
    | null
}
