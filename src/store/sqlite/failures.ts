// Turns errors of SQLite into the broker's kinds of failure, by result codes and system error codes.
import * as fs from "node:fs"
import { checkDataFile, createDataFile, NotOwnFile } from "../../base/platform/dataFiles.ts"
import { permissionHint } from "../../base/platform/installation.ts"
import { errorCode, errorMessage } from "../../base/std/errors.ts"
import type { StoreFailureKind } from "../Engine.ts"

/** A failure whose kind and text are final. */
export class StoreError extends Error {
  readonly kind: StoreFailureKind
  constructor(kind: StoreFailureKind, message: string) {
    super(message)
    this.kind = kind
  }
}

/** Damage to the structure of the file that SQLite has not noticed. A salvage removes it. */
export class BrokenStructure extends Error {
  /** SQLITE_CORRUPT */
  readonly errcode = 11
}

type Diagnosis = readonly [kind: StoreFailureKind, reason: string]

/** Primary result codes of SQLite. All other codes concern the change itself. */
const sqliteErrors: ReadonlyMap<number, Diagnosis> = new Map<number, Diagnosis>([
  [3, ["read_only", "permission denied"]],
  [5, ["locked", "another process uses it"]],
  [6, ["locked", "another process uses it"]],
  [7, ["failing", "out of memory"]],
  [8, ["read_only", "it cannot be written (read-only)"]],
  [9, ["failing", "interrupted"]],
  // Some file systems report an exceeded user quota with this code.
  [10, ["failing", "input/output error"]],
  [11, ["damaged", "the file is damaged"]],
  [13, ["full", "no space left on the device"]],
  [14, ["failing", "it cannot be opened"]],
  [15, ["locked", "another process uses it"]],
  [17, ["failing", "its tables have changed"]],
  [24, ["damaged", "the file is damaged"]],
  [26, ["damaged", "the file is damaged"]]
])

/**
 * SQLite's own texts for its codes, which are never translated. In some places Deno reports only the text and no
 * number.
 */
const codesByText: ReadonlyMap<string, number> = new Map([
  ["access permission denied", 3],
  ["database is locked", 5],
  ["database table is locked", 6],
  ["out of memory", 7],
  ["attempt to write a readonly database", 8],
  ["interrupted", 9],
  ["disk I/O error", 10],
  ["database disk image is malformed", 11],
  ["database or disk is full", 13],
  ["unable to open database file", 14],
  ["locking protocol", 15],
  ["file is not a database", 26]
])

const systemErrors: ReadonlyMap<string, Diagnosis> = new Map<string, Diagnosis>([
  ["EROFS", ["read_only", "it cannot be written (read-only)"]],
  ["EACCES", ["read_only", "permission denied"]],
  ["EPERM", ["read_only", "permission denied"]],
  ["ENOSPC", ["full", "no space left on the device"]],
  ["EDQUOT", ["full", "the disk quota is used up"]],
  ["EIO", ["failing", "input/output error"]],
  ["ENOENT", ["failing", "its directory does not exist"]],
  ["EISDIR", ["failing", "it is a directory"]]
])

const cannotOpen = 14

const codeOf = (error: Error): number | undefined => {
  if ("errcode" in error && typeof error.errcode === "number") return error.errcode & 0xff
  // Deno adds the name of the file.
  return codesByText.get(error.message.replace(/: .*$/s, ""))
}

export const storeError = (name: string, error: unknown): StoreError => {
  if (error instanceof StoreError) return error
  if (error instanceof NotOwnFile) return new StoreError("failing", `store ${name}: ${error.message}`)
  const code = error instanceof Error ? codeOf(error) : undefined
  const [kind, reason] = sqliteErrors.get(code ?? 0) ?? systemErrors.get(errorCode(error)) ??
    ["other", errorMessage(error)]
  return new StoreError(kind, `store ${name}: ${reason}`)
}

/** SQLite only says that it cannot open a file. This function finds out the reason from the system. */
export const openError = (name: string, file: string, error: unknown): StoreError => {
  const failure = storeError(name, error)
  if (!(error instanceof Error) || codeOf(error) !== cannotOpen) return failure
  try {
    checkDataFile(file)
    if (!createDataFile(file)) fs.closeSync(fs.openSync(file, "r+"))
    return failure
  } catch (reason) {
    const code = errorCode(reason)
    const [kind, text] = systemErrors.get(code) ?? ["failing", `it cannot be opened (${code})`]
    return new StoreError(kind, `store ${name}: ${text}${permissionHint(code, "data", file)}`)
  }
}
