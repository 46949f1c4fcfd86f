// Replaces a password file in one step, for `emqttd passwd`.
// Invariants: a reader finds either the complete old file or the complete new one. The new file has the owner, group
// and mode of the old one, so the service can still read it. Two processes cannot overwrite each other's changes.
import { Data, Effect } from "effect"
import { type FileHandle, open, realpath, rename, rm, stat } from "node:fs/promises"
import { dirname } from "node:path"
import { errorCode } from "../../std/errors.ts"
import { fileErrorReason } from "../../terminal/fileErrorReason.ts"

export class FileNotReplaced extends Data.TaggedError("FileNotReplaced")<{ readonly message: string }> {}

const notReplaced = (file: string) => (error: unknown): FileNotReplaced =>
  new FileNotReplaced({
    message: errorCode(error) === "EEXIST"
      ? `${file}.new exists: another emqttd passwd is running or was interrupted. If none is running, remove this file.`
      : `cannot write ${file}: ${fileErrorReason(error)}`
  })

const attempt = <A>(file: string, run: () => Promise<A>): Effect.Effect<A, FileNotReplaced> =>
  Effect.tryPromise({ try: run, catch: notReplaced(file) })

const groupReads = 0o640
const setGroupId = 0o2000

/** Only root may give a file to another user. Other users can at least keep its group, if they are members. */
const takeOwnerAndMode = async (file: string, handle: FileHandle): Promise<void> => {
  const former = await stat(file).catch(() => undefined)
  if (former === undefined) {
    // In a directory with the setgid bit, new files belong to its group. In the packages, that is the group of the
    // service, which has to read the file.
    const { mode } = await stat(dirname(file))
    if ((mode & setGroupId) !== 0) await handle.chmod(groupReads)
    return
  }
  const own = await handle.stat()
  if (own.uid !== former.uid || own.gid !== former.gid) {
    await handle.chown(former.uid, former.gid)
      .catch(() => handle.chown(own.uid, former.gid))
      .catch(() => undefined)
  }
  await handle.chmod(former.mode & 0o777)
}

/**
 * Writes the `text` that `change` returns. `change` must read the file itself: while it runs, the file FILE.new keeps
 * other processes out.
 */
export const replaceFile = Effect.fnUntraced(function* <A extends { readonly text: string }, E, R>(
  named: string,
  change: Effect.Effect<A, E, R>
) {
  // If the name is a symbolic link, replace the file that it points to and keep the link.
  const file = yield* Effect.orElseSucceed(attempt(named, () => realpath(named)), () => named)
  const fresh = `${file}.new`
  const handle = yield* attempt(file, () => open(fresh, "wx", 0o600))
  return yield* change.pipe(
    Effect.tap(({ text }) =>
      attempt(file, async () => {
        await handle.writeFile(text)
        await takeOwnerAndMode(file, handle)
        await handle.sync()
      })
    ),
    Effect.ensuring(Effect.promise(() => handle.close())),
    Effect.tap(attempt(file, () => rename(fresh, file))),
    Effect.onError(() => Effect.promise(() => rm(fresh, { force: true })))
  )
})
