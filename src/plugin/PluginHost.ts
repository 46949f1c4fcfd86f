// Where a plugin runs: in a thread (ThreadHost.ts) or in the broker itself (InProcessHost.ts).
import type { Deed, Outcome, PluginFacts, Question } from "./calls.ts"

export interface PluginHost {
  readonly facts: PluginFacts
  /** True if many calls at once cost much less than each of them alone. */
  readonly takesBatches: boolean
  /** Calls `done` exactly once, either immediately or later. */
  ask(question: Question, done: (outcome: Outcome) => void): void
  /** Ends the plugin after its last answer. */
  retire(): void
  /** Ends the plugin now. Unanswered calls fail. */
  end(): void
}

export interface HostEvents {
  readonly deed: (deed: Deed) => void
  /** The plugin has ended while it was idle. The host starts it again. */
  readonly crashed: (reason: string) => void
  /** The plugin has ended and cannot be started again. */
  readonly gone: (reason: string) => void
}
