// Counts the connections that a device loses in a row. It flaps from the fifth within ten minutes, until ten minutes
// pass without another. A device that sleeps after a DISCONNECT never flaps. Pure.
import type { Cause } from "./causes.ts"

const flapMillis = 10 * 60_000
const dropsToFlap = 5

const intended: ReadonlyArray<Cause> = ["clean_disconnect", "login_expired", "kicked", "broker_stopped", "node_left"]

export const isDrop = (cause: Cause): boolean => !intended.includes(cause)

export const isFlapping = (drops: number, lastDropAt: number, now: number): boolean =>
  drops >= dropsToFlap && now - lastDropAt < flapMillis

interface Drops {
  readonly drops: number
  /** The first drop of several. It is 0 for a single one, which keeps most records short. */
  readonly drops_since: number
  readonly disconnected_at: number
}

/** Continues the series of `older`, unless `newer` has counted it already. */
export const joinDrops = (newer: Drops, older: Drops): Omit<Drops, "disconnected_at"> => {
  if (newer.disconnected_at === 0) return older
  const next = newer.drops_since || newer.disconnected_at
  const first = older.drops_since || older.disconnected_at
  if (newer.drops === 0 || older.drops === 0) return newer
  if (next <= older.disconnected_at) return newer.drops >= older.drops ? newer : older
  const continues = next - first < flapMillis || isFlapping(older.drops, older.disconnected_at, next)
  return continues ? { drops: Math.min(dropsToFlap, newer.drops + older.drops), drops_since: first } : newer
}
