// Reads a file for an authenticator, at the start and at each reload. Errors are reported with file and line. A long
// file is read in several turns, so clients do not wait.
import { Effect, FileSystem } from "effect"
import { isWindows } from "../../base/platform/windows/isWindows.ts"
import { readTextFile } from "../../config/readTextFile.ts"
import { type FileError, type LineParser, linesOfFile } from "./passwordFileParser.ts"

/** Reading this many lines takes a few ms. Then other work runs, because a file may have a hundred thousand lines. */
const linesAtATime = 500

/** `key` is the setting that names the file. */
export const readLineFile = Effect.fnUntraced(function* <A extends { readonly errors: ReadonlyArray<FileError> }>(
  key: string,
  path: string,
  { parsed, take }: LineParser<A>
) {
  if (path === "") return yield* Effect.fail([`${key}: not set`])
  const text = yield* Effect.mapError(readTextFile(path), ({ message }) => [`${message} (${key})`])
  const lines = linesOfFile(text)
  for (let index = 0; index < lines.length; index++) {
    take(lines[index] ?? "", index + 1)
    if (index % linesAtATime === linesAtATime - 1) yield* Effect.yieldNow
  }
  if (parsed.errors.length > 0) {
    return yield* Effect.fail(parsed.errors.map(({ line, message }) => `${path}:${line}: ${message}`))
  }
  return parsed
})

/** Says whether every user of the machine may read the file. False if that cannot be found out. */
export const isReadableByAll = Effect.fnUntraced(function* (path: string) {
  // Windows reports the same mode for all files.
  if (isWindows) return false
  const fs = yield* FileSystem.FileSystem
  return yield* fs.stat(path).pipe(
    Effect.map(({ mode }) => (mode & 0o004) !== 0),
    Effect.orElseSucceed(() => false)
  )
})
