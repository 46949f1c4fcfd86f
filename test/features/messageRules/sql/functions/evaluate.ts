// Runs one expression as a rule, for the tests of the functions.
import { assert, it } from "@effect/vitest"
import { type ParsedRule, parseRule } from "../../../../../src/features/messageRules/sql/parseRule.ts"
import { columnsOf } from "../../../../../src/features/messageRules/sql/Scope.ts"
import type { Value } from "../../../../../src/features/messageRules/sql/Value.ts"

export const ruleFor = (expression: string): ParsedRule => {
  const rule = parseRule(`SELECT ${expression} AS x FROM "t"`)
  if ("message" in rule) throw new Error(rule.message)
  return rule
}

export const valueOf = (expression: string, payload: Value = "{}"): Value =>
  ruleFor(expression).run(columnsOf({ payload, topic: "plant/pump/7" }))[0]?.x ?? null

export type Case = readonly [expression: string, expected: Value, payload?: Value]

export const gives = (cases: ReadonlyArray<Case>): void => {
  for (const [expression, expected, payload] of cases) {
    it(
      typeof payload === "string" ? `${expression} for ${JSON.stringify(payload)}` : expression,
      () => assert.deepEqual(valueOf(expression, payload), expected)
    )
  }
}
