// The functions of the SQL of message rules. They have the same names and arguments as in EMQX, so its rules work here.
// Invariant: no function throws. A function returns null if it has no result, for example because an argument has the
// wrong type.
import { createHash, randomUUID } from "node:crypto"
import { NamePattern } from "../../access/rules/NamePattern.ts"
import { matches } from "../../mqtt/Topic.ts"
import { formatDate, offsetMinutes, rfc3339, unitMillis } from "./dates.ts"
import type { Scope } from "./Scope.ts"
import {
  areEqual,
  isList,
  isMap,
  jsonOf,
  newMap,
  numberOf,
  parseJson,
  setPart,
  textOf,
  textOfBytes,
  type Value
} from "./Value.ts"

/** The results of all functions together must not grow without end. */
const longestText = 16 * 1024 * 1024

export interface RuleFunction {
  readonly fewest: number
  readonly most: number
  readonly call: (values: ReadonlyArray<Value>, scope: Scope) => Value
}

const ofValues = (fewest: number, most: number, call: RuleFunction["call"]): RuleFunction => ({ fewest, most, call })

/** All arguments are texts or numbers, which are read as texts. Otherwise the result is null. */
const ofTexts = (fewest: number, most: number, call: (...texts: Array<string>) => Value): RuleFunction =>
  ofValues(fewest, most, (values) => values.includes(null) ? null : call(...values.map(textOf)))

/** All arguments must be numbers or numeric texts, and the result must be finite. Otherwise the result is null. */
const ofNumbers = (fewest: number, most: number, call: (...numbers: Array<number>) => number): RuleFunction =>
  ofValues(fewest, most, (values) => {
    const numbers = values.map(numberOf)
    if (numbers.includes(undefined)) return null
    const result = call(...numbers as Array<number>)
    return Number.isFinite(result) ? result : null
  })

/** Moves the decimal point in the text of a number, because 1.005 * 100 is less than 100.5. */
const shifted = (value: number, digits: number): number => {
  const [mantissa, exponent = "0"] = String(value).split("e")
  return Number(`${mantissa}e${Number(exponent) + digits}`)
}

const is = (test: (value: Value) => boolean): RuleFunction => ofValues(1, 1, ([value = null]) => test(value))

const bytesOf = (value: Value): Buffer => value instanceof Uint8Array ? Buffer.from(value) : Buffer.from(textOf(value))

/** Bytes that are UTF-8 become text. */
const textOrBytes = (bytes: Buffer): Value => textOfBytes(bytes) ?? bytes

const hash = (algorithm: string): RuleFunction =>
  ofValues(1, 1, ([value = null]) => value === null ? null : createHash(algorithm).update(bytesOf(value)).digest("hex"))

const patterns = new Map<string, NamePattern | null>()

/**
 * These regular expressions run in linear time, so a client's text cannot block the broker. They may begin with ^ and
 * end with $; without these they match a part of the text.
 */
export const patternOf = (source: string): NamePattern | string => {
  const start = source.startsWith("^") ? source.slice(1) : `[\\s\\S]*(?:${source}`
  const open = source.startsWith("^") ? `(?:${start}` : start
  const isAnchored = /(?:^|[^\\])(?:\\\\)*\$$/.test(open)
  return NamePattern.parse(isAnchored ? `${open.slice(0, -1)})` : `${open})[\\s\\S]*`)
}

const matchesPattern = (text: string, source: string): boolean | undefined => {
  let pattern = patterns.get(source)
  if (pattern === undefined) {
    const parsed = patternOf(source)
    pattern = typeof parsed === "string" ? null : parsed
    if (patterns.size >= 1_000) patterns.clear()
    patterns.set(source, pattern)
  }
  return pattern?.matches(text)
}

