// The kinds of runs. A mode says which faults happen, and which rows of "What is not promised" in
// docs/reference/cluster.md apply.

const limitsOfOrder = ["interrupted move", "silent node", "moving publisher"] as const

/** The causes that the checker can excuse, by their rows in that table. */
export const exceptions = {
  "interrupted move": ["interrupted move", "silent node"],
  "moving publisher": ["moving publisher"],
  "replaced session": ["new session", "lost disk"],
  "older session": ["older session", "clock set"]
} as const

/** "unstored end" is in the table of limits below it: no store has a clean start. */
export const limits = [...Object.values(exceptions).flat(), "unstored end"] as const
/** Only the mode "rewind" has "lost commits". checkRewinds.ts says what it excuses. */
export type Limit = (typeof limits)[number] | "lost commits"

/** The files in loads/. They begin and end in this order. */
export const loadNames = [
  "skew",
  "batches",
  "settings",
  "foreign",
  "joins",
  "groups",
  "delayed",
  "sparse",
  "habits",
  "streams",
  "queues",
  "receipts",
  "letters"
] as const
/** These run only if LOADS names them, because they break a promise. */
export const extraLoadNames = ["overflow", "lost-jobs"] as const
export type LoadName = (typeof loadNames | typeof extraLoadNames)[number]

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
/** The steps of an upgrade and of other maintenance. */
export const plannedFaults: ReadonlyArray<string> = [...stops, ...leaves]
/** These outlast `restart_timeout`, `forget_after` and the life of all records. */
export const longFaults = ["long stop", "long crash", "long freeze", "long split"] as const
export const lossesOfADisk = ["lost machine", "replaced disk", "rolled-back disk", "salvaged disk"] as const
/** These meet one worker, apart from the last three. */
const faultsOfWorkers = [
  "crash",
  "crash after return",
  "crash during moves",
  "freeze",
  "slow disk",
  "machine crash",
  "power failure",
  "machine stop"
] as const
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
    faults: [...failures, "stop", "overdue stop", "slow disk"],
    finalFaults: [...leaves, "return and leave", ...lossesOfADisk],
    extraFaults: longFaults,
    limits
  },
  planned: { hasDatabase: false, faults: stops, finalFaults: leaves, extraFaults: [], limits: limitsOfOrder },
  database: {
    hasDatabase: true,
    faults: [...failures, ...stops, ...failuresOfTheDatabase, "lost machine", "failed adoption"],
    finalFaults: [...leaves, "return and leave"],
    extraFaults: longFaults,
    limits: [...limitsOfOrder, "unstored end"]
  },
  rewind: {
    hasDatabase: true,
    faults: ["database goes back", "database goes back with a machine", "crash", "stop", "freeze", "database cut"],
    finalFaults: ["database goes back"],
    extraFaults: [],
    limits: [...limitsOfOrder, "forgotten member", "unstored end", "lost commits"]
  },
  workers: {
    hasDatabase: false,
    shapes: [["a-1@a", "a-2@a"], ["a-1@a", "a-2@a", "a-3@a"], ["a-1@a", "a-2@a", "a-3@a", "a-4@a"]],
    faults: faultsOfWorkers,
    finalFaults: [],
    extraFaults: ["long crash", "long freeze"],
    limits: limitsOfOrder
  },
  machines: {
    hasDatabase: false,
    shapes: [["a-1@a", "a-2@a", "b-1@b", "b-2@b"], ["a-1@a", "a-2@a", "b", "c"]],
    faults: [...faultsOfWorkers, "split"],
    finalFaults: lossesOfADisk,
    extraFaults: longFaults,
    limits
  }
} as const

export type Fault = (typeof modes)[keyof typeof modes]["faults" | "finalFaults" | "extraFaults"][number]

export interface Mode {
  /** True if `cluster.ownership` is "database". */
  readonly hasDatabase: boolean
  /** The names of the members. `a-2@a` is the second worker of the machine `a`. Undefined: three or four nodes. */
  readonly shapes?: ReadonlyArray<ReadonlyArray<string>>
  /** A run has three of these. */
  readonly faults: ReadonlyArray<Fault>
  /** Some runs end with one of these. */
  readonly finalFaults: ReadonlyArray<Fault>
  /** These happen only if FAULTS names them, because they cost much time. */
  readonly extraFaults: ReadonlyArray<Fault>
  readonly limits: ReadonlyArray<Limit>
}
