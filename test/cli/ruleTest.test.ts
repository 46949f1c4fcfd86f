// `emqttd rule test`: the results of a rule on one message, and its faults.
import { assert, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { brokerProgram } from "../support/brokerCommand.ts"

const run = (...args: ReadonlyArray<string>) => {
  const { command, args: before } = brokerProgram
  const { status, stderr, stdout } = spawnSync(command, [...before, "rule", "test", ...args], { encoding: "utf8" })
  return { status, stderr, stdout }
}

describe("emqttd rule test", () => {
  it("prints each result, and the template as a sink gets it", () => {
    const sql = `SELECT payload.name AS name FROM "sensors/#"`
    const { status, stdout } = run(sql, "--payload", `{"name": "a\\"b"}`, "--template", '{"name": ${name}}')
    assert.deepEqual([status, stdout], [0, `{"name":"a\\"b"}\n{"name": "a\\"b"}\n`])
  })

  it("names an event that does not exist", () => {
    const { status, stderr } = run(`SELECT * FROM "$events/client_conected"`)
    assert.strictEqual(status, 2)
    assert.match(stderr, /there is no event \$events\/client_conected, only \$events\/client_connected/)
  })
})
