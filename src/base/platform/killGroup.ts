// Ends a program that was started with `detached`, and the programs that it has started.
import type { ChildProcess } from "node:child_process"

export const killGroup = ({ pid }: ChildProcess): void => {
  if (pid === undefined) return
  try {
    process.kill(process.platform === "win32" ? pid : -pid, "SIGKILL")
  } catch {
    // The program has just ended.
  }
}
