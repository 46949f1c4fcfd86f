// How many files and sockets this process may have open: the system's soft limit, which neither runtime provides.
import { readFileSync } from "node:fs"
import { tryOr } from "../std/errors.ts"

/** Returns Infinity if the limit is unknown. */
export const openFileLimit = (): number => {
  if (process.platform !== "linux") return Infinity
  const line = /^Max open files\s+(\d+)/m.exec(tryOr(() => readFileSync("/proc/self/limits", "latin1"), ""))
  return line?.[1] === undefined ? Infinity : Number(line[1])
}
