// The option -W of `sub` and `request`. It limits the whole command, from before the connection to its end.

/** The exit code of the mosquitto clients after -W. */
export const timedOut = 27

/** After the limit, the client has this time to end its connection in order. */
const graceMillis = 1_000

/** Returns a function that cancels the limit. */
export const limitWait = (
  seconds: number | undefined,
  { giveUp, onTimeout }: { readonly onTimeout: () => void; readonly giveUp: () => void }
): () => void => {
  if (seconds === undefined) return () => {}
  const timers = [setTimeout(onTimeout, seconds * 1_000), setTimeout(giveUp, seconds * 1_000 + graceMillis)]
  return () => timers.forEach(clearTimeout)
}
