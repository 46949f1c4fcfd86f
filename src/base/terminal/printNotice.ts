// Prints a line on standard error that reports no error, such as a link or a line of the log.
import { writeToJournal } from "../platform/journalStream.ts"

/** `level` is the priority in the journal. In a terminal, Bun prints the text of `console.error` in red. */
export const printNotice = (line: string, level = "info"): void => {
  if (writeToJournal !== undefined) writeToJournal(level, line)
  else if (process.stderr.isTTY) process.stderr.write(`${line}\n`)
  else console.error(line)
}
