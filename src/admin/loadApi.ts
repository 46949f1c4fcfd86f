// Loads the code of the management API at its first request, in stages. The broker serves its clients between them.
import { setImmediate as nextRound } from "node:timers/promises"

/** Gives `load` a round of the event loop of its own. */
export const inOwnRound = async <A>(load: () => A | Promise<A>): Promise<A> => {
  await nextRound()
  const loaded = await load()
  await nextRound()
  return loaded
}

export const loadApi = async () => {
  await inOwnRound(() => import("./Api.ts"))
  return inOwnRound(() => import("./webHandler.ts"))
}