const padded = (text: string, length: number, side: string, filler: string): string => {
  const wanted = Math.min(length, longestText)
  if (side === "leading") return text.padStart(wanted, filler)
  if (side !== "both") return text.padEnd(wanted, filler)
  return text.padStart(text.length + Math.floor((wanted - text.length) / 2), filler).padEnd(wanted, filler)
}

/** `split` leaves out empty parts unless the last argument says "notrim". */
const split = (text: string, separator: string, how = "trim"): Value => {
  if (separator === "") return [text]
  const parts = text.split(separator)
  return how.includes("notrim") ? parts : parts.filter((part) => part !== "")
}

/** `nth(n, list)` and `nth(list, n)` both occur. */
const nth = (a: Value, b: Value): Value => {
  const [list, number] = isList(a) ? [a, numberOf(b)] : [b, numberOf(a)]
  if (!isList(list) || number === undefined || number === 0) return null
  return list.at(number > 0 ? number - 1 : number) ?? null
}

const millisIn = (value: Value, unit: Value): number | undefined => {
  const number = numberOf(value)
  const factor = unitMillis.get(textOf(unit))
  return number === undefined || factor === undefined ? undefined : number * factor
}

const nowIn = (unit: Value): Value => {
  const factor = unitMillis.get(textOf(unit))
  return factor === undefined ? null : Math.floor(Date.now() / factor)
}

const digitsOf: ReadonlyMap<string, number> = new Map([
  ["second", 0],
  ["millisecond", 3],
  ["microsecond", 6],
  ["nanosecond", 9]
])

const rfc3339In = (millis: number | undefined, unit: Value): Value =>
  millis === undefined ? null : rfc3339(millis, digitsOf.get(textOf(unit)) ?? 0) || null

const path = (value: Value): ReadonlyArray<string> => textOf(value).split(".")

const partBy = (value: Value, name: Value): Value =>
  path(name).reduce<Value>((at, key) => isMap(at) && Object.hasOwn(at, key) ? at[key] ?? null : null, value)

const withPart = (map: Value, name: Value, value: Value): Value => {
  if (!isMap(map)) return null
  const copy = newMap(map)
  setPart(copy, path(name), value)
  return copy
}

