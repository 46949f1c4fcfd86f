// `sprintf` of message rules. Its format is that of Erlang's io:format, in which a control is
// `~Width.Precision.PadLetter`. The work is done on strings of bytes, as in EMQX.
import { type Budget, partSteps } from "../Budget.ts"
import { doubleOf, isNumeric } from "../numbers.ts"
import { isList, isMap } from "../Value.ts"
import { byteString, chargeWhole, fromByteString } from "./binary.ts"
import { isInteger, stringOf } from "./conversions.ts"
import { define, type Functions, type Literals, type MaybeValue, ofAny } from "./define.ts"
import { decimalText, exponentText, shortestText } from "./floatText.ts"
import { binary, double, integer, list, text } from "./parameters.ts"

interface Control {
  readonly letter: string
  readonly width: number | undefined
  readonly precision: number | undefined
  readonly pad: string
  readonly isLeft: boolean
  /** The modifier `t`: the control counts characters instead of bytes. */
  readonly isUnicode: boolean
}

const controls = /~(-?)(\d+|\*)?(?:\.(\d+|\*)?(?:\.([^]))?)?([tlk]*)([^]?)/g

/** The number of values that each letter takes. */
const valueCounts: ReadonlyMap<string, number> = new Map(
  ["~n", "spwfegbB#+ci", "xX"].flatMap((letters, count) => [...letters].map((letter) => [letter, count] as const))
)

/** More digits than this are only zeros. */
const maxPrecision = 1000
const controlSteps = 600

const adjusted = (string: string, length: number, { isLeft, pad, width = length }: Control): string =>
  isLeft ? string + pad.repeat(width - length) : pad.repeat(width - length) + string

/** Stars replace a value that is too long for its field. */
const fitted = (string: string, control: Control, most = control.width ?? Infinity): string =>
  string.length > most ? adjusted("*".repeat(most), most, control) : adjusted(string, string.length, control)

/** Cuts or fills the text to the precision, and then fills it to the width. */
const textField = (string: string, control: Control, budget: Budget): string | undefined => {
  const { isUnicode, pad, precision, width } = control
  const most = precision ?? width
  if (most === undefined) return string
  if (most > (width ?? most)) return undefined
  const head = string.slice(0, most * 4)
  budget.spend(head.length * partSteps * 4)
  const units = (head.match(isUnicode ? /[^][\x80-\xbf]*/g : /[^]/g) ?? []).slice(0, most)
  if (most === width) return adjusted(units.join(""), units.length, control)
  return adjusted(units.join("") + pad.repeat(most - units.length), most, control)
}

const escapes: ReadonlyMap<string, string> = new Map(
  [...'\n\r\t\v\b\f\x1b"\\'].map((character, index) => [character, `\\${'nrtvbfe"\\'[index]}`])
)

/** Writes a value as a term of Erlang. `~p` shows a text as `<<"ab">>`, and `~w` as `<<97,98>>`. */
const termOf = (value: MaybeValue, isPretty: boolean, budget: Budget): string => {
  budget.spend(partSteps * 24)
  if (isList(value)) return `[${value.map((element) => termOf(element, isPretty, budget)).join(",")}]`
  if (isMap(value)) {
    const entries = Object.keys(value).sort().map((key) =>
      `${termOf(key, isPretty, budget)} => ${termOf(value[key], isPretty, budget)}`
    )
    return `#{${entries.join(",")}}`
  }
  if (isNumeric(value) && !isInteger(value)) {
    budget.spend(controlSteps)
    return shortestText(doubleOf(value))
  }
  if (typeof value !== "string" && !(value instanceof Uint8Array)) return String(value)
  const string = byteString(value)
  budget.spend(string.length * partSteps * 2)
  if (isPretty && /^[\b-\r\x1b -~\xa0-\xff]+$/.test(string)) {
    return `<<"${string.replace(/[\b-\r\x1b"\\]/g, (character) => escapes.get(character) ?? character)}">>`
  }
  return `<<${Buffer.from(string, "latin1").join(",")}>>`
}

const floatField = (value: number, letter: string, precision = 6): string | undefined => {
  if (precision < (letter === "e" ? 2 : 1) || precision > maxPrecision) return undefined
  if (letter !== "g") return letter === "e" ? exponentText(value, precision) : decimalText(value, precision)
  const exponent = [0.1, 1, 10, 100, 1000, 10_000].findIndex((limit) => Math.abs(value) < limit) - 2
  return exponent >= -1 && precision - 1 > exponent
    ? decimalText(value, precision - 1 - exponent)
    : exponentText(value, Math.max(2, precision))
}

const integerField = (value: bigint, { letter, precision: base = 10 }: Control, prefix: string): string | undefined => {
  if (base < 2 || base > 36) return undefined
  const digits = (value < 0n ? -value : value).toString(base)
  const before = letter === "#" || letter === "+" ? `${base}#` : prefix
  return `${value < 0n ? "-" : ""}${before}${"BX#".includes(letter) ? digits.toUpperCase() : digits}`
}

