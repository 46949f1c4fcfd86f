// Finds the control groups of this process. A container or a systemd unit sets limits in them, and the limits of all
// parent groups count too.
import { readFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { tryOr } from "../std/errors.ts"
import { isWindows } from "./windows/isWindows.ts"

/** Returns "" if there is no such file. */
export const textIn = (folder: string, name: string): string =>
  tryOr(() => readFileSync(join(folder, name), "latin1").trim(), "")

/**
 * Returns the folders of the groups, the innermost first. A line of /proc/self/cgroup is
 * `0::/system.slice/emqttd.service` for version 2, and `9:memory:/system.slice/emqttd.service` for version 1. In a
 * container the path may be the one outside the container. Then only the top of the mounted tree exists, which is the
 * container's group.
 */
export const controlGroupsOf = (controller: "cpu" | "memory", root: string): ReadonlyArray<string> => {
  const folders: Array<string> = []
  for (const line of isWindows ? [] : textIn(root, "proc/self/cgroup").split("\n")) {
    const [, controllers, path = ""] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? []
    if (controllers !== "" && controllers?.split(",").includes(controller) !== true) continue
    for (let group = join("/", path);; group = dirname(group)) {
      folders.push(join(root, "sys/fs/cgroup", controllers === "" ? "" : controller, group))
      if (group === "/") break
    }
  }
  return folders
}
