import { expect, it } from "vitest"
import { ChangeRates } from "../../src/store/ChangeRates.ts"

/** Says for each change whether it may wait. The topic got its first value at the time 0. */
const waits = (gapSeconds: ReadonlyArray<number>): string => {
  const rates = new ChangeRates()
  let now = 0
  return gapSeconds.map((gap) => rates.isFrequent("t", now, now += gap * 1000) ? "w" : "-").join("")
}

it.each([
  ["a meter", [20, 20.5, 20, 19.5, 20], "--www"],
  ["a sensor that reports every five minutes", [300, 300, 300, 300, 300], "-----"],
  ["a door on a busy morning", [3_600, 8, 40, 5, 90, 3, 20, 6, 200, 4], "----------"],
  ["a meter that reports changes", [1, 3, 1, 3, 1, 3, 1, 3, 1, 3, 1, 3, 1, 3], "------------ww"],
  ["such a meter after a pause", [1, 3, 1, 3, 1, 3, 1, 3, 1, 3, 1, 3, 1, 300], "------------w-"]
])("the changes of %s", (_, gaps, expected) => {
  expect(waits(gaps)).toBe(expected)
})
