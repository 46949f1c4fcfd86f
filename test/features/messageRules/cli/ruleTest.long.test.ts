// `emqttd rule test`: the results of a rule on one message, and its errors.
import { assert, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { brokerProgram } from "../../../support/brokerCommand.ts"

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

  it("exits with 2 for a logic error, and only warns if the rule may be right", () => {
    const sql = `SELECT payload.dht-1 AS n FROM "t"`
    const [wrong, right] = [run(sql, "--payload", `{"dht-1": 5}`), run(sql, "--payload", `{"dht": 5}`)]
    assert.deepEqual([wrong.status, wrong.stdout, right.status, right.stdout], [2, `{"n":null}\n`, 0, `{"n":4}\n`])
    assert.match(right.stderr, /^warning: 1:19: dht-1 is a subtraction/)
  })

  it("says where a payload is not JSON", () => {
    const { stderr } = run(`SELECT payload.t AS t FROM "t"`, "--payload", `{"t": nan}`)
    assert.include(stderr, "expected a value at character 7")
  })

  it("names an event that does not exist", () => {
    const { status, stderr } = run(`SELECT * FROM "$events/client_conected"`)
    assert.strictEqual(status, 2)
    assert.match(stderr, /there is no event \$events\/client_conected, only \$events\/client_connected/)
  })
})
