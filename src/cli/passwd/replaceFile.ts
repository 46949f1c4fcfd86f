// Replaces the text of a user's file, and keeps its owner and mode. It renames a complete copy where it can. Otherwise,
// as for a file that is mounted into a container, it writes in place.
// Invariant: a full disk or a crash leaves the old text in the file, or the new text in the file or its copy.
import { Data, Effect } from "effect"
import { type FileHandle, open, realpath, rename, rm, stat } from "node:fs/promises"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { errorCode } from "../../base/std/errors.ts"
import { fileErrorReason } from "../../base/terminal/fileErrorReason.ts"

class FileNotReplaced extends Data.TaggedError("FileNotReplaced")<{
  readonly message: string
  /** True if the file may be damaged, so its copy has to stay. */
  readonly needsCopy?: true
}> {}

const attempt = <A>(file: string, run: () => Promise<A>): Effect.Effect<A, FileNotReplaced> =>
  Effect.tryPromise({
    try: run,
    catch: (error) =>
      error instanceof FileNotReplaced
        ? error
        : new FileNotReplaced({ message: `cannot write ${file}: ${fileErrorReason(error)}` })
  })

const isDenied = (error: unknown): boolean => ["EACCES", "EPERM", "EROFS"].includes(errorCode(error))

const isWritable = (file: string): Promise<boolean> =>
  open(file, "r+").then((handle) => handle.close()).then(() => true, () => false)

const createCopy = async (copy: string) => {
  const handle = await open(copy, "wx", 0o600).catch((error) => {
    const message =
      `${copy} exists: another emqttd passwd is running or was interrupted. If none is running, remove this file.`
    throw errorCode(error) === "EEXIST" ? new FileNotReplaced({ message }) : error
  })
  return { copy, handle }
}

/** The copy is the lock too. In a container, the directory of a mounted file is often read-only, and so is /tmp. */
const lock = (file: string) =>
  createCopy(`${file}.new`).catch(async (error) => {
    if (!isDenied(error) || !await isWritable(file)) throw error
    const { dev, ino } = await stat(file, { bigint: true })
    const name = `emqttd-passwd-${dev}-${ino}.new`
    return createCopy(join(tmpdir(), name)).catch((other) =>
      other instanceof FileNotReplaced ? Promise.reject(other) : createCopy(join("/dev/shm", name))
    )
  })

const groupReads = 0o640
const setGroupId = 0o2000

/**
 * Only root may give a file to another user. Other users can at least keep its group, if they are members. Returns
 * false if the owner or the group differs.
 */
const takeOwnerAndMode = async (file: string, handle: FileHandle): Promise<boolean> => {
  const former = await stat(file).catch(() => undefined)
  if (former === undefined) {
    // In a directory with the setgid bit, new files belong to its group. In the packages, that is the group of the
    // service, which has to read the file.
    const { mode } = await stat(dirname(file))
    if ((mode & setGroupId) !== 0) await handle.chmod(groupReads)
    return true
  }
  const own = await handle.stat()
  const isKept = (own.uid === former.uid && own.gid === former.gid) ||
    await handle.chown(former.uid, former.gid).then(() => true, () => false)
  if (!isKept) await handle.chown(own.uid, former.gid).catch(() => undefined)
  await handle.chmod(former.mode & 0o777)
  return isKept
}

/** Blank lines take the room first, so a full disk shows before the old text changes. */
const writeInPlace = async (file: string, text: string, copy: string): Promise<void> => {
  const handle = await open(file, "r+")
  const writeAt = async (position: number, bytes: Uint8Array) => {
    for (let done = 0; done < bytes.length;) {
      done += (await handle.write(bytes, done, bytes.length - done, position + done)).bytesWritten
    }
    await handle.sync()
  }
  try {
    const { size } = await handle.stat()
    const length = Buffer.byteLength(text)
    const padded = Buffer.alloc(Math.max(size, length), "\n")
    await writeAt(size, padded.subarray(size)).catch((error) => handle.truncate(size).then(() => Promise.reject(error)))
    padded.write(text)
    await writeAt(0, padded).then(() => handle.truncate(length)).catch((error) => {
      const message = `cannot write ${file}: ${fileErrorReason(error)}. It may be damaged. Its new text is in ${copy}`
      throw new FileNotReplaced({ message, needsCopy: true })
    })
  } finally {
    await handle.close()
  }
}

/** Writes the `text` that `change` returns. `change` must read the file itself, because only then is it locked. */
export const replaceFile = Effect.fnUntraced(function* <A extends { readonly text: string }, E, R>(
  named: string,
  change: Effect.Effect<A, E, R>
) {
  // If the name is a symbolic link, replace the file that it points to and keep the link.
  const file = yield* Effect.promise(() => realpath(named).catch(() => named))
  const { copy, handle } = yield* attempt(file, () => lock(file))
  const removeCopy = () => rm(copy, { force: true })
  const write = async (text: string): Promise<void> => {
    await handle.writeFile(text)
    const canRename = copy === `${file}.new` && (await takeOwnerAndMode(file, handle) || !await isWritable(file))
    await handle.sync()
    await handle.close()
    const isMounted = (error: unknown) => errorCode(error) === "EBUSY" ? false : Promise.reject(error)
    if (canRename && await rename(copy, file).then(() => true, isMounted)) return
    await writeInPlace(file, text, copy)
    await removeCopy()
  }
  let needsCopy = false
  return yield* change.pipe(
    Effect.tap(({ text }) =>
      attempt(file, () => write(text)).pipe(
        Effect.tapError((error) => Effect.sync(() => needsCopy = error.needsCopy === true)),
        Effect.uninterruptible
      )
    ),
    Effect.onError(() => Effect.promise(() => handle.close().then(() => needsCopy ? undefined : removeCopy())))
  )
})
