// Detects whether a directory is on another machine. SQLite relies on locks and syncs, which network file systems do
// not always support. Works only on Linux; other systems do not provide this number.
import { statfsSync } from "node:fs"

/** From <linux/magic.h>. */
const networkTypes: ReadonlyMap<number, string> = new Map([
  [0x6969, "NFS"],
  [0x517b, "SMB"],
  [0xfe53_4d42, "SMB"],
  [0xff53_4d42, "SMB"],
  [0x5346_414f, "AFS"],
  [0x00c3_6400, "Ceph"],
  [0x0102_1997, "9P"],
  [0x0bd0_0bd0, "Lustre"],
  [0x4750_4653, "GPFS"],
  [0x786f_4256, "a shared folder of VirtualBox"]
])

/** `type` may be negative, because some runtimes return a signed number. */
export const networkFileSystemOf = (type: number): string | undefined => networkTypes.get(type >>> 0)

export const networkFileSystem = (folder: string): string | undefined => {
  if (process.platform !== "linux") return undefined
  try {
    return networkFileSystemOf(statfsSync(folder).type)
  } catch {
    return undefined
  }
}
