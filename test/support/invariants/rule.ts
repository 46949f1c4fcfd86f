// The assertions of the checkers in this folder. A checker reads the private fields of a structure and counts again
// what the structure keeps as sums and indexes. It changes nothing. Its error names the broken rule.

export const rule = (holds: boolean, what: string): void => {
  if (!holds) throw new Error(`broken invariant: ${what}`)
}

/** `kept` is the figure of the structure, and `counted` that of the checker. */
export const same = (kept: unknown, counted: unknown, what: string): void => {
  if (kept !== counted) rule(false, `${what} is ${kept} instead of ${counted}`)
}

export const sum = (items, of): number => items.reduce((total, item) => total + of(item), 0)

/** Adds the location in a random test, such as its seed, to the error of a check. */
export const checkAt = (location: string, check: () => unknown): void => {
  try {
    check()
  } catch (cause) {
    throw new Error(`${location}: ${cause.message}`, { cause })
  }
}
