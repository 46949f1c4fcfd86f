// Makes a command fail if its output cannot be written, as on a full disk. Bun's `console.log` ignores such errors.
import { fstatSync, writeFileSync } from "node:fs"
import { outputFailed } from "../base/terminal/StandardOutput.ts"

/** The command goes on, so that no change stays half done. Terminals and pipes are left to the runtime. */
export const checkOutput = async (): Promise<void> => {
  const output = fstatSync(1)
  if (!output.isFile() && !(output.isCharacterDevice() && !(await import("node:tty")).isatty(1))) return
  const { format } = await import("node:util")
  let exitCode = 0
  console.log = (...parts) => {
    try {
      if (exitCode === 0) writeFileSync(1, `${format(...parts)}\n`)
    } catch (error) {
      exitCode = outputFailed(error)
      process.once("exit", (code) => process.exitCode = code || exitCode)
    }
  }
}
