// Writes a value as the parameter that a column of MySQL or MariaDB gives back unchanged, or throws Unfit. Even in
// strict mode these servers round numbers and cut times without an error. Pure.
import { bigintOf } from "../../sql/numbers.ts"
import type { Value } from "../../sql/Value.ts"
import { asDouble, asFloat, asNumber, withScale } from "../exactNumbers.ts"
import { Unfit } from "../writeFitting.ts"
import { asBytes, asText, withBytes, withCharacters, withoutSpaceAtEnd } from "./exactTexts.ts"
import { asTime } from "./exactTimes.ts"

type Write = (value: Value) => string | Buffer

/** A BOOLEAN is a number, and refuses the text "true". */
const numeric = (write: Write): Write => (value) => write(typeof value === "boolean" ? Number(value) : value)

/** For a placeholder within an expression. */
export const anyPlace: Write = numeric((value) => value instanceof Uint8Array ? asBytes(value) : asText(value))

const integerIn = (value: Value, least: bigint, most: bigint): bigint => {
  const integer = bigintOf(asNumber(value))
  if (integer !== undefined && integer >= least && integer <= most) return integer
  throw new Unfit(`the value is not an integer from ${least} to ${most}`)
}

/** The server would also take the position of a member, or another spelling. */
const memberWriter = (list: string, isSet: boolean): Write => {
  const escapes: Readonly<Record<string, string>> = { "''": "'", "\\\\": "\\", "\\n": "\n", "\\r": "\r", "\\0": "\0" }
  const members = new Set(
    [...list.matchAll(/'((?:[^']|'')*)'/g)].map(([, member = ""]) =>
      member.replace(/''|\\[\\nr0]/g, (found) => escapes[found] ?? found)
    )
  )
  return (value) => {
    const text = asText(value)
    const given = !isSet ? [text] : text === "" ? [] : text.split(",")
    if (given.every((one) => members.has(one)) && new Set(given).size === given.length) return text
    throw new Unfit("the value is not a member of the type")
  }
}

const textBytes: ReadonlyMap<string, number> = new Map([["tinytext", 0xff], ["text", 0xffff], ["mediumtext", 0xffffff]])

/** The server shows six digits of a FLOAT. */
const floatDigits = 6

/** The server shows a FLOAT(7,2) with two digits after the point, however many stand before it. */
const asFixedFloat = (value: Value, scale: number): string => {
  const text = withScale(asDouble(value), scale)
  if (Number(Math.fround(Number(text)).toFixed(scale)) === Number(text)) return text
  throw new Unfit("the number has more digits than a float of 32 bits holds")
}

/** `type` is as SHOW COLUMNS gives it: "decimal(5,2) unsigned". */
export const mysqlWriter = (type: string): Write => {
  const [, name = "", inner = ""] = /^(\w+)(?:\((.*)\))?/s.exec(type) ?? []
  const [size = 0, scale] = inner === "" ? [] : inner.split(",").map(Number)
  const scaled = (text: string): string => scale === undefined ? text : withScale(text, scale)
  const time = (hasDate: boolean, hasClock: boolean, hasZone: boolean): Write => (value) =>
    asTime(asText(value), { hasDate, hasClock, hasZone, precision: size })
  if (/^(?:tiny|small|medium|big)?int$/.test(name)) return numeric((value) => withScale(value, 0))
  if (/^(?:(?:tiny|medium|long)?blob|varbinary)$/.test(name)) return asBytes
  switch (name) {
    case "decimal":
      return numeric((value) => withScale(value, scale ?? 0))
    case "float":
      return numeric((value) => scale === undefined ? asFloat(value, floatDigits) : asFixedFloat(value, scale))
    case "double":
      return numeric((value) => scaled(asDouble(value)))
    case "year":
      return (value) => String(integerIn(value, 1901n, 2155n))
    case "bit":
      // The server would store the characters of a text as bits.
      return numeric((value) =>
        Buffer.from(integerIn(value, 0n, 2n ** BigInt(size) - 1n).toString(16).padStart(16, "0"), "hex")
      )
    case "char":
      return (value) => withoutSpaceAtEnd(withCharacters(asText(value), size))
    case "varchar":
      return (value) => withCharacters(asText(value), size)
    case "binary":
      return (value) => {
        const bytes = asBytes(value)
        if (bytes.length === size) return bytes
        throw new Unfit(`the value does not have ${size} bytes`)
      }
    case "enum":
    case "set":
      return memberWriter(inner, name === "set")
    case "date":
      return time(true, false, false)
    case "time":
      return time(false, true, false)
    case "datetime":
    case "timestamp":
      return time(true, true, name === "timestamp")
    default: {
      const most = textBytes.get(name) ?? Infinity
      return name === "json" || name.endsWith("text") ? (value) => withBytes(asText(value), most) : anyPlace
    }
  }
}
