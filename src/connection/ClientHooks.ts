// A connection calls these hooks before it accepts a client or grants subscriptions. The plugins of this node implement
// them (plugin/useForClients.ts).
import type { Subject } from "../access/rules/Rule.ts"
import type { SubscribingHook } from "../session/access/SubscribingHook.ts"
import type { Refusal } from "./Refusal.ts"

export interface ClientHooks {
  /** Calls `done` exactly once, now or later. Null: no plugin has this hook. */
  connecting: ((client: Subject, done: (refusal: Refusal | undefined) => void) => void) | null
  /** Null: no plugin has this hook. */
  subscribing: SubscribingHook | null
}
