// A file beside a store says that a restore is replacing it. After a crash, some stores of the node may be from the
// backup, and others may be missing or newer. So the broker does not open a store with this mark.
import * as fs from "node:fs"
import * as path from "node:path"
import { createDataFile, syncFolder } from "../../platform/dataFiles.ts"
import { StoreError } from "./failures.ts"
import type { OpenOptions } from "./protocol.ts"

const markOf = (file: string): string => `${file}.restoring`

export const markRestore = (file: string): void => {
  createDataFile(markOf(file))
  syncFolder(path.dirname(file))
}

export const unmarkRestore = (file: string): void => {
  if (!fs.existsSync(markOf(file))) return
  fs.rmSync(markOf(file))
  syncFolder(path.dirname(file))
}

export const requireNoRestore = ({ file, name }: Pick<OpenOptions, "file" | "name">): void => {
  if (!fs.existsSync(markOf(file))) return
  throw new StoreError("failing", `store ${name}: a restore was interrupted; run emqttd store restore again`)
}
