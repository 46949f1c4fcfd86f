// Decides which values a chart can show. The page uses it for live values, and the broker for those of a stream. Pure.

const words: ReadonlyMap<string, number> = new Map([["true", 1], ["false", 0], ["on", 1], ["off", 0]])

export const isDecimal = (text: string): boolean => /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i.test(text)

/** Many devices send numbers and switches as text, such as "21.5" and "ON". */
const numberOfText = (text: string): number | undefined => {
  const word = text.trim().toLowerCase()
  return isDecimal(word) ? Number(word) : words.get(word)
}

/** Returns undefined for a value that is neither a number nor a switch. */
export const chartedNumber = (value: unknown): number | undefined => {
  const isNumeric = typeof value === "number" || typeof value === "boolean" || typeof value === "bigint"
  const number = typeof value === "string" ? numberOfText(value) : isNumeric ? Number(value) : undefined
  return Number.isFinite(number) ? number : undefined
}

const shortText = /^[^\p{Cc}]{1,32}$/u

/**
 * Returns the label of a boolean, of a short text such as "open", or of 0 and 1. A field is a state as long as it has
 * no number without a label.
 */
export const chartedState = (value: unknown): string | undefined => {
  const text = typeof value === "string" ? value.trim() : typeof value === "boolean" ? String(value) : undefined
  if (text !== undefined && !isDecimal(text)) return shortText.test(text) ? text : undefined
  const number = chartedNumber(value)
  return number === 0 || number === 1 ? String(number) : undefined
}
