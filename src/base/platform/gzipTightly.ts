// Compresses a file that is made once and sent often. Bun has libdeflate, whose output is smaller than zlib's.
import { promisify } from "node:util"
import { gzip } from "node:zlib"

export const gzipTightly = async (content: string | Uint8Array<ArrayBuffer>): Promise<Uint8Array> =>
  typeof Bun === "undefined"
    ? await promisify(gzip)(content, { level: 9 })
    : Bun.gzipSync(content, { library: "libdeflate", level: 12 })
