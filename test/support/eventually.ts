// Polls a condition for which there is no event, such as a figure that the broker updates once a second.

export const eventually = async (
  what: string,
  holds: () => boolean | Promise<boolean>,
  { patienceMillis = 60_000, pauseMillis = 20 } = {}
): Promise<void> => {
  for (const begun = performance.now(); !await holds();) {
    if (performance.now() - begun > patienceMillis) throw new Error(`never happened: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, pauseMillis))
  }
}
