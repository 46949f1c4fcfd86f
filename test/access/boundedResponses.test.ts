// Responses of services and directories that are too deep or too large cost no more than ordinary ones.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as net from "node:net"
import { openLdap } from "../../src/access/authenticators/ldap/openLdap.ts"
import { verdictOf } from "../../src/access/authenticators/http/httpResponse.ts"
import { rulesFromJson } from "../../src/access/rules/rulesFromJson.ts"
import { deepestJson, JsonError, readRoundedJson } from "../../src/base/platform/json/readJson.ts"
import { ask, bySecret, forge, secret, told } from "./authentication/tokens.ts"
import { withoutTls } from "./backends/backendLog.ts"

const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth)

describe("JSON from elsewhere", () => {
  it("is read down to its limit; brackets within strings are text", () => {
    assert.deepStrictEqual(readRoundedJson(nested(2)), [[]])
    assert.isArray(readRoundedJson(nested(deepestJson)))
    assert.instanceOf(readRoundedJson(nested(deepestJson + 1)), JsonError)
    const text = JSON.stringify([`${"[".repeat(99)}"\\`, nested(99)])
    assert.deepStrictEqual(readRoundedJson(text), JSON.parse(text))
    assert.instanceOf(readRoundedJson("{"), JsonError)
    assert.deepStrictEqual(readRoundedJson("[9007199254740993,0.10000000000000001]"), [2 ** 53, 0.1])
  })

  it("a response of an HTTP service that is deep or has thousands of keys is an error, in a few words", () => {
    const body = `{"result":"allow","acl":${nested(32_000)}}`
    assert.strictEqual(
      verdictOf({ status: 200, isJson: true, body }).reason,
      `the JSON response is nested deeper than ${deepestJson} levels`
    )
    const keys = Object.fromEntries(Array.from({ length: 6_000 }, (_, index) => [`k${index}`, 1]))
    assert.strictEqual(rulesFromJson("x", [keys]).reason, "rule 1: more than 32 keys")
  })

  it.effect("a token with a deep header is none, and one with deep claims is refused, signed or not", () =>
    Effect.gen(function* () {
      const header = `{"alg":"HS256","x":${nested(2_000)}}`
      assert.strictEqual(told(yield* ask({ secret }, forge(header, {}, secret))), "Ignore")
      const claims = `{"sub":"bob","exp":60,"acl":${nested(2_000)}}`
      const response = yield* ask({ secret }, forge({ alg: bySecret.algorithm }, claims, secret))
      assert.strictEqual(told(response), "Deny 134 jwt: nested too deep")
    }))
})

describe("a directory", () => {
  it.live("that responds without end is left, however large the response says it is", () =>
    Effect.gen(function* () {
      let sent = 0
      // The beginning of an LDAP message of 1 GiB.
      const start = Buffer.from("308440000000", "hex")
      const chunk = Buffer.alloc(65_536)
      const server = yield* Effect.acquireRelease(
        Effect.promise(() =>
          new Promise<net.Server>((resolve) => {
            const made = net.createServer((socket) => {
              const more = (): void => {
                while (!socket.destroyed && socket.write(chunk)) sent += chunk.length
              }
              socket.on("error", () => {}).on("drain", more).once("data", () => {
                socket.write(start)
                more()
              })
            }).listen(0, "127.0.0.1", () => resolve(made))
          })
        ),
        (made) => Effect.sync(() => made.close())
      )
      const { port } = server.address() as net.AddressInfo
      const url = `ldap://127.0.0.1:${port}`
      const session = yield* openLdap("ldap", { ...withoutTls, url, timeoutMillis: 60_000 })
      const failure = yield* Effect.flip(session.bind("uid=bob", "right"))
      assert.strictEqual(failure.kind, "away")
      // What was under way in both kernels comes on top of what was read.
      assert.isBelow(sent, 64 * 1024 * 1024)
    }).pipe(Effect.scoped))
})
