// Changes the sort key of a failed device so that it comes first. All other keys stay as they are, so the pages and
// cursors still merge with those of a node that does not know this order.
import { isFailure, type State, states } from "./causes.ts"

/** Larger than each time in ms. */
const step = 2 ** 48

export const failuresFirst = (state: State, key: string | number, order: "asc" | "desc" = "asc"): string | number => {
  if (!isFailure(state)) return key
  const rank = states.indexOf(state)
  const lead = states.length - rank
  if (typeof key === "number") return order === "asc" ? key - lead * step : key + lead * step
  return order === "asc" ? `\0\0${rank}${key}` : `\uffff${lead}${key}`
}
