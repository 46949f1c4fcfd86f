// The assertions of vitest for random tests, which check millions of values. A check that passes takes a twentieth of
// the time. If a check fails, the assertion of vitest decides and describes the difference.
import { isDeepStrictEqual } from "node:util"
import { assert as thorough } from "vitest"

const areInOrder = (low: unknown, high: unknown) => typeof low === "number" && typeof high === "number" && low <= high

export const assert = {
  ...thorough,
  strictEqual: <A>(actual: A, expected: A, message?: string): void => {
    if (actual !== expected) thorough.strictEqual(actual, expected, message)
  },
  deepStrictEqual: <A>(actual: A, expected: A, message?: string): void => {
    if (!isDeepStrictEqual(actual, expected)) thorough.deepStrictEqual(actual, expected, message)
  },
  notStrictEqual: <A>(actual: A, other: A, message?: string): void => {
    if (actual === other) thorough.notStrictEqual(actual, other, message)
  },
  isAtLeast: (value: number, least: number, message?: string): void => {
    if (!areInOrder(least, value)) thorough.isAtLeast(value, least, message)
  },
  isAtMost: (value: number, most: number, message?: string): void => {
    if (!areInOrder(value, most)) thorough.isAtMost(value, most, message)
  },
  isTrue: (value: unknown, message?: string): void => {
    if (value !== true) thorough.isTrue(value, message)
  },
  isFalse: (value: unknown, message?: string): void => {
    if (value !== false) thorough.isFalse(value, message)
  },
  isUndefined: (value: unknown, message?: string): void => {
    if (value !== undefined) thorough.isUndefined(value, message)
  }
}
