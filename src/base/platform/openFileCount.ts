// How many files and sockets this process has open.
import { readdir, stat } from "node:fs/promises"

/** Returns undefined if the system does not say it. */
export const openFileCount = async (): Promise<number | undefined> => {
  if (process.platform !== "linux") return undefined
  const directory = "/proc/self/fd"
  try {
    // Linux 6.2 and later give the number as the size. Listing the directory takes time when there are many sockets.
    return (await stat(directory)).size || (await readdir(directory)).length
  } catch {
    return undefined
  }
}
