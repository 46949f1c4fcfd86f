// Reads a text file that a person wrote: settings, access rules, lists of users and clients.
// An error is one line with the file, the line number if there is one, and the cause.
import { Data, Effect, FileSystem, type PlatformError, Result } from "effect"
import { type CharsetError, decodeText } from "../base/platform/decodeText.ts"
import { permissionHint } from "../base/platform/installation.ts"
import { errorCode, unreadableReason } from "../base/std/errors.ts"

export class TextFileUnreadable extends Data.TaggedError("TextFileUnreadable")<{
  readonly message: string
  readonly why: "missing" | "unreadable" | "encoding"
}> {}

/** In the result every line ends in "\n". */
export const readTextFile = Effect.fnUntraced(function* (
  file: string,
  decode: (bytes: Uint8Array) => Result.Result<string, CharsetError> = decodeText
): Effect.fn.Return<string, TextFileUnreadable, FileSystem.FileSystem> {
  const fs = yield* FileSystem.FileSystem
  const bytes = yield* fs.readFile(file).pipe(
    Effect.mapError((error) =>
      new TextFileUnreadable({
        message: unreadableLine(file, error),
        why: error.reason._tag === "NotFound" ? "missing" : "unreadable"
      })
    )
  )
  const text = decode(bytes)
  if (Result.isSuccess(text)) return text.success
  const { line, message } = text.failure
  return yield* new TextFileUnreadable({ message: `${file}:${line}: ${message}`, why: "encoding" })
})

export const unreadableLine = (file: string, error: PlatformError.PlatformError): string =>
  `${file}: ${unreadableReason(codeOf(error), error.reason.message)}${permissionHint(codeOf(error), "file", file)}`

const codeOf = ({ reason }: PlatformError.PlatformError): string =>
  reason._tag === "NotFound" ? "ENOENT" : reason._tag === "PermissionDenied" ? "EACCES" : errorCode(reason.cause)
