// Converts values of the original emqttd, EMQ and EMQX. Plain code without I/O.
// Invariant: a value that is not understood stays as it is, so the check of the settings refuses it.
import { parseDuration, parseSize } from "../../../config/Quantity.ts"
import { off, on } from "../KeyTable.ts"

export const none = /^(?:infinity|disabled?|none|undefined|false|off|0[a-z]*|)$/i

export const flag = (value: string) => on.test(value) ? true : off.test(value) ? false : value
export const number = (value: string) => /^\d+(?:\.\d+)?$/.test(value) ? Number(value) : value

/** In these brokers, KB means 1,024 bytes. */
export const size = (value: string) => number(value.replace(/^(\d+)([KMG])B?$/i, "$1$2iB"))

/** A number without a unit means seconds. */
export const duration = (value: string) => value === "infinity" ? Infinity : /^\d+$/.test(value) ? `${value}s` : value

/** The words for "no limit" become `unlimited`. */
export const limit = (read: (value: string) => unknown, unlimited: unknown = Infinity) => (value: string) =>
  none.test(value) ? unlimited : read(value)

/** Converts "1000", "1000/s" and "100KB,10s" to an amount per second. */
export const rate = limit((value) => {
  const [amount = "", time = "s"] = value.split(/\s*[,/]\s*/)
  const perSecond = 1000 * Number(parseSize(String(size(amount)))) / Number(parseDuration(time.replace(/^(?=\D)/, "1")))
  return Number.isFinite(perSecond) ? Math.max(1, Math.floor(perSecond)) : value
}, 0)

export const items = (value: string): ReadonlyArray<string> =>
  value.split(",").map((one) => one.trim()).filter((one) => one !== "")

/** Replaces the words that differ in emqttd. */
export const renamed = (names: Readonly<Record<string, string>>) => (value: string) =>
  Object.hasOwn(names, value) ? names[value] : value
