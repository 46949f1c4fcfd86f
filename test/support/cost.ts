// How the cost of some code grows with its input. Both sizes run in turn in the same process, and the cheapest of several runs counts, so a
// busy machine changes little. Callers leave a wide margin.

/** Microseconds of the processor. Time on the clock would count the other processes too. */
const costOf = (run: () => void): number => {
  const before = process.cpuUsage()
  run()
  const { system, user } = process.cpuUsage(before)
  return user + system
}

const rounds = 7

/** How many times as much `large` costs as `small`. */
export const costRatio = (small: () => void, large: () => void): number => {
  let [least, most] = [Infinity, Infinity]
  for (let round = 0; round < rounds; round++) {
    least = Math.min(least, costOf(small))
    most = Math.min(most, costOf(large))
  }
  return most / Math.max(1, least)
}
