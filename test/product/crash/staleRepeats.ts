// After a crash a subscriber may get a tail of its messages again, but never an older one without the later ones.

/**
 * `arrivals` has all payloads that a subscriber got, with repeats. `acknowledged` has those of one publisher, in the
 * order of publishing. Returns each message that came for the last time after a later one.
 */
export const staleRepeats = (arrivals: ReadonlyArray<string>, acknowledged: Iterable<string>): Array<string> => {
  const lastArrival = new Map(arrivals.map((payload, at) => [payload, at]))
  const stale: Array<string> = []
  let before: string | undefined
  for (const payload of acknowledged) {
    if (!lastArrival.has(payload)) continue
    if (before !== undefined && lastArrival.get(before) > lastArrival.get(payload)) {
      stale.push(`${before} after ${payload}`)
    }
    before = payload
  }
  return stale
}
