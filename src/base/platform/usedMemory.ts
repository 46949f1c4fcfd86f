// How much memory of this process the kernel cannot reclaim. The resident size also has the mapped pages of the
// executable, some 60 MiB. Linux drops those when memory is short, and all workers share them.
import { openSync, readSync } from "node:fs"
import { tryOr } from "../std/errors.ts"

/** The file stays open, so that it can be read when clients have taken all other files. Null: there is none. */
let status: { readonly file: number; readonly buffer: Buffer } | null | undefined

const openStatus = () => ({ file: openSync("/proc/self/status", "r"), buffer: Buffer.allocUnsafeSlow(8_192) })

const readStatus = (): string => {
  if (status === undefined) status = process.platform === "linux" ? tryOr(openStatus, null) : null
  if (status === null) return ""
  const { buffer, file } = status
  return buffer.toString("latin1", 0, readSync(file, buffer, 0, buffer.length, 0))
}

/** In bytes. Other systems than Linux give only the resident size, and so do some sandboxes. */
export const usedMemory = (): number => {
  const [, anonymous, shared] = /^RssAnon:\s*(\d+) kB$[^]*?^RssShmem:\s*(\d+) kB$/m.exec(readStatus()) ?? []
  return anonymous === undefined ? process.memoryUsage.rss() : (Number(anonymous) + Number(shared)) * 1024
}

/** The resident bytes that `usedMemory` leaves out. */
export const mappedMemory = (): number => Number(/^RssFile:\s*(\d+) kB$/m.exec(readStatus())?.[1] ?? 0) * 1024

/** The bytes of the heap that hold no object. It is exact only right after a collection. */
export const freeHeap = (): number =>
  // The runtime opens a file for these figures, and there may be none left.
  tryOr(() => {
    const { heapTotal, heapUsed } = process.memoryUsage()
    return Math.max(0, heapTotal - heapUsed)
  }, 0)
