// How much memory this process may use: the smallest limit of its control groups, or the machine's memory. A container
// or MemoryMax= of a systemd unit sets such a limit, and the limits of all parent groups count too.
import { totalmem } from "node:os"
import { controlGroupsOf, textIn } from "./controlGroups.ts"

/** "max" and an empty file mean no limit. Version 1 has another file, and writes a huge number instead. */
const limitOf = (group: string): number =>
  Number(textIn(group, "memory.max") || textIn(group, "memory.limit_in_bytes")) || Infinity

/** In bytes. `root` and `machine` are parameters for tests. */
export const memoryLimit = (root = "/", machine = totalmem()): number =>
  Math.min(machine, ...controlGroupsOf("memory", root).map(limitOf))

/** With this little memory, the broker gives up some speed to save some MiB. */
export const isMemorySmall = (): boolean => memoryLimit() <= 2 * 2 ** 30
