// Says in words why a file or directory cannot be used. The subcommands put the reason into their error messages.
import { errorCode, errorMessage } from "../std/errors.ts"

const reasons: ReadonlyMap<string, string> = new Map([
  ["ENOENT", "no such file or directory"],
  ["EACCES", "permission denied"],
  ["EPERM", "permission denied"],
  ["EROFS", "the file system is read-only"],
  ["ENOSPC", "no space left on the device"],
  ["EDQUOT", "the disk quota is used up"],
  ["EFBIG", "the file would be larger than this process may write"],
  ["EISDIR", "it is a directory"],
  ["ENOTDIR", "a part of the path is not a directory"],
  ["EEXIST", "it exists already"],
  ["ENAMETOOLONG", "the name is too long"],
  ["ELOOP", "too many symbolic links"]
])

/** `error` is an error of a file operation. An unknown code appears as it is. */
export const fileErrorReason = (error: unknown): string =>
  reasons.get(errorCode(error)) ?? (errorCode(error) || errorMessage(error))
