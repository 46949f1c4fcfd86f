/**
 * The signals that a server handles. The app turns them into a shutdown or a reload. A listener replaces the runtime's
 * own reaction, which is to exit.
 */
import { isWindows } from "./windows/isWindows.ts"

export type Signal = "SIGTERM" | "SIGINT" | "SIGHUP" | "SIGBREAK"

/** Calls `listener` for each of these signals until the returned function is called. */
export const onSignals = (signals: ReadonlyArray<Signal>, listener: (signal: Signal) => void): () => void => {
  const entries = signals.map((signal) => [signal, () => listener(signal)] as const)
  for (const [signal, handler] of entries) process.on(signal, handler)
  return () => {
    for (const [signal, handler] of entries) process.off(signal, handler)
  }
}

/**
 * Calls `reload` for each SIGHUP until the returned function is called. On Windows, SIGHUP says that the console closes,
 * and the system ends the process some seconds later. So there it acts like SIGTERM, and so does Ctrl-Break.
 */
export const onHangUp = (reload: () => void): () => void =>
  isWindows
    ? onSignals(["SIGHUP", "SIGBREAK"], () => process.emit("SIGTERM", "SIGTERM"))
    : onSignals(["SIGHUP"], reload)
