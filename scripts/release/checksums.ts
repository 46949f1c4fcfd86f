// Makes the text of SHA256SUMS for a release, in the format of sha256sum.
import { createHash } from "node:crypto"
import * as fs from "node:fs"
import * as path from "node:path"

/** Covers all files of the folder except SHA256SUMS itself. */
export const checksumsOf = (folder: string): string =>
  fs.readdirSync(folder).filter((name) => name !== "SHA256SUMS").toSorted().map((name) =>
    `${createHash("sha256").update(fs.readFileSync(path.join(folder, name))).digest("hex")}  ${name}\n`
  ).join("")
