// Points TMPDIR at a folder in memory. Most brokers of the tests have a store, and would wait for the disk at each commit.
import * as fs from "node:fs"

const memory = "/dev/shm"
const neededBytes = 2 ** 31

/** In a container, the folder is small and forbids programs. */
const isUsable = (): boolean => {
  if (process.platform !== "linux") return false
  const mount = fs.readFileSync("/proc/mounts", "utf8").split("\n").findLast((line) => line.includes(` ${memory} `))
  if (mount === undefined || /\b(?:ro|noexec)\b/.test(mount)) return false
  const { bavail, bsize } = fs.statfsSync(memory)
  return bavail * bsize >= neededBytes
}

/** Returns a function that removes the folder. Does nothing if TMPDIR is set. */
export const keepTemporaryFilesInMemory = (): (() => void) | undefined => {
  if (process.env["TMPDIR"] !== undefined || !isUsable()) return undefined
  const folder = process.env["TMPDIR"] = fs.mkdtempSync(`${memory}/emqttd-`)
  fs.chmodSync(folder, 0o1777) // servers run as other users
  return () => fs.rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
}
