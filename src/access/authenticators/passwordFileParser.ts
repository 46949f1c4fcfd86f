// Parses a file of users and password hashes, one a line: `user:hash`, as mosquitto_passwd and `emqttd passwd` write
// it. `:superuser` may follow. An error names its line and never quotes what follows the name. An invalid file is not
// used.
import { parsePasswordHash, type PasswordHash } from "../authentication/passwords/PasswordHash.ts"

export interface PasswordEntry {
  readonly hash: PasswordHash
  readonly superuser: boolean
  readonly line: number
}

export interface FileError {
  readonly line: number
  readonly message: string
}

/** Takes a file line by line, so a long one can be read in several turns. */
export interface LineParser<A extends { readonly errors: ReadonlyArray<FileError> }> {
  /** `line` counts from 1. `content` has no line end. */
  take(content: string, line: number): void
  readonly parsed: A
}

/** Returns the lines of a text with any kind of line end. */
export const linesOfFile = (text: string): ReadonlyArray<string> => text.replace(/^\uFEFF/, "").split(/\r?\n/)

export interface ParsedPasswordFile {
  readonly users: ReadonlyMap<string, PasswordEntry>
  readonly errors: ReadonlyArray<FileError>
}

/** Returns why this cannot be a user name in such a file, or undefined if it can. */
export const userNameError = (name: string): string | undefined =>
  name === ""
    ? "an empty user name"
    : name.includes(":")
    ? `a user name cannot contain ":"`
    : /^[#\s]|\p{Cc}|\s$/u.test(name)
    ? `a user name cannot begin with "#", begin or end with a space, or contain control characters`
    : Buffer.byteLength(name) > 65_535
    ? "a user name has at most 65,535 bytes"
    : undefined

const isComment = (line: string): boolean => line.trim() === "" || line.startsWith("#")

/** Returns the name on this line, or undefined for a comment or a line without a name. */
export const userOnLine = (line: string): string | undefined =>
  isComment(line) || !line.includes(":") ? undefined : line.slice(0, line.indexOf(":"))

export const passwordFileParser = (): LineParser<ParsedPasswordFile> => {
  const users = new Map<string, PasswordEntry>()
  const errors: Array<FileError> = []
  const take = (content: string, line: number): void => {
    if (isComment(content)) return
    const error = (message: string): void => void errors.push({ line, message })
    const name = userOnLine(content)
    if (name === undefined) return error("expected user:hash")
    const [hashText = "", ...flags] = content.slice(name.length + 1).split(":")
    const nameError = userNameError(name)
    if (nameError !== undefined) return error(nameError)
    const before = users.get(name)
    if (before !== undefined) return error(`this user is already on line ${before.line}`)
    const hash = parsePasswordHash(hashText.trim())
    if (hash === undefined) return error(noHash(hashText))
    if (flags.length > 1 || (flags.length === 1 && flags[0]?.trim() !== "superuser")) {
      return error(`after the hash only ":superuser" may follow`)
    }
    users.set(name, { hash, superuser: flags.length === 1, line })
  }
  return { take, parsed: { users, errors } }
}

const noHash = (text: string): string =>
  /^(?:PBKDF2)?\$/.test(text)
    ? "the hash is damaged, of an unknown kind, or too slow to check"
    : "the password is not hashed. Use emqttd passwd, or mosquitto_passwd -U."
