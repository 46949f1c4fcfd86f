// Errors that are hard to see: the message says what is wrong and what to write instead.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { catalog, decodeSettings } from "../../src/app/settings/catalog.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import type { Environment } from "../../src/config/environment.ts"
import { misnamedVariables } from "../../src/config/loadSettings.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"

const errorsOf = (file: string, text: string): string => {
  const parsed = parseSettings(file, text)
  if (Result.isFailure(parsed)) return formatError(parsed.failure)
  const decoded = decodeSettings([parsed.success])
  return Result.isFailure(decoded) ? decoded.failure.map(formatError).join("\n") : "none"
}

const escape = /a backslash in double quotes begins an escape: \\t is a tab\. Write a path in single quotes/

describe("a Windows path in double quotes", () => {
  it.each([
    ["a.toml", `[node]\ndata_dir = "C:\\temp\\new"`],
    ["a.toml", `[node]\ndata_dir = "C:\\Users\\new"`],
    ["a.toml", `[node]\ndata_dir = "data\\new"`],
    ["a.toml", `[node]\ndata_dir = "data\\site"`],
    ["a.yaml", `node:\n  data_dir: "C:\\temp\\new"`]
  ])("%s: %s", (file, text) => {
    assert.match(errorsOf(file, text), escape)
    assert.match(errorsOf(file, text), /^a\.(?:toml|yaml):2: /)
  })

  it("is correct in single quotes and with doubled backslashes", () => {
    assert.strictEqual(errorsOf("a.toml", `[node]\ndata_dir = 'C:\\temp\\new'`), "none")
    assert.strictEqual(errorsOf("a.toml", `[node]\ndata_dir = "C:\\\\temp\\\\new"`), "none")
    assert.strictEqual(errorsOf("a.yaml", `node:\n  data_dir: C:\\temp\\new`), "none")
  })
})

describe("text from a web page or a word processor", () => {
  it.each([
    ["a.toml", "```toml\n[node]\n```", /^a\.toml:1: .*remove them$/],
    ["a.yaml", "```\nnode:\n```", /^a\.yaml:2: .*remove them$/],
    ["a.toml", "[node]\nname = “a@b”", /^a\.toml:2: .*typographic quotes/],
    ["a.toml", "[node]\nname\u00a0= 'a@b'", /^a\.toml:2: .*no-break/],
    ["a.toml", "[node]\nname ＝ 'a@b'", /^a\.toml:2: .*full-width/]
  ])("%s: %s", (file, text, message) => assert.match(errorsOf(file, text), message))
})

describe("an environment variable with one underscore between the levels", () => {
  const linesOf = (environment: Environment) =>
    Object.values(misnamedVariables(catalog, environment, () => undefined)).flat()
  const meant = (name: string) => /Did you mean (\w+)\?$/.exec(linesOf({ [name]: "1" }).join())?.[1]

  it("is reported with the probable setting", () => {
    assert.strictEqual(meant("EMQTTD_LISTENERS_TCP_PORT"), "EMQTTD_LISTENERS__TCP__PORT")
    assert.strictEqual(meant("EMQTTD_LISTENERS_IN_SIDE_MAX_CONNECTIONS"), "EMQTTD_LISTENERS__IN_SIDE__MAX_CONNECTIONS")
    assert.strictEqual(meant("EMQTTD_ACCESS_ANONYMOUS"), "EMQTTD_ACCESS__ANONYMOUS")
    assert.strictEqual(meant("emqttd_access_anonymous"), undefined)
    assert.strictEqual(meant("EMQTTD_AUTH_HTTP_POOL_SIZE"), "EMQTTD_AUTH_HTTP__POOL_SIZE")
  })

  it("is ignored if it is not similar to a setting, like those that Kubernetes sets for a service", () => {
    const names = ["EMQTTD_CONFIG", "EMQTTD_PORT", "EMQTTD_SERVICE_HOST", "EMQTTD_PORT_1883_TCP_ADDR", "PATH"]
    assert.deepStrictEqual(linesOf(Object.fromEntries(names.map((name) => [name, "1"]))), [])
    assert.deepStrictEqual(linesOf({ EMQTTD_LISTENERS__TCP__PORT: "1" }), [])
  })
})
