// How much memory this process may use: the smallest limit of its control groups, or the machine's memory. A container
// or MemoryMax= of a systemd unit sets such a limit, and the limits of all parent groups count too.
import { readFileSync } from "node:fs"
import { totalmem } from "node:os"
import { dirname, join } from "node:path"
import { tryOr } from "../std/errors.ts"
import { isWindows } from "./windows/isWindows.ts"

const textOf = (file: string): string => tryOr(() => readFileSync(file, "latin1"), "")

/** "max" and an empty file mean no limit. Version 1 writes a huge number instead. */
const limitIn = (file: string): number => Number(textOf(file).trim() || NaN) || Infinity

/**
 * A line of /proc/self/cgroup is `0::/system.slice/emqttd.service` for version 2, and
 * `9:memory:/system.slice/emqttd.service` for version 1. In a container the path may be the one outside the container.
 * Then only the top of the mounted tree exists, which is the container's group.
 */
const controlGroupLimit = (root: string): number => {
  let least = Infinity
  for (const line of textOf(join(root, "proc/self/cgroup")).split("\n")) {
    const [, controllers, path = ""] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? []
    const [top, name] = controllers === ""
      ? ["/", "memory.max"]
      : controllers?.split(",").includes("memory") === true
      ? ["/memory", "memory.limit_in_bytes"]
      : []
    if (top === undefined || name === undefined) continue
    for (let group = join("/", path);; group = dirname(group)) {
      least = Math.min(least, limitIn(join(root, "sys/fs/cgroup", top, group, name)))
      if (group === "/") break
    }
  }
  return least
}

/** In bytes. `root` and `machine` are parameters for tests. */
export const memoryLimit = (root = "/", machine = totalmem()): number =>
  isWindows ? machine : Math.min(machine, controlGroupLimit(root))