export const functions: ReadonlyMap<string, RuleFunction> = new Map(Object.entries({
  // numbers
  abs: ofNumbers(1, 1, Math.abs),
  ceil: ofNumbers(1, 1, Math.ceil),
  floor: ofNumbers(1, 1, Math.floor),
  round: ofNumbers(1, 2, (value, digits = 0) => shifted(Math.round(shifted(value, digits)), -digits)),
  sqrt: ofNumbers(1, 1, Math.sqrt),
  power: ofNumbers(2, 2, Math.pow),
  exp: ofNumbers(1, 1, Math.exp),
  log: ofNumbers(1, 1, Math.log),
  log10: ofNumbers(1, 1, Math.log10),
  log2: ofNumbers(1, 1, Math.log2),
  mod: ofNumbers(2, 2, (a, b) => a % b),
  // types
  int: ofValues(1, 1, ([value = null]) => typeof value === "boolean" ? Number(value) : truncated(value)),
  float: ofValues(1, 2, ([value = null, digits = null]) => {
    const number = numberOf(value)
    return number === undefined ? null : digits === null ? number : Number(number.toFixed(digitsWithin(digits)))
  }),
  str: ofValues(1, 1, ([value = null]) => textOf(value)),
  bool: ofValues(
    1,
    1,
    ([value = null]) =>
      areEqual(value, true) || value === 1 ? true : areEqual(value, false) || value === 0 ? false : null
  ),
  is_null: is((value) => value === null),
  is_not_null: is((value) => value !== null),
  is_str: is((value) => typeof value === "string"),
  is_bool: is((value) => typeof value === "boolean"),
  is_int: is((value) => Number.isInteger(value)),
  is_float: is((value) => typeof value === "number" && !Number.isInteger(value)),
  is_num: is((value) => typeof value === "number"),
  is_map: is(isMap),
  is_array: is(isList),
  is_empty: is((value) =>
    value === null || value === "" || (isList(value) && value.length === 0) ||
    (isMap(value) && Object.keys(value).length === 0)
  ),
  coalesce: ofValues(1, 64, (values) => values.find((value) => value !== null) ?? null),
  coalesce_ne: ofValues(1, 64, (values) => values.find((value) => value !== null && value !== "") ?? null),
  // texts
  lower: ofTexts(1, 1, (text) => text.toLowerCase()),
  upper: ofTexts(1, 1, (text) => text.toUpperCase()),
  trim: ofTexts(1, 1, (text) => text.trim()),
  ltrim: ofTexts(1, 1, (text) => text.trimStart()),
  rtrim: ofTexts(1, 1, (text) => text.trimEnd()),
  reverse: ofTexts(1, 1, (text) => [...text].reverse().join("")),
  strlen: ofTexts(1, 1, (text) => [...text].length),
  concat: ofValues(1, 64, (values) => values.map(textOf).join("").slice(0, longestText)),
  substr: ofValues(2, 3, ([value = null, start = null, length = null]) => {
    const from = numberOf(start)
    if (value === null || from === undefined) return null
    const count = length === null ? undefined : numberOf(length)
    return [...textOf(value)].slice(from, count === undefined ? undefined : from + count).join("")
  }),
  split: ofTexts(1, 3, (text, separator = " ", how) => split(text, separator, how)),
  tokens: ofTexts(2, 3, (text, separators, how = "") => {
    const cut = how === "nocrlf" ? `${separators}\r\n` : separators
    return [...text].reduce<Array<string>>((parts, character) => {
      if (cut.includes(character)) parts.push("")
      else parts.push((parts.pop() ?? "") + character)
      return parts
    }, [""]).filter((part) => part !== "")
  }),
  replace: ofTexts(3, 4, (text, from, to, how = "all") => {
    if (from === "") return text
    if (how === "all") return text.split(from).join(to).slice(0, longestText)
    const at = how === "trailing" ? text.lastIndexOf(from) : text.indexOf(from)
    return at < 0 ? text : text.slice(0, at) + to + text.slice(at + from.length)
  }),
  find: ofTexts(2, 3, (text, part, how = "leading") => {
    const at = how === "trailing" ? text.lastIndexOf(part) : text.indexOf(part)
    return at < 0 ? "" : text.slice(at)
  }),
  pad: ofTexts(
    2,
    4,
    (text, length, side = "trailing", filler = " ") => padded(text, numberOf(length) ?? 0, side, filler)
  ),
  regex_match: ofTexts(2, 2, (text, pattern) => matchesPattern(text, pattern) ?? null),
  ascii: ofTexts(1, 1, (text) => text.codePointAt(0) ?? null),
  // lists and maps
  nth: ofValues(2, 2, ([a = null, b = null]) => nth(a, b)),
  length: ofValues(1, 1, ([value = null]) => isList(value) ? value.length : null),
  first: ofValues(1, 1, ([value = null]) => nth(value, 1)),
  last: ofValues(1, 1, ([value = null]) => nth(value, -1)),
  contains: ofValues(
    2,
    2,
    ([item = null, list = null]) => isList(list) ? list.some((one) => areEqual(one, item)) : null
  ),
  sublist: ofValues(2, 3, (values) => {
    const list = values.at(-1) ?? null
    const [a, b] = values.slice(0, -1).map(numberOf)
    if (!isList(list) || a === undefined) return null
    return b === undefined ? list.slice(0, a) : list.slice(a - 1, a - 1 + b)
  }),
  map_get: ofValues(2, 3, ([name = null, map = null, otherwise = null]) => partBy(map, name) ?? otherwise),
  map_put: ofValues(3, 3, ([name = null, value = null, map = null]) => withPart(map, name, value)),
  map_keys: ofValues(1, 1, ([map = null]) => isMap(map) ? Object.keys(map) : null),
  map_values: ofValues(1, 1, ([map = null]) => isMap(map) ? Object.values(map) : null),
  join_to_string: ofValues(1, 2, (values) => {
    const list = values.at(-1) ?? null
    return isList(list) ? list.map(textOf).join(values.length === 2 ? textOf(values[0] ?? null) : ", ") : null
  }),
  // encodings
  json_decode: ofValues(1, 1, ([value = null]) => value === null ? null : parseJson(textOf(value)) ?? null),
  json_encode: ofValues(1, 1, ([value = null]) => jsonOf(value)),
  base64_encode: ofValues(1, 1, ([value = null]) => value === null ? null : bytesOf(value).toString("base64")),
  base64_decode: ofTexts(1, 1, (text) => textOrBytes(Buffer.from(text, "base64"))),
  bin2hexstr: ofValues(1, 1, ([value = null]) => value === null ? null : bytesOf(value).toString("hex").toUpperCase()),
  hexstr2bin: ofTexts(1, 1, (text) => /^(?:[\da-f]{2})*$/i.test(text) ? textOrBytes(Buffer.from(text, "hex")) : null),
  md5: hash("md5"),
  sha: hash("sha1"),
  sha256: hash("sha256"),
  // times
  now_timestamp: ofValues(0, 1, ([unit = "second"]) => nowIn(unit)),
  now_rfc3339: ofValues(0, 1, ([unit = "second"]) => rfc3339In(Date.now(), unit)),
  timezone_to_offset_seconds: ofTexts(1, 1, (offset) => {
    const minutes = offsetMinutes(offset, new Date())
    return minutes === undefined ? null : minutes * 60
  }),
  unix_ts_to_rfc3339: ofValues(1, 2, ([value = null, unit = "second"]) => rfc3339In(millisIn(value, unit), unit)),
  rfc3339_to_unix_ts: ofValues(1, 2, ([value = null, unit = "second"]) => {
    const millis = Date.parse(textOf(value))
    const factor = unitMillis.get(textOf(unit))
    return Number.isNaN(millis) || factor === undefined ? null : Math.floor(millis / factor)
  }),
  format_date: ofValues(3, 4, ([unit = null, offset = null, format = null, value]) => {
    const millis = value === undefined ? Date.now() : millisIn(value, unit)
    if (millis === undefined) return null
    const minutes = typeof offset === "number" ? offset / 60 : offsetMinutes(textOf(offset), new Date(millis))
    return minutes === undefined ? null : formatDate(millis, minutes, textOf(format)) || null
  }),
  // the message
  uuid_v4: ofValues(0, 0, () => randomUUID()),
  uuid_v4_no_hyphen: ofValues(0, 0, () => randomUUID().replaceAll("-", "")),
  topic: ofValues(0, 1, ([level], scope) => {
    const topic = textOf(scope.get("topic"))
    return level === undefined ? topic : nth(topic.split("/"), level)
  }),
  levels: ofValues(0, 1, ([topic], scope) => textOf(topic ?? scope.get("topic")).split("/")),
  topic_match: ofTexts(2, 2, (topic, filter) => matches(filter, topic)),
  clientid: ofValues(0, 0, (_, scope) => scope.get("clientid")),
  username: ofValues(0, 0, (_, scope) => scope.get("username")),
  payload: ofValues(0, 1, ([name], scope) => {
    const payload = scope.get("payload")
    return name === undefined ? payload : partBy(typeof payload === "string" ? scope.json.read(payload) : payload, name)
  }),
  qos: ofValues(0, 0, (_, scope) => scope.get("qos"))
}))

function truncated(value: Value): Value {
  const number = numberOf(value)
  return number === undefined ? null : Math.trunc(number)
}

function digitsWithin(value: Value): number {
  return Math.max(0, Math.min(100, Math.trunc(numberOf(value) ?? 0)))
}
