// Decides which values a chart can show. The page uses it for live values, and the broker for those of a stream. Pure.

const words: ReadonlyMap<string, number> = new Map([["true", 1], ["false", 0], ["on", 1], ["off", 0]])
const decimal = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/

/** Many devices send numbers and switches as text, such as "21.5" and "ON". */
const numberOfText = (text: string): number | undefined => {
  const word = text.trim().toLowerCase()
  return decimal.test(word) ? Number(word) : words.get(word)
}

/** Returns undefined for a value that a chart cannot show. */
export const chartedNumber = (value: unknown): number | undefined => {
  const isNumeric = typeof value === "number" || typeof value === "boolean" || typeof value === "bigint"
  const number = typeof value === "string" ? numberOfText(value) : isNumeric ? Number(value) : undefined
  return Number.isFinite(number) ? number : undefined
}
