// Creates the node's data directory if it is missing, and checks that it is writable and safe before a port opens. The
// broker uses `claimDataDirectory`. The commands of `emqttd store` use `prepareDataDirectory`, which does not check the
// owner, because root runs them for the service's user.
import { Data, Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { createDataFolder } from "../platform/dataFiles.ts"
import { type DirectoryConcern, directoryConcern, directoryInfo, requireWritable } from "../platform/directoryOwner.ts"
import { installationOf, permissionHint } from "../platform/installation.ts"
import { processInfo } from "../platform/processInfo.ts"
import { keepPrivate } from "../platform/windows/accessLists.ts"
import { errorCode } from "../std/errors.ts"
import { ExitCode, orExit } from "./Exit.ts"
import { fileErrorReason } from "./fileErrorReason.ts"

export class DataDirectoryUnusable extends Data.TaggedError("DataDirectoryUnusable")<{
  readonly directory: string
  readonly reason: string
}> {
  override get message(): string {
    const other = installationOf(this.directory) === "manual" ? ". Choose another with --data or node.data_dir." : ""
    return `cannot use data directory ${this.directory}: ${this.reason}${other}`
  }
}

/** mkdir reports EEXIST if the path is a file. */
const reasonOf = (error: unknown): string =>
  errorCode(error) === "EEXIST" ? "it is not a directory" : fileErrorReason(error)

const unusable = (directory: string) => (error: unknown) =>
  new DataDirectoryUnusable({
    directory,
    reason: reasonOf(error) + permissionHint(errorCode(error), "data", directory)
  })

const unsafe = (path: string, { reason }: DirectoryConcern) => ({
  message: `data directory ${path} is not safe: ${reason}, or choose another directory with --data or node.data_dir`,
  exitCode: ExitCode.Configuration
})

/** Only this user may read the clients' data. */
const createIfMissing = (directory: string): void => {
  if (fs.mkdirSync(directory, { recursive: true, mode: 0o700 }) === undefined) return
  try {
    keepPrivate(directory, "directory")
  } catch (error) {
    // The next start would take it for a directory that the operator has made.
    fs.rmdirSync(directory)
    throw error
  }
}

export interface DataDirectory {
  /** Absolute. */
  readonly path: string
  /** Undefined if no other user can change the files there. */
  readonly concern: DirectoryConcern | undefined
}

/** Checks the directory by creating and removing an empty file. A full disk accepts it, so the broker starts there. */
export const prepareDataDirectory = (
  directory: string,
  here = processInfo()
): Effect.Effect<DataDirectory, DataDirectoryUnusable> =>
  Effect.try({
    try: () => {
      const absolute = path.resolve(directory)
      createIfMissing(absolute)
      const probe = path.join(absolute, `.writable-${process.pid}`)
      fs.rmSync(probe, { force: true })
      const handle = fs.openSync(probe, "wx", 0o600)
      try {
        const info = directoryInfo(absolute, fs.fstatSync(handle))
        return { path: absolute, concern: info === undefined ? undefined : directoryConcern(info, here) }
      } finally {
        fs.closeSync(handle)
        fs.rmSync(probe, { force: true })
      }
    },
    catch: unusable(directory)
  })

/** Fails as `checkDataDirectory` would, but creates nothing. */
export const inspectDataDirectory = (directory: string, here = processInfo()) =>
  Effect.try({
    try: () => {
      const absolute = path.resolve(directory)
      let existing = absolute
      while (fs.lstatSync(existing, { throwIfNoEntry: false }) === undefined && existing !== path.dirname(existing)) {
        existing = path.dirname(existing)
      }
      const stats = fs.statSync(existing)
      if (!stats.isDirectory()) throw Object.assign(new Error(), { code: "EEXIST" })
      requireWritable(existing)
      const self = process.getuid?.()
      const info = existing === absolute && self !== undefined
        ? directoryInfo(absolute, { mode: 0o600, uid: self })
        : undefined
      return { path: absolute, concern: info && directoryConcern(info, here) }
    },
    catch: unusable(directory)
  }).pipe(
    Effect.flatMap(({ concern, path }) => concern?.isDangerous ? Effect.fail(unsafe(path, concern)) : Effect.void)
  )

/**
 * Returns the absolute path. Fails if the directory is unusable or unsafe, and logs a warning if other users can change
 * it. A worker skips the check of the owner, because its parent has done it.
 */
export const checkDataDirectory = Effect.fnUntraced(
  function* (directory: string, isWorker = false, here = processInfo()) {
    // If this fails, prepareDataDirectory reports the reason.
    if (isWorker) yield* Effect.ignore(Effect.try(() => createDataFolder(directory)))
    const { concern, path } = yield* prepareDataDirectory(directory, here).pipe(
      Effect.mapError(({ message }) => ({ message, exitCode: ExitCode.InputOutput }))
    )
    if (concern === undefined || isWorker) return path
    if (concern.isDangerous) return yield* Effect.fail(unsafe(path, concern))
    yield* Effect.logWarning("other users can change the data directory", { directory: path, reason: concern.reason })
    return path
  }
)

/** Like `checkDataDirectory`, but a failure ends the process. */
export const claimDataDirectory = (...checked: Parameters<typeof checkDataDirectory>) =>
  orExit(checkDataDirectory(...checked))
