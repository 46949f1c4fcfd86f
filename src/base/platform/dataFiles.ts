// Creates and opens the broker's own files in the data directory. Another user of the machine may put a symbolic link
// there. If a broker that runs as root followed it, the broker would overwrite a file elsewhere.
// The rule: the broker follows no link of another user, and creating a file never opens an existing file. SQLite opens
// its files itself, after `checkDataFile`. SQLite follows no link for its log and its journal.
import * as fs from "node:fs"
import * as path from "node:path"
import { errorCode, tryOr } from "../std/errors.ts"
import { processInfo } from "./processInfo.ts"

/** O_NONBLOCK: a pipe must not block the process. O_NOFOLLOW: no link is followed. Windows has neither. */
const { O_NOFOLLOW = 0, O_NONBLOCK = 0, O_RDONLY } = fs.constants

/** The path is a link, a pipe or a directory. The message names it and says what to do. */
export class NotOwnFile extends Error {
  readonly code = "ELOOP"
  constructor(file: string, found: string) {
    super(`${file}: this is ${found}, not a file of the broker; remove it, or choose another data directory`)
  }
}

const kindOf = (found: fs.Stats): string =>
  found.isSymbolicLink() ? "a symbolic link" : found.isDirectory() ? "a directory" : "a special file"

/** Returns undefined on Windows, and if the runtime is not allowed to ask. */
export const ownUser = (): number | undefined => tryOr(() => process.geteuid?.(), undefined)

/**
 * Fails if the path exists and is not a regular file. A link is accepted if it was made by root, by this process's user
 * or by the user who called sudo. An operator may move a large file to another disk.
 */
export const checkDataFile = (file: string, here = processInfo): void => {
  const found = fs.lstatSync(file, { throwIfNoEntry: false })
  if (found === undefined || found.isFile()) return
  if (found.isSymbolicLink() && [0, ownUser(), here().sudoUser].includes(found.uid)) return
  throw new NotOwnFile(file, kindOf(found))
}

/** Opens the file to find out, because Deno's `accessSync` only compares owner and mode. */
const canOpen = (file: string): boolean => {
  try {
    fs.closeSync(fs.openSync(file, fs.constants.O_RDWR | O_NOFOLLOW))
    return true
  } catch {
    return false
  }
}

const canList = (folder: string): boolean => tryOr(() => fs.readdirSync(folder), undefined) !== undefined

/**
 * Commands such as `emqttd store restore` may run as root, while the service runs as another user and must read the
 * files. So a new file gets the owner of the directory. A replaced file keeps its owner and mode.
 */
const giveToService = (handle: number, file: string, former: fs.Stats | undefined): void => {
  const { gid, uid } = former ?? fs.statSync(path.dirname(file))
  const own = fs.fstatSync(handle)
  try {
    if (own.uid === 0 && uid !== 0) {
      fs.fchownSync(handle, uid, gid)
      // In some containers root may give files away but may not open files of other users.
      if (!canOpen(file)) fs.fchownSync(handle, own.uid, own.gid)
    }
    if (former !== undefined) fs.fchmodSync(handle, former.mode & 0o777)
  } catch {
    // Some file systems have no owners, and some containers do not allow root to change them.
  }
}

/**
 * Creates a file that only its owner can read, and syncs it to disk. Returns false and changes nothing if the name
 * exists. `former` describes the file that the new one will replace.
 */
export const createDataFile = (file: string, content: string | Uint8Array = "", former?: fs.Stats): boolean => {
  let handle: number
  try {
    // "x" also fails for a link, even for one without a target.
    handle = fs.openSync(file, "wx", 0o600)
  } catch (error) {
    if (errorCode(error) === "EEXIST") return false
    throw error
  }
  try {
    giveToService(handle, file, former)
    fs.writeFileSync(handle, content)
    fs.fsyncSync(handle)
  } catch (error) {
    fs.rmSync(file, { force: true })
    throw error
  } finally {
    fs.closeSync(handle)
  }
  return true
}

/**
 * Creates a directory in the data directory, with the same owner as the data directory. The owner is changed through a
 * handle, because another user may replace the path in the meantime.
 */
