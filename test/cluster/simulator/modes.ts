// The kinds of runs. A mode says which faults happen, and which rows of "What is not promised" in
// docs/reference/cluster.md apply.

const limitsOfOrder = ["interrupted move", "silent node", "moving publisher"] as const

/** The first column of that table. */
export const limits = [...limitsOfOrder, "new session", "older session", "lost disk", "clock set"] as const
export type Limit = (typeof limits)[number]

/** The files in loads/. They begin and end in this order. */
export const loadNames = [
  "skew",
  "settings",
  "foreign",
  "joins",
  "groups",
  "delayed",
  "sparse",
  "habits",
  "streams"
] as const
export type LoadName = (typeof loadNames)[number]

const failures = [
  "crash",
  "crash after return",
  "power failure",
  "crash during moves",
  "freeze",
  "split",
  "one-way cut",
  "clock error"
] as const
const stops = ["stop", "rolling restart", "two stop", "all stop"] as const
const leaves = ["leave", "two leave"] as const
const failuresOfTheDatabase = [
  "database restart",
  "database outage",
  "slow database",
  "broken queries",
  "database cut",
  "isolation"
] as const

export const modes = {
  gossip: {
    hasDatabase: false,
    faults: [...failures, "stop", "slow disk"],
    finalFaults: [...leaves, "return and leave", "lost machine"],
    limits
  },
  planned: { hasDatabase: false, faults: stops, finalFaults: leaves, limits: limitsOfOrder },
  database: {
    hasDatabase: true,
    faults: [...failures, ...stops, ...failuresOfTheDatabase, "lost machine", "failed adoption"],
    finalFaults: [...leaves, "return and leave"],
    limits: limitsOfOrder
  }
} as const

export type Fault = (typeof modes)[keyof typeof modes]["faults" | "finalFaults"][number]

export interface Mode {
  /** True if `cluster.ownership` is "database". */
  readonly hasDatabase: boolean
  /** A run has three of these. */
  readonly faults: ReadonlyArray<Fault>
  /** Some runs end with one of these. */
  readonly finalFaults: ReadonlyArray<Fault>
  readonly limits: ReadonlyArray<Limit>
}
