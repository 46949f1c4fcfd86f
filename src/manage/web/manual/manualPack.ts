// The manual in one file: a line with the name, size and hash of each file, an empty line, and the files in gzip.
// scripts/site/buildSite.ts writes it. It is no module, so it costs nothing until it is read.
import { Buffer } from "node:buffer"
import { createHash } from "node:crypto"
import { gzipSync } from "node:zlib"

export const packName = "manual.pack"

export interface PackedFile {
  readonly hash: string
  readonly gzipped: Buffer
}

const hashOf = (bytes: Buffer): string => createHash("sha256").update(bytes).digest("base64url").slice(0, 22)

export const packManual = (files: ReadonlyMap<string, Uint8Array>): Buffer => {
  const packed = [...files].map(([name, content]) => [name, gzipSync(content, { level: 9 })] as const)
  const lines = packed.map(([name, bytes]) => `${name}\t${bytes.length}\t${hashOf(bytes)}\n`)
  return Buffer.concat([Buffer.from(`${lines.join("")}\n`), ...packed.map(([, bytes]) => bytes)])
}

/** The files point into `pack`. */
export const unpackManual = (pack: Buffer): ReadonlyMap<string, PackedFile> => {
  const files = new Map<string, PackedFile>()
  let end = pack.indexOf("\n\n") + 2
  for (const line of pack.toString("utf8", 0, end - 2).split("\n")) {
    const [name = "", bytes, hash = ""] = line.split("\t")
    files.set(name, { hash, gzipped: pack.subarray(end, end += Number(bytes)) })
  }
  if (end !== pack.length) throw new Error(`${packName} is damaged`)
  return files
}
