// How many cores this process can keep busy: those that it may run on, or the smallest CPU quota of its control groups.
import { availableParallelism } from "node:os"
import { controlGroupsOf, textIn } from "./controlGroups.ts"

/** Version 2 has "QUOTA PERIOD" in one file, and version 1 has two files. "max" and -1 mean no limit. */
const quotaOf = (group: string): number => {
  const text = textIn(group, "cpu.max") || `${textIn(group, "cpu.cfs_quota_us")} ${textIn(group, "cpu.cfs_period_us")}`
  const [quota = NaN, period = NaN] = text.split(" ").map(Number)
  return quota > 0 && period > 0 ? quota / period : Infinity
}

/**
 * A quota is rounded down, because the kernel stops all threads of a group that exceeds it. `root` and `machine` are
 * parameters for tests.
 */
export const cpuLimit = (root = "/", machine = availableParallelism()): number =>
  Math.max(1, Math.floor(Math.min(machine, ...controlGroupsOf("cpu", root).map(quotaOf))))
