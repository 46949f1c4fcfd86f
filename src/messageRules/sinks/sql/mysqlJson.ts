// Checks a value for the type json of MySQL, which stores each number as an integer or a float of 64 bits, and rounds
// without a warning. MariaDB stores JSON as a text. Pure.
import { exactNumber, safeDigits } from "../../../platform/json/Json.ts"
import type { Value } from "../../sql/Value.ts"
import { asDouble } from "../exactNumbers.ts"
import { Unfit } from "../writeFitting.ts"
import { asText } from "./exactTexts.ts"

export interface JsonParameter {
  readonly kind: "json"
  readonly value: string
  /** A float holds these numbers, but MySQL 8 reads some of them with an error in the last digit. */
  readonly longFloats: ReadonlyArray<string>
}

const token = /\\.|"|-?\d+(?:\.\d+)?(?:e[+-]?\d+)?/gi

/** The server checks the syntax. */
export const asJson = (given: Value): JsonParameter => {
  const value = asText(given)
  // The server would ignore all that follows.
  if (value.includes("\0")) throw new Unfit("the value is not JSON")
  const longFloats: Array<string> = []
  let isInText = false
  for (const [found] of value.matchAll(token)) {
    if (found === `"`) isInText = !isInText
    if (isInText || found.startsWith("\\") || (found.length <= safeDigits && !/e/i.test(found))) continue
    if (/^-?\d{1,20}$/.test(found) && BigInt(found) >= -(2n ** 63n) && BigInt(found) < 2n ** 64n) continue
    asDouble(exactNumber(found))
    longFloats.push(found)
  }
  return { kind: "json", value, longFloats }
}
