// The app's own log lines, in the broker's format.

/** The app cannot start. The message says what the user can do. */
export class StartRefused extends Error {}

export const log = (level: "info" | "warning" | "error", message: string): void =>
  void process.stderr.write(`ts=${new Date().toISOString()} level=${level} msg=${JSON.stringify(message)}\n`)

export const messageOf = (error: unknown): string => error instanceof Error ? error.message : String(error)

/** For a task that repeats: logs a message only if it differs from the last one. */
export const logChanges = (): typeof log => {
  let last = ""
  return (level, message) => {
    if (message !== last) log(level, last = message)
  }
}
