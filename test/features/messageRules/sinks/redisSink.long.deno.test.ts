// The sink for Redis: errors that concern one key, and errors that concern all.
import { afterAll, assert, beforeAll, describe, expect, it } from "@effect/vitest"
import { Redacted } from "effect"
import { missingRedis, RedisServer } from "../../../support/RedisServer.ts"
import { reasonsOf, results, verdictOf, withSink, writeOnce } from "./withSink.ts"

describe.skipIf(missingRedis !== undefined)("the sink for Redis", () => {
  let server: RedisServer
  beforeAll(async () => {
    server = await RedisServer.start()
    server.command("ACL", "SETUSER", "writer", "on", ">pw", "+@all", "-set", "~open:*")
  })
  afterAll(() => server.stop())
  const sink = () => ({ type: "redis", url: server.url("writer"), password: Redacted.make("pw") }) as const

  it("refuses only the result whose key is denied", async () => {
    const keys = ["open:a", "shut:a", "open:a"].map((key, n) => ({ key, n }))
    const failure = await writeOnce(sink(), "RPUSH ${key} ${n}", ...keys)
    assert.deepStrictEqual([failure?.kind, ...reasonsOf(failure).map(([index]) => index)], ["data", 1])
    assert.strictEqual(server.command("LRANGE", "open:a", "0", "-1"), "0\n2")
  })

  it("writes a word with quotes as one argument, and escapes values only in JSON", async () => {
    const words = {
      '{"n":${n}}': '{"n":4}',
      '{ "a": [${text}, "} ${text}"], "b": ${none} }': '{ "a": ["x\\" y", "} x\\" y"], "b": null }',
      '[${n}, "a"]': '[4, "a"]',
      "{${text}}:tag": '{x" y}:tag',
      "[a": "[a",
      '"say ""${"a b"}"" \\"': 'say "5" \\',
      'n="${n} m"': 'n="4 m"',
      '${"a b"}': "5"
    }
    await writeOnce(sink(), `RPUSH open:words ${Object.keys(words).join(" ")}`, { n: 4, text: 'x" y', "a b": 5 })
    assert.deepStrictEqual(server.command("LRANGE", "open:words", "0", "-1").split("\n"), Object.values(words))
  })

  it("refuses a template with invalid JSON", () =>
    expect(writeOnce(sink(), 'RPUSH open:a {"n" ${n}}', {})).rejects.toThrow("word 3 is not valid JSON"))

  it("causes no dead letters if no result can be written", async () => {
    for (
      const command of ["SET ${key} 1", "RPUSH shut:a ${key}", "RPUHS ${key} 1", "HSET ${key} 1", "EVALSHA 0 1 ${key}"]
    ) {
      assert.strictEqual(verdictOf(await writeOnce(sink(), command, { key: "open:b" })), "setting", command)
    }
  })

  it("does not repeat the commands behind one that fails again and again", () => {
    const script =
      `"if ARGV[1] == 'far' then return redis.error_reply('MOVED 1 there') end redis.call('INCR', KEYS[1])"`
    return withSink(sink(), `EVAL ${script} 1 open:count \${v}`, async (write) => {
      for (let attempt = 0; attempt < 4; attempt++) {
        assert.strictEqual(verdictOf(await write(results({ v: "far" }, { v: "near" }))), "setting")
      }
      assert.strictEqual(server.command("GET", "open:count"), "1")
    })
  })
})
