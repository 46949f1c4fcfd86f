// Writes a value as the parameter that a column of MySQL or MariaDB gives back unchanged, or throws Unfit. Even in
// strict mode these servers round numbers and cut times without an error. Pure.
import { exactNumber, safeDigits } from "../../../../base/platform/json/Json.ts"
import { bigintOf } from "../../sql/numbers.ts"
import type { Value } from "../../sql/Value.ts"
import {
  asBytes,
  asDouble,
  asFloat,
  asNumber,
  asText,
  asTime,
  withBytes,
  withCharacters,
  withoutSpaceAtEnd,
  withScale
} from "../exactValues.ts"
import { Unfit } from "../writeFitting.ts"

export type Parameter = string | Buffer | TimestampParameter | JsonParameter

type Write = (value: Value) => Parameter

/** A BOOLEAN is a number, and refuses the text "true". */
const numeric = (write: Write): Write => (value) => write(typeof value === "boolean" ? Number(value) : value)

/** For a placeholder within an expression. */
export const anyColumn: Write = numeric((value) => value instanceof Uint8Array ? asBytes(value) : asText(value))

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

/** Near zero a float has fewer digits: the server shows 1e-40 as 9.99995e-41. */
const asPlainFloat = (value: Value): string => {
  const text = asFloat(value, floatDigits)
  if (Math.fround(Number(text)).toPrecision(floatDigits) === Number(text).toPrecision(floatDigits)) return text
  throw new Unfit("the number is too small for a float of 32 bits")
}

/** The server shows a FLOAT(7,2) with two digits after the point, however many stand before it. */
const asFixedFloat = (value: Value, scale: number): string => {
  const text = withScale(asDouble(value), scale)
  if (Number(Math.fround(Number(text)).toFixed(scale)) === Number(text)) return text
  throw new Unfit("the number has more digits than a float of 32 bits holds")
}

/** SHOW COLUMNS gives "decimal(5,2) unsigned", and in some modes of MariaDB "mariadb_schema.date". */
const partsOfType = /^(?:\w+\.)?(\w+)(?:\((.*)\))?/s

export const isTimestamp = (type: string): boolean => partsOfType.exec(type)?.[1] === "timestamp"

/** For a placeholder that the statement converts to a time itself. `type` is that of the column that gets the result. */
export const convertedTime = (type: string): Write => (value) => {
  const utc = typeof value === "string" ? inUtc(value) : undefined
  if (!isTimestamp(type)) return utc ?? anyColumn(value)
  return utc === undefined ? { kind: "local", value: asText(value) } : { kind: "instant", value: utc }
}

export const mysqlWriter = (type: string): Write => {
  const [, name = "", inner = ""] = partsOfType.exec(type) ?? []
  const [size = 0, scale] = inner === "" ? [] : inner.split(",").map(Number)
  const scaled = (text: string): string => scale === undefined ? text : withScale(text, scale)
  const time = (value: Value): string =>
    asTime(asText(value), {
      hasDate: name !== "time",
      hasClock: name !== "date",
      hasZone: name === "timestamp",
      precision: size
    })
  if (/^(?:tiny|small|medium|big)?int$/.test(name)) return numeric((value) => withScale(value, 0))
  if (/^(?:(?:tiny|medium|long)?blob|varbinary)$/.test(name)) return asBytes
  switch (name) {
    case "decimal":
      return numeric((value) => withScale(value, scale ?? 0))
    case "float":
      return numeric((value) => scale === undefined ? asPlainFloat(value) : asFixedFloat(value, scale))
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
    case "time":
      return (value) => asClock(time(value))
    case "date":
    case "datetime":
    case "timestamp":
      return (value) => {
        const text = time(value)
        const utc = inUtc(text)
        const written = utc ?? withoutZone(text)
        return name === "timestamp" ? { kind: utc === undefined ? "local" : "instant", value: written } : written
      }
    case "json":
      return asJson
    case "vector":
      return (value) => {
        if (value instanceof Uint8Array) return asBytes(value)
        throw new Unfit("the statement has to convert a list, as with STRING_TO_VECTOR")
      }
    default: {
      const most = textBytes.get(name) ?? Infinity
      return name.endsWith("text") ? (value) => withBytes(asText(value), most) : anyColumn
    }
  }
}

// --- times -----------------------------------------------------------------------------------------------------------
// No column gets a text with a time zone. Both servers refuse "Z", MariaDB refuses an offset, and MySQL converts it to
// the zone of the session, even for a DATETIME.

interface TimestampParameter {
  /** An "instant" had a zone, so its text depends on that of the session. A "local" time counts in that of the server. */
  readonly kind: "instant" | "local"
  /** An instant is in UTC, without the zone. */
  readonly value: string
}

const withZone =
  /^(\d{4})-?(\d\d)-?(\d\d)[T ](\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)? ?(?:z|utc|gmt|([+-])([01]\d|2[0-3])(?::?([0-5]\d))?)$/i

/** `time` is as "2025-03-01T08:00:00.123456". */
export const addMinutes = (time: string, minutes: number): string =>
  new Date(Date.parse(`${time.slice(0, 19)}Z`) + minutes * 60_000).toISOString().slice(0, -5) + time.slice(19)

/** Converts a time of ISO 8601 with a zone. Returns undefined for any other text. */
export const inUtc = (text: string): string | undefined => {
  const [, year, month, day, hour, minute, second = "00", fraction = "0", sign, hours = 0, minutes = 0] =
    withZone.exec(text) ?? []
  if (year === undefined) return undefined
  const time = `${year}-${month}-${day}T${hour}:${minute}:${second}`
  // JavaScript reads 30 February as a day in March.
  if (Number.isNaN(Date.parse(`${time}Z`)) || addMinutes(time, 0) !== time) throw new Unfit("the time does not exist")
  const offset = (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes))
  return addMinutes(`${time}.${fraction.slice(0, 9)}`, -offset)
}

/** For a text that has passed `asTime`, and that `inUtc` does not know. */
const withoutZone = (text: string): string => {
  if (/^\d{4}[\d/.T ,_-]*(?::[\d:.]+)?$/i.test(text)) return text
  throw new Unfit("the time is not written like 2025-03-01 08:00:00 or 2025-03-01T08:00:00Z")
}

/** For a text that has passed `asTime`, so its zone can only be UTC. */
const asClock = (text: string): string => {
  const [, clock] = /^(-?\d[\d:.]+) ?(?:z|utc|gmt|[+-][0:]+)?$/i.exec(text) ?? []
  if (clock === undefined) throw new Unfit("the time is not written like 08:00:00")
  return clock
}

// --- JSON ------------------------------------------------------------------------------------------------------------
// Checks a value for the type json of MySQL, which stores each number as an integer or a float of 64 bits, and rounds
// without a warning. MariaDB stores JSON as a text.

interface JsonParameter {
  readonly kind: "json"
  readonly value: string
  /** A float holds these numbers, but MySQL 8 reads some of them with an error in the last digit. */
  readonly longFloats: ReadonlyArray<string>
}

const token = /\\.|"|-?\d+(?:\.\d+)?(?:e[+-]?\d+)?/gi

/** The server checks the syntax. */
const asJson = (given: Value): JsonParameter => {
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
