// Gives lines their priority when a standard stream is systemd's journal, which reads it from a prefix such as <3>
// (sd-daemon(3)). Invariant: no text can choose a priority, wherever the journal ends a line.
import { journalStream } from "./processInfo.ts"

const priorities: ReadonlyMap<string, number> = new Map([
  ["fatal", 2],
  ["error", 3],
  ["warning", 4],
  ["info", 6],
  ["debug", 7],
  ["trace", 7]
])

/** A child inherits the variable even if its output goes elsewhere, so the descriptor has to match it. */
export const isJournal = (descriptor: 1 | 2): boolean => {
  const stream = journalStream()
  if (stream === "") return false
  const { dev, ino } = process.getBuiltinModule("node:fs").fstatSync(descriptor, { bigint: true })
  return stream === `${dev}:${ino}`
}

/** The journal ends a line at a newline, at NUL, and after 48 KiB. 12,000 characters are never more than that. */
const journalLines = /[^\n\0]{1,12000}/gu

/** Also escapes what looks like a prefix, because LineMax= of journald may be lower. JSON stays valid. */
export const withPriority = (level: string, text: string): string =>
  (text.replace(/<(?=\d{1,3}>)/g, "\\u003c").match(journalLines) ?? [])
    .map((line) => `<${priorities.get(level) ?? 6}>${line}`).join("\n")

/** Writes to stderr with the priority of a log level. Undefined unless `addPriorities` has found the journal there. */
export let writeToJournal: ((level: string, text: string) => void) | undefined

const methods = [["error", 2, "error"], ["warn", 2, "warning"], ["log", 1, "info"], ["info", 1, "info"], [
  "debug",
  1,
  "debug"
]] as const

/** Makes the `console` of this thread write priorities. That covers the errors of commands, and plugins. */
export const addPriorities = (): void => {
  for (const [method, descriptor, level] of methods) {
    if (!isJournal(descriptor)) continue
    // oxlint-disable-next-line no-console -- This is the one place that wraps it.
    const print = console[method].bind(console)
    const { format } = process.getBuiltinModule("node:util")
    const write = (level: string, text: string) => {
      const lines = withPriority(level, text)
      if (lines !== "") print(lines)
    }
    Object.assign(console, { [method]: (...parts: ReadonlyArray<unknown>) => write(level, format(...parts)) })
    if (method === "error") writeToJournal = write
  }
}
