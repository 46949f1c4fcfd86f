// Prints a line on standard error that reports no error, such as a link or a line of the log.

/** In a terminal, Bun prints the text of `console.error` in red. */
export const printNotice = (line: string): void => {
  if (process.stderr.isTTY) process.stderr.write(`${line}\n`)
  else console.error(line)
}
