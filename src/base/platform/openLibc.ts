// Opens the system's C library, for what Bun does not offer.
import type { FFIFunction } from "bun:ffi"
import { bunFfi } from "./bunFfi.ts"

/** Windows would also search the working directory for these names. */
const libraries = new Map([
  ["darwin", ["libc.dylib"]],
  ["linux", ["libc.so.6", "libc.musl-x86_64.so.1", "libc.musl-aarch64.so.1"]]
]).get(process.platform) ?? []

/** Returns undefined on other runtimes than Bun, and on other systems than Linux and macOS. */
export const openLibc = <const Functions extends Record<string, FFIFunction>>(functions: Functions) => {
  for (const library of libraries) {
    try {
      return bunFfi()?.dlopen(library, functions)
    } catch {
      // This is not the system's C library. Try the next one.
    }
  }
  return undefined
}
