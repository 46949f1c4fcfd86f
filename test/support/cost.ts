// How the cost of some code grows with its input. Both sizes run in turn in the same process, and the cheapest of several runs counts, so a
// busy machine changes little. Callers leave a wide margin.

/** Returns CPU time in microseconds. Elapsed time would include other processes. */
const costOf = (run: () => void): number => {
  const before = process.cpuUsage()
  run()
  const { system, user } = process.cpuUsage(before)
  return user + system
}

const rounds = 7

/** Returns the cost of `large` divided by the cost of `small`. */
export const costRatio = (small: () => void, large: () => void): number => {
  let [least, most] = [Infinity, Infinity]
  for (let round = 0; round < rounds; round++) {
    least = Math.min(least, costOf(small))
    most = Math.min(most, costOf(large))
  }
  return most / Math.max(1, least)
}
