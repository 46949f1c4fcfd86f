// Writes a value as the text that a type of PostgreSQL reads back unchanged, or throws Unfit. Types that are not named
// here either keep a value or refuse it themselves. Pure.
import { isList, isMap, jsonOf, type Value } from "../../sql/Value.ts"
import {
  asBytes,
  asDouble,
  asFloat,
  asNumber,
  asText,
  asTime,
  charactersIn,
  checkFraction,
  withBytes,
  withCharacters,
  withoutSpaceAtEnd,
  withScale
} from "../exactValues.ts"
import { Unfit } from "../writeFitting.ts"

/** A domain counts as its base type. */
export interface PostgresType {
  /** `typname` of the type, or of the elements of an array. */
  readonly name: string
  /** `atttypmod`: the length, scale or precision. -1 = none. */
  readonly modifier: number
  readonly isArray: boolean
}

type Write = (value: Value) => string

export const plainText: Write = (value) => {
  const text = asText(value)
  if (text.includes("\0")) throw new Unfit("PostgreSQL cannot store NUL in a text")
  return text
}

/** In any other form, the server would read backslashes as escapes. */
export const hexBytes: Write = (value) => `\\x${asBytes(value).toString("hex")}`

const orSpecial = (write: Write): Write => (value) =>
  typeof value === "string" && /^(?:nan|[+-]?inf(?:inity)?)$/i.test(value) ? value : write(value)

/** Lengths and scales are stored with an offset of 4. */
const header = 4
const microseconds = 6
const longestName = 63

const elementWriter = ({ modifier, name }: PostgresType): Write => {
  const size = modifier < 0 ? Infinity : modifier - header
  const precision = modifier < 0 ? microseconds : Math.min(microseconds, modifier & 0xffff)
  const time = (hasDate: boolean, hasClock: boolean, hasZone: boolean): Write => (value) =>
    asTime(plainText(value), { hasDate, hasClock, hasZone, precision })
  switch (name) {
    case "bytea":
      return hexBytes
    case "varchar":
      return (value) => withCharacters(plainText(value), size)
    case "bpchar":
      return (value) => {
        const text = withCharacters(plainText(value), size)
        return charactersIn(text) === size ? text : withoutSpaceAtEnd(text)
      }
    case "name":
      return (value) => withBytes(plainText(value), longestName)
    case "char":
      return (value) => withBytes(plainText(value), 1)
    case "numeric":
      // The scale has 11 bits and a sign. A text keeps its zeros, as in "1.50".
      return orSpecial((value) => {
        if (modifier < 0) asNumber(value)
        else withScale(value, ((size & 0x7ff) ^ 0x400) - 0x400)
        return plainText(value)
      })
    case "money":
      return (value) => withScale(value, 2)
    case "float4":
      return orSpecial((value) => asFloat(value, 9))
    case "float8":
      return orSpecial(asDouble)
    case "date":
      return time(true, false, false)
    case "time":
    case "timetz":
      return time(false, true, name === "timetz")
    case "timestamp":
    case "timestamptz":
      return time(true, true, name === "timestamptz")
    case "interval":
      return (value) => {
        const text = plainText(value)
        for (const [, fraction = ""] of text.matchAll(/\.(\d+)/g)) checkFraction(fraction, precision)
        return text
      }
    default:
      return plainText
  }
}

/** An element of an array as text: in quotes, or up to the next comma or brace. */
const arrayElement = /"((?:[^"\\]|\\[^])*)"|[^\s,{}"](?:[^,{}"]*[^\s,{}"])?/g

const arrayWriter = (type: PostgresType): Write => {
  const write = elementWriter(type)
  const isJson = type.name === "json" || type.name === "jsonb"
  const element = (value: Value): string => {
    if (value === null) return "NULL"
    if (isList(value) && !isJson) return literal(value)
    return `"${(isJson ? jsonOf(value) : write(value)).replace(/["\\]/g, "\\$&")}"`
  }
  const literal = (list: ReadonlyArray<Value>): string => `{${list.map(element).join(",")}}`
  return (value) => {
    if (isList(value)) {
      if (!isJson && value.some((one) => isList(one) && one.flat(Infinity as 1).length === 0)) {
        throw new Unfit("an array cannot contain an empty list")
      }
      return literal(value)
    }
    if (isMap(value)) throw new Unfit("the value is not a list")
    // A text is an array in the syntax of PostgreSQL.
    const text = plainText(value)
    for (const [whole, quoted] of text.slice(text.indexOf("{")).matchAll(arrayElement)) {
      if (!/^null$/i.test(whole)) write((quoted ?? whole).replace(/\\([^])/g, "$1"))
    }
    return text
  }
}

export const postgresWriter = (type: PostgresType): Write => type.isArray ? arrayWriter(type) : elementWriter(type)
