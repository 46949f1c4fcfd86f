// Polls a condition for which there is no event, such as a figure that the broker updates once a second.

const patienceMillis = 60_000

export const eventually = async (what: string, holds: () => boolean | Promise<boolean>): Promise<void> => {
  for (const begun = performance.now(); !await holds();) {
    if (performance.now() - begun > patienceMillis) throw new Error(`never happened: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}
