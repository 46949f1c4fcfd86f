// Gives the arguments of the program without loss. The runtime replaces bytes that are not UTF-8 with U+FFFD, so this
// file reads such arguments again from the system. An argument that is not UTF-8 becomes a text that is not well
// formed, so nobody takes it for text.
import { isUtf8 } from "node:buffer"
import { existsSync, readFileSync } from "node:fs"

const commandLine = "/proc/self/cmdline"

/** Each byte above 127 becomes a lone surrogate whose lower half is that byte. */
const escaped = (bytes: string): string =>
  bytes.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(0xdc00 + byte.charCodeAt(0)))

/** A system that does not tell the bytes leaves this mark in place of each U+FFFD. */
const lost = "\udbff"

/** `words` are the last arguments of this process. */
export const exactArguments = (words: ReadonlyArray<string>): ReadonlyArray<string> => {
  if (process.platform === "win32" || !words.some((word) => word.includes("\ufffd"))) return words
  if (!existsSync(commandLine)) return words.map((word) => word.replaceAll("\ufffd", lost))
  const given = readFileSync(commandLine, "latin1").split("\0").slice(-words.length - 1, -1)
  return words.map((word, index) => {
    const bytes = given[index] ?? ""
    return isUtf8(Buffer.from(bytes, "latin1")) ? word : escaped(bytes)
  })
}

/** The bytes of one of `exactArguments`. Undefined if the system has not told them. */
export const bytesOfArgument = (word: string): Buffer | undefined =>
  word.isWellFormed() ? Buffer.from(word) : word.includes(lost) ? undefined : Buffer.from(word, "latin1")
