// Prints lines on stderr. On a terminal, Bun's console.error would print them in red.

/** Prints a line after the name of the command. It does nothing with --quiet. */
export type Warn = (line: string) => void

export const printError = (line: string): void => {
  process.stderr.write(`${line}\n`)
}