export const createDataFolder = (folder: string): void => {
  if (fs.mkdirSync(folder, { recursive: true, mode: 0o700 }) === undefined) return
  const { gid, uid } = fs.statSync(path.dirname(folder))
  const named = fs.lstatSync(folder)
  if (!named.isDirectory() || named.uid !== 0 || uid === 0) return
  const handle = fs.openSync(folder, O_RDONLY | O_NOFOLLOW)
  try {
    const opened = fs.fstatSync(handle)
    if (opened.ino !== named.ino || opened.dev !== named.dev) return
    fs.fchownSync(handle, uid, gid)
    if (!canList(folder)) fs.fchownSync(handle, named.uid, named.gid)
  } finally {
    fs.closeSync(handle)
  }
}

/**
 * For temporary names. Removes what an interrupted attempt left. Fails if another process takes the name in the
 * meantime.
 */
export const createFreshDataFile = (file: string, content: string | Uint8Array = "", former?: fs.Stats): void => {
  fs.rmSync(file, { force: true })
  if (!createDataFile(file, content, former)) throw new NotOwnFile(file, "a file that another process has just made")
}

/** A disk writes this much completely or not at all. */
const sectorBytes = 512

/** Needs no free space. Returns false unless the content covers the old one within one sector. */
const overwrite = (file: string, content: string | Uint8Array, former: fs.Stats): boolean => {
  const bytes = Buffer.byteLength(content)
  if (bytes < former.size || bytes > sectorBytes || former.nlink > 1) return false
  const handle = fs.openSync(file, fs.constants.O_RDWR | O_NOFOLLOW | O_NONBLOCK)
  try {
    const opened = fs.fstatSync(handle)
    if (opened.ino !== former.ino || opened.dev !== former.dev) return false
    fs.writeFileSync(handle, content)
    fs.fsyncSync(handle)
    return true
  } finally {
    fs.closeSync(handle)
  }
}

/** Replaces a file by a complete new one. If the path is a link, the link is replaced and its target stays as it is. */
export const replaceDataFile = (file: string, content: string | Uint8Array): void => {
  const found = fs.lstatSync(file, { throwIfNoEntry: false })
  const former = found?.isFile() === true ? found : undefined
  try {
    createFreshDataFile(`${file}.new`, content, former)
  } catch (error) {
    if (errorCode(error) === "ENOSPC" && former !== undefined && overwrite(file, content, former)) return
    throw error
  }
  fs.renameSync(`${file}.new`, file)
}

/** Opens a file to write into it. The caller closes the handle. */
export const openDataFile = (file: string): number => {
  const named = fs.lstatSync(file)
  if (!named.isFile()) throw new NotOwnFile(file, kindOf(named))
  const handle = fs.openSync(file, fs.constants.O_RDWR | O_NOFOLLOW | O_NONBLOCK)
  const opened = fs.fstatSync(handle)
  // Deno ignores O_NOFOLLOW.
  if (process.platform === "win32" || (opened.ino === named.ino && opened.dev === named.dev)) return handle
  fs.closeSync(handle)
  throw new NotOwnFile(file, "a file that was exchanged while it was opened")
}

/** Not for a database that this process has open, because closing the file releases its locks. */
export const syncFile = (file: string): void => {
  const handle = fs.openSync(file, "r+")
  try {
    fs.fsyncSync(handle)
  } finally {
    fs.closeSync(handle)
  }
}

/**
 * Makes the names in a directory survive a power failure. That is not possible on Windows, on some file systems, and
 * without the right to read the directory.
 */
export const syncFolder = (folder: string): void => {
  if (process.platform === "win32" || !canList(folder)) return
  const handle = fs.openSync(folder, "r")
  try {
    fs.fsyncSync(handle)
  } catch (error) {
    if (!["EINVAL", "ENOTSUP"].includes(errorCode(error) ?? "")) throw error
  } finally {
    fs.closeSync(handle)
  }
}

/** Returns undefined if there is no such file. */
export const readDataFile = (file: string): string | undefined => {
  const named = fs.lstatSync(file, { throwIfNoEntry: false })
  if (named === undefined) return undefined
  if (!named.isFile()) throw new NotOwnFile(file, kindOf(named))
  const handle = fs.openSync(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
  try {
    const opened = fs.fstatSync(handle)
    // Deno ignores O_NOFOLLOW.
    if (process.platform !== "win32" && (opened.ino !== named.ino || opened.dev !== named.dev)) {
      throw new NotOwnFile(file, "a file that was exchanged while it was opened")
    }
    return fs.readFileSync(handle, "utf8")
  } finally {
    fs.closeSync(handle)
  }
}
