// A condition by itself: it holds, it does not hold, or it says why it cannot tell.
import { expect, it } from "vitest"
import { parseCondition } from "../../../src/features/messageRules/sql/parseCondition.ts"
import { columnsOf, Scope } from "../../../src/features/messageRules/sql/Scope.ts"

it.each([
  ["payload.temp > 8", `{"temp":9.5}`, true],
  ["payload.temp > 8", `{"temp":8}`, false],
  ["payload.temp > 8", `{"temp":"9"}`, true],
  ["payload > 8", "7.5", false],
  ["payload.n > 9007199254740992", `{"n":9007199254740993}`, true],
  ["payload.temp > 8", `{"temp":null}`, "payload.temp is null"],
  ["payload.temp > 8", `{"Temp":9}`, "payload.temp is missing"],
  ["payload.temp > 8", `{"temp":"n/a"}`, `payload.temp is "n/a"`],
  ["payload.temp > '8'", `{"temp":"n/a"}`, `payload.temp is "n/a"`],
  ["payload.temp > 8", `{"temp":[9]}`, "payload.temp is a list"],
  ["payload.temp > 8", `{"temp":9`, "the payload is not JSON"],
  ["payload.temp > 8", Uint8Array.of(255), "the payload is not JSON"],
  ["payload > 8", "", `payload is ""`],
  ["coalesce(payload.temp, 0) > 8", "broken", "the payload is not JSON"],
  ["coalesce(payload.temp, 0) > 8", "{}", false],
  ["NOT payload.temp <= 8", "{}", "payload.temp is missing"],
  ["payload.code != 0", `{"code":"E1"}`, `payload.code is "E1"`],
  ["payload.a > 1 OR payload.b > 1", `{"b":2}`, true],
  ["payload.a > 1 OR payload.b > 1", `{"b":0}`, "payload.a is missing, payload.b is 0"],
  ["payload.a > 1 AND payload.b > 1", `{"b":0}`, false],
  ["payload.door IN ('open', 'ajar')", `{"door":"shut"}`, false],
  ["payload.door NOT IN ('shut')", "{}", "payload.door is missing"],
  ["payload.error IS NOT NULL", "{}", false],
  ["payload.error != NULL", `{"error":1}`, true],
  ["payload.leak", `{"leak":false}`, false],
  ["payload.leak", `{"leak":1}`, "payload.leak is 1"]
])("%s on %s gives %s", (sql, payload, expected) => {
  expect(parseCondition(sql).test(new Scope(columnsOf({ payload })))).toBe(expected)
})

it.each([
  ["payload.temp >", /expected/],
  ["temp > 8", /temp/],
  ["payload.temp > 8 FROM", /the end of the condition/]
])("%s is refused", (sql, message) => {
  expect(parseCondition(sql).message).toMatch(message)
})
