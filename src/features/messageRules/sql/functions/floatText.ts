// Writes doubles with the digits that Erlang gives them, and therefore EMQX. Pure.

const withPoint = (digits: string, decimals: number): string => {
  const all = digits.padStart(decimals + 1, "0")
  return decimals === 0 ? all : `${all.slice(0, -decimals)}.${all.slice(-decimals)}`
}

const signOf = (value: number): string => value < 0 ? "-" : ""

/** Rounds the exact value of a double that is not negative, and a tie to the even digit, as printf does. */
const exactDigits = (size: number, decimals: number): string => {
  let whole = size
  let halvings = 0
  for (; !Number.isInteger(whole); halvings++) whole *= 2
  const scaled = BigInt(whole) * 10n ** BigInt(decimals)
  const unit = 1n << BigInt(halvings)
  const [quotient, twiceRest] = [scaled / unit, scaled % unit * 2n]
  return String(twiceRest > unit || (twiceRest === unit && quotient % 2n === 1n) ? quotient + 1n : quotient)
}

/** Erlang scales the fraction as a double where it can. So 1.45 becomes 1.5, although the double is a bit smaller. */
export const fixedText = (value: number, decimals: number): string => {
  const size = Math.abs(value)
  if (size > 2 ** 53 || decimals > 18) return signOf(value) + withPoint(exactDigits(size, decimals), decimals)
  const whole = Math.floor(size)
  const scale = 10 ** decimals
  const fraction = Math.round((size - whole) * scale)
  if (fraction >= scale) return signOf(value) + withPoint(`${whole + 1}${"0".repeat(decimals)}`, decimals)
  const digits = String(Number.isSafeInteger(fraction) ? fraction : BigInt(fraction))
  return `${signOf(value)}${whole}${decimals === 0 ? "" : `.${digits.padStart(decimals, "0")}`}`
}

/** Leaves out zeros at the end, but keeps one digit after the point. */
export const compactText = (value: number, decimals: number): string => {
  const text = fixedText(value, decimals)
  let end = text.length
  while (decimals > 0 && text[end - 1] === "0" && text[end - 2] !== ".") end--
  return text.slice(0, end)
}

/** The first 21 digits of a double, with which Erlang's formats begin, and the exponent of the first. */
const leadingDigits = (value: number): readonly [digits: string, exponent: number] => {
  const [mantissa = "", exponent] = Math.abs(value).toExponential(20).split("e")
  return [mantissa.replace(".", ""), Number(exponent)]
}

const roundedTo = (digits: string, length: number): string =>
  length < 0 ? "0" : String((BigInt(digits.padEnd(length + 1, "0").slice(0, length + 1)) + 5n) / 10n)

/** For `~f`. */
export const decimalText = (value: number, decimals: number): string => {
  const [digits, exponent] = leadingDigits(value)
  return signOf(value) + withPoint(roundedTo(digits, exponent + 1 + decimals), decimals)
}

/** For `~e`. */
export const exponentText = (value: number, length: number): string => {
  const [digits, exponent] = leadingDigits(value)
  const rounded = roundedTo(digits, length)
  const power = rounded.length > length ? exponent + 1 : exponent
  return `${signOf(value)}${withPoint(rounded.slice(0, length), length - 1)}e${power < 0 ? "" : "+"}${power}`
}

/** For `~p`: the shorter of the two notations, with as few digits as identify the double. */
export const shortestText = (value: number): string => {
  const [mantissa = "", exponent] = value.toExponential().split("e")
  const scientific = `${mantissa.includes(".") ? mantissa : `${mantissa}.0`}e${Number(exponent)}`
  if (Math.abs(value) >= 2 ** 53) return scientific
  const digits = mantissa.replace(/\D/g, "")
  const plain = signOf(value) + withPoint(digits, digits.length - 1 - Number(exponent))
  return plain.length <= scientific.length ? plain : scientific
}