const repeatedField = (character: string, control: Control): string | undefined => {
  const count = control.precision ?? control.width ?? 1
  return count > (control.width ?? count) ? undefined : adjusted(character.repeat(count), count, control)
}

const numberField = (control: Control, [value, prefix = ""]: ReadonlyArray<MaybeValue>): string | undefined => {
  if ("feg".includes(control.letter)) {
    const number = double.read(value)
    return number !== undefined && Number.isFinite(number)
      ? floatField(number, control.letter, control.precision)
      : undefined
  }
  const [whole, before] = [integer.read(value), text.read(prefix)]
  return whole === undefined || before === undefined ? undefined : integerField(whole, control, byteString(before))
}

/** Undefined: the value does not fit the control. */
const fieldOf = (control: Control, values: ReadonlyArray<MaybeValue>, budget: Budget): string | undefined => {
  const { isUnicode, letter, precision, width = precision } = control
  const [value] = values
  budget.spend(controlSteps + (width ?? 0) * 2 + (precision ?? 0) * 8)
  for (const one of values) chargeWhole(one ?? null, budget)
  switch (letter) {
    case "~":
      return repeatedField("~", control)
    case "n":
      return "\n".repeat(control.width ?? 1)
    case "i":
      return ""
    case "s":
      return textField(byteString(stringOf(value, budget)), control, budget)
    case "p":
      return termOf(value, true, budget)
    case "w":
      return fitted(
        termOf(value, false, budget),
        { ...control, width },
        Math.min(width ?? Infinity, precision ?? Infinity)
      )
    case "c": {
      const code = integer.read(value)
      if (code === undefined || (isUnicode && (code < 0n || code > 0x10ffffn))) return undefined
      const character = String.fromCodePoint(Number(isUnicode ? code : code & 255n))
      return repeatedField(isUnicode ? byteString(character) : character, control)
    }
    default: {
      const number = numberField(control, values)
      budget.spend((number?.length ?? 0) * partSteps)
      return number === undefined ? undefined : fitted(number, control)
    }
  }
}

const formatted = (format: string, values: ReadonlyArray<MaybeValue>, budget: Budget): MaybeValue => {
  let [result, copied, used] = ["", 0, 0]
  // A star takes the number from the values.
  const numberOf = (given: string | undefined): number | undefined =>
    given === undefined ? undefined : Number(given === "*" ? integer.read(values[used++]) : given)
  for (const found of format.matchAll(controls)) {
    const [all, minus, widthText, precisionText, padText = " ", modifiers = "", letter = ""] = found
    const [width, precision] = [numberOf(widthText), numberOf(precisionText)]
    const pad = padText === "*" ? String.fromCharCode((numberOf(padText) ?? 0) & 255) : padText
    const count = valueCounts.get(letter)
    if (count === undefined || Number.isNaN(width) || !((precision ?? 0) >= 0)) return undefined
    const isLeft = minus === "-" || (width ?? 0) < 0
    const isUnicode = modifiers.includes("t")
    const control = { letter, width: width && Math.abs(width), precision, pad, isLeft, isUnicode }
    const field = fieldOf(control, values.slice(used, used += count), budget)
    if (field === undefined) return undefined
    result += format.slice(copied, found.index) + field
    copied = found.index + all.length
  }
  return used === values.length ? fromByteString(result + format.slice(copied)) : undefined
}

/** `given` is the number of values, if the rule shows it. */
const formatWarning = (format: MaybeValue, given: number | undefined): string | undefined => {
  if (typeof format !== "string") return undefined
  let wanted = 0
  for (const [all, , width, precision, pad, , letter = ""] of format.matchAll(controls)) {
    const count = valueCounts.get(letter)
    if (count === undefined) return `the format has ${all}, which is none of ~s ~p ~w ~f ~e ~g ~b ~B ~x ~X ~c ~n ~~`
    const digits = Number(precision)
    const isBase = "bBxX#+".includes(letter)
    const least = isBase || letter === "e" ? 2 : "fg".includes(letter) ? 1 : 0
    if (digits < least || (isBase && digits > 36)) return `the format has ${all}, whose precision is out of range`
    wanted += count + [width, precision, pad].filter((part) => part === "*").length
  }
  if (given === undefined || given === wanted) return undefined
  return `the format takes ${wanted} values, not ${given}. Its controls begin with ~, as in ~s and ~.2f`
}

export const sprintfFunctions: Functions = {
  sprintf: {
    ...ofAny(1, 64, ([given, ...values], { budget }) => {
      const format = binary.read(given)
      return format === undefined ? undefined : formatted(byteString(format), values, budget)
    }),
    warning: (literals: Literals) => formatWarning(literals[0], literals.length - 1)
  },
  sprintf_s: define([binary, list], ([format, values], { budget }) => formatted(byteString(format), values, budget), {
    warning: ([format, values]) => formatWarning(format, isList(values) ? values.length : undefined)
  })
}
