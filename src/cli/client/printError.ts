// Prints a line on stderr. On a terminal, Bun's console.error would print it in red.
export const printError = (line: string): void => {
  process.stderr.write(`${line}\n`)
}
