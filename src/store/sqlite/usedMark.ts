// SQLite takes a file of 0 bytes for a new database. A mark beside the store tells a file that was cut from a new one.
import * as fs from "node:fs"
import { createDataFile } from "../../platform/dataFiles.ts"
import { StoreError } from "./failures.ts"
import type { OpenOptions } from "./protocol.ts"

const markOf = (file: string): string => `${file}.used`

export const markUsed = (file: string): void => void createDataFile(markOf(file))

/** An operator who deletes the file asks for a new store. */
export const requireNotEmptied = ({ file, name }: Pick<OpenOptions, "file" | "name">): void => {
  if (!fs.existsSync(markOf(file))) return
  if (!fs.existsSync(file)) return fs.rmSync(markOf(file))
  if (fs.statSync(file).size > 0) return
  const advice = `restore a backup with "emqttd store restore FILE", or delete the file to start with an empty store`
  throw new StoreError("damaged", `store ${name}: the file is damaged, it has 0 bytes; ${advice}`)
}
