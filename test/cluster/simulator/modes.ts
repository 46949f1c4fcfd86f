// The kinds of runs. A mode says which faults happen, and which rows of "What is not promised" in docs/cluster.md apply.
import type { Fault } from "./Faults.ts"

const limitsOfOrder = ["moving publisher", "interrupted move", "silent node"] as const

/** The first column of that table. */
export const limits = [...limitsOfOrder, "new session", "older session", "lost disk", "clock set"] as const
export type Limit = (typeof limits)[number]

export interface Mode {
  readonly faults: ReadonlyArray<Fault>
  readonly limits: ReadonlyArray<Limit>
}

const failures = [
  "crash",
  "crash after return",
  "power failure",
  "crash during moves",
  "stop",
  "freeze",
  "split",
  "one-way cut",
  "slow disk",
  "clock error"
] as const

export const modes: Record<string, Mode> = {
  gossip: { faults: [...failures, "lost machine", "leave", "two leave", "return and leave"], limits },
  planned: { faults: ["stop", "rolling restart", "two stop", "all stop", "leave", "two leave"], limits: limitsOfOrder }
}
