// Sends a signal to a process that may have ended.
import { errorCode } from "../../src/base/std/errors.ts"

/** Returns false if the process has ended. */
export const signal = (pid: number, name: NodeJS.Signals | 0): boolean => {
  try {
    return process.kill(pid, name)
  } catch (error) {
    if (errorCode(error) === "ESRCH") return false
    throw error
  }
}
