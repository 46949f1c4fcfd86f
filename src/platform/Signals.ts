/**
 * The signals that a server handles. The app turns them into a shutdown or a reload. A listener replaces the runtime's
 * own reaction, which is to exit.
 */
export type Signal = "SIGTERM" | "SIGINT" | "SIGHUP"

/** Calls `listener` for each of these signals until the returned function is called. */
export const onSignals = (signals: ReadonlyArray<Signal>, listener: (signal: Signal) => void): () => void => {
  const entries = signals.map((signal) => [signal, () => listener(signal)] as const)
  for (const [signal, handler] of entries) process.on(signal, handler)
  return () => {
    for (const [signal, handler] of entries) process.off(signal, handler)
  }
}
