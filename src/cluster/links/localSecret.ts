// The secret that a node creates if none is configured. The node writes it to its data directory and tells the file's
// path to nodes on the same machine. Nodes of the same user can read the file and prove that they know the secret.
// Invariant: a node reads a file only if the node's user created the file for this purpose. No other user may be able
// to read the file. This holds for any path that another process names.
import { randomBytes } from "node:crypto"
import { constants, type Stats } from "node:fs"
import { lstat, open, rename, rm } from "node:fs/promises"
import { basename, join, resolve } from "node:path"
import { isOwnFile, keepPrivate } from "../../base/platform/windows/accessLists.ts"
import { isWindows } from "../../base/platform/windows/isWindows.ts"

/** The attributes of a file that this process has just written, as the file system reports them. */
export type WrittenAs = Pick<Stats, "dev" | "uid" | "mode">

export interface LocalSecret {
  /** An absolute path. */
  readonly file: string
  readonly text: string
  /** Undefined if the file is from an earlier start and the file system has owners and permissions. */
  readonly writtenAs?: WrittenAs
}

const fileName = "cluster-secret"
const secretBytes = 32
const textPattern = /^[0-9a-f]{64}\n$/

/**
 * NFS may give the files of all users to one user, and some file systems have no permissions. On such systems, a file
 * counts as this user's if it has the same attributes as the file that this node has written.
 */
const isOwn = (found: Stats, writtenAs: WrittenAs | undefined): boolean =>
  (found.uid === process.geteuid?.() && (found.mode & 0o077) === 0) ||
  (found.dev === writtenAs?.dev && found.uid === writtenAs.uid && found.mode === writtenAs.mode)

/** Returns undefined if there is no such file, or if no node of this user has written it. */
export const readLocalSecret = async (file: string, writtenAs?: WrittenAs): Promise<string | undefined> => {
  if (basename(file) !== fileName || file.includes("\0")) return undefined
  // Deno ignores O_NOFOLLOW, so this checks for a link first.
  const named = await lstat(file).catch(() => undefined)
  if (named?.isFile() !== true) return undefined
  // O_NONBLOCK: a pipe with this name must not block the node.
  const flags = constants.O_RDONLY | (constants.O_NOFOLLOW ?? 0) | (constants.O_NONBLOCK ?? 0)
  const opened = await open(file, flags).catch(() => undefined)
  if (opened === undefined) return undefined
  try {
    const found = await opened.stat()
    if (!found.isFile() || found.size !== secretBytes * 2 + 1) return undefined
    if (!(isWindows ? isOwnFile(file) : isOwn(found, writtenAs))) return undefined
    const text = await opened.readFile("latin1")
    return textPattern.test(text) ? text.trimEnd() : undefined
  } catch {
    return undefined
  } finally {
    await opened.close()
  }
}

const writeNew = async (file: string, text: string): Promise<WrittenAs> => {
  const opened = await open(file, "wx", 0o600)
  try {
    keepPrivate(file)
    await opened.writeFile(text)
    await opened.sync()
    const { dev, mode, uid } = await opened.stat()
    return { dev, mode, uid }
  } finally {
    await opened.close()
  }
}

/**
 * Returns the existing secret or creates a new one. The file keeps the owner of this process, unlike other files of a
 * root process (dataFiles.ts). The owner tells other nodes who has written it. "wx" and `rename` follow no link.
 */
export const localSecretIn = async (dataDir: string): Promise<LocalSecret> => {
  const file = resolve(join(dataDir, fileName))
  const known = await readLocalSecret(file)
  if (known !== undefined) return { file, text: known }
  const text = randomBytes(secretBytes).toString("hex")
  const next = `${file}.${randomBytes(4).toString("hex")}`
  try {
    const writtenAs = await writeNew(next, `${text}\n`)
    await rename(next, file)
    return { file, text, writtenAs }
  } catch (error) {
    await rm(next, { force: true })
    throw error
  }
}
