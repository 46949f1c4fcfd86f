// The assertions of vitest for random tests, which check millions of values. A check that passes takes a twentieth of
// the time. If a check fails, the assertion of vitest decides and describes the difference.
import { isDeepStrictEqual } from "node:util"
import { assert as thorough } from "vitest"

export const assert = {
  ...thorough,
  strictEqual: <A>(actual: A, expected: A, message?: string): void => {
    if (actual !== expected) thorough.strictEqual(actual, expected, message)
  },
  deepStrictEqual: <A>(actual: A, expected: A, message?: string): void => {
    if (!isDeepStrictEqual(actual, expected)) thorough.deepStrictEqual(actual, expected, message)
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
