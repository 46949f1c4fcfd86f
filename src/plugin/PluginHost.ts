// Where a plugin runs: in a thread (ThreadHost.ts) or in the broker itself (InProcessHost.ts). A host ends
// with the scope that it was opened in. Its pending calls then fail.
import type { Effect } from "effect"
import type { Origin } from "../mqtt/Message.ts"
import type { Deed, Hook, Outcome, PluginInfo, Question } from "./calls.ts"

export interface PluginHost {
  readonly info: PluginInfo
  /** True if many calls at once cost much less than each of them alone. */
  readonly takesBatches: boolean
  /** Calls `done` exactly once, either immediately or later. `origin` is the publisher or the client. */
  ask(question: Question, done: (outcome: Outcome) => void, origin: Origin): void
  /** The calls of this hook that have not begun fail. */
  cancel(hook: Hook): void
  /** Waits until every call has its result. */
  readonly drained: Effect.Effect<void>
}

export interface HostEvents {
  readonly deed: (deed: Deed) => void
  /** The plugin has ended, and no call is known to be the cause. The host starts it again. */
  readonly crashed: (reason: string) => void
  /** The plugin has ended and cannot be started again. The host goes on trying. */
  readonly gone: (reason: string) => void
  /** The plugin runs again after it was gone. */
  readonly back: () => void
}
