// Writes the numbers of a chart in the format of the browser.

/** More digits would show the errors of binary fractions, as in 0.30000000000000004. */
const digits = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 15 })

export const valueText = (value: number): string =>
  value === 0 || (Math.abs(value) >= 1e-6 && Math.abs(value) < 1e15) ? digits.format(value) : value.toExponential()
