// Reads the numbers that a benchmark takes from the environment, and sums up and prints its figures.

export const numberFrom = (name: string, otherwise: number): number => {
  const value = Number(process.env[name] || otherwise)
  if (!(value >= 0)) throw new Error(`${name}=${process.env[name]}: expected a number`)
  return value
}

export const median = (values: ReadonlyArray<number>): number =>
  values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN

/** 1234.5 becomes "1,235". */
export const grouped = (value: number): string => Math.round(value).toLocaleString("en-US")
