// Secrets of the settings are seen nowhere: not in a dump, not in an error, not in the settings as a log would print
// them.
import { assert, describe, it } from "@effect/vitest"
import { Redacted, Result } from "effect"
import { inspect } from "node:util"
import { decodeSettings, defaultSettings } from "../../src/app/settings/catalog.ts"
import { changedForRestart } from "../../src/config/changedSettings.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"
import { renderJson, renderToml, settingsTree } from "../../src/config/renderSettings.ts"
import { shownSecret, withoutPassword } from "../../src/config/Secret.ts"
import { shownAddress } from "../../src/config/shownAddress.ts"
import type { Settings } from "../../src/config/Settings.ts"

const decoded = (text: string) =>
  Result.flatMap(
    Result.mapError(parseSettings("x.toml", text), (error) => [error]),
    (source) => decodeSettings([source])
  )
const settingsOf = (text: string): Settings =>
  Result.getOrThrowWith(decoded(text), (errors) => new Error(errors.map(formatError).join("\n")))

/** Each setting of the manual that is a secret, or may have one in it. */
const holders: ReadonlyArray<readonly [table: string, key: string, value: (secret: string) => string]> = [
  ...Object.entries(defaultSettings).flatMap(([table, keys]) =>
    Object.entries(keys as object).filter(([, value]) => Redacted.isRedacted(value)).map(([key]) =>
      [
        table,
        key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
        (secret: string) => JSON.stringify(secret)
      ] as const
    )
  ),
  ["cluster", "secret", (secret) => JSON.stringify(secret)],
  ["auth_http", "headers", (secret) => `["Authorization: ${secret}"]`],
  ["auth_http", "auth_req", (secret) => `"http://u:${secret}@h/"`],
  ["auth_jwt", "jwks_url", (secret) => `"https://u:${secret}@h/"`],
  ["store", "url", (secret) => `"postgres://u:${secret}@h/db"`]
]

describe("a secret in the settings", () => {
  it("the schema has secret settings", () => assert.isAbove(holders.length, 8))

  it.each(holders)("%s.%s is not shown in a dump", (table, key, value) => {
    const settings = settingsOf(`[${table}]\n${key} = ${value("sesame-open")}\n`)
    for (const shown of [renderToml(settings), renderJson(settings)]) {
      assert.notInclude(shown, "sesame")
      assert.include(shown, "********")
    }
  })

  it.each(holders.filter(([table, key]) => table !== "store" && key !== "auth_req" && key !== "jwks_url"))(
    "a wrong %s.%s is in no error",
    (table, key) => {
      for (const wrong of [`["sesame-open", 1]`, `{ sesame-open = 1 }`, `"sesame-open\\u0000"`]) {
        const result = decoded(`[${table}]\n${key} = ${wrong}\n`)
        if (Result.isSuccess(result)) continue
        assert.notInclude(result.failure.map(formatError).join("\n"), "sesame", wrong)
      }
    }
  )

  it("is not shown in the log", () => {
    for (const [table, key] of holders.filter(([table]) => table.startsWith("auth_"))) {
      if (key !== "secret" && key !== "password") continue
      const settings = settingsOf(`[${table}]\n${key} = "sesame-open"\n`)
      for (
        const text of [inspect(settings, { depth: 9 }), JSON.stringify(settings), String(Reflect.get(settings, table))]
      ) {
        assert.notInclude(text, "sesame")
      }
    }
  })

  it("the name of its file may be shown", () => {
    assert.strictEqual(shownSecret(Redacted.make("file:///etc/emqttd/key")), "file:///etc/emqttd/key")
    assert.strictEqual(shownSecret(Redacted.make("")), "")
    assert.strictEqual(shownSecret(Redacted.make("x")), "********")
  })

  it.each([
    ["http://h:8086/write?db=x&u=me&p=pw&precision=ms", "http://h:8086/write?db=x&u=*&p=*&precision=ms"],
    [
      "https://h/api/v2/checkUser/${clientid}?id=${id}&n=%u&t=a${id}",
      "https://h/api/v2/checkUser/${clientid}?id=${id}&n=%u&t=*"
    ],
    ["https://h/services/T02AB9X/x7Kq92LmP?bare#part", "https://h/services/*/*?*#*"],
    ["https://h/bot123:AAbb/sendMessage", "https://h/*/sendMessage"],
    ["https://token@[::1]:8/", "https://*@[::1]:8/"],
    ["postgres://me@h/Db9x?schema=a&password=p@w", "postgres://me@h/Db9x?schema=a&password=*"],
    ["postgres://me:p@w@h/db", "postgres://me:*@h/db"],
    ["postgres://me:12/3?#@h/db", "postgres://me:*@*/db"],
    ["postgres:///db?host=/run/postgresql", "postgres:///db?host=/run/postgresql"],
    ["postgres://u:p@ss/word@h/db", "postgres://u:*@*/db"],
    ["host=h password=pw", "*"],
    ["broker.example:1883", "broker.example:1883"]
  ])("the address %s is shown as %s", (address, shown) => {
    assert.strictEqual(shownAddress(address).replaceAll("********", "*"), shown)
  })

  it.each([
    `[sinks]\nweb = "http://h/?token=sesame"`,
    `[sinks.web]\ntype = "http"\nurl = "http://u:sesame@h/?token=sesame"`,
    `[[sinks]]\npassword = "sesame"`,
    `[auth_http]\nauth_req = "h/?token=sesame"`,
    `[bridges.a]\naddresses = ["mqtt://h/?token=sesame", "u:sesame@h"]`,
    `[bridges.a]\npassword_command = ["get", "sesame", 1]`
  ])("an error in %j does not quote it", (text) => {
    const errors = Result.getOrThrow(Result.flip(decoded(`${text}\n`)))
    assert.notInclude(errors.map(formatError).join("\n"), "sesame")
  })

  it("a reload notices a new password of the store", () => {
    const withPassword = (password: string) => settingsOf(`[store]\nurl = "postgres://u:${password}@h/db"\n`)
    assert.deepStrictEqual(changedForRestart(withPassword("a"), withPassword("b")), ["store.url"])
  })

  it("an address is shown without its password", () => {
    const rows: ReadonlyArray<readonly [string, string]> = [
      ["postgres://u:p@h:5432/db?x=a:b@c", "postgres://u:********@h:5432/db?x=a:b@c"],
      ["redis://:p@h", "redis://:********@h"],
      ["http://u:p@ss:w@h/x", "http://u:********@h/x"],
      ["http://h:80/x@y", "http://h:80/x@y"],
      ["mqtt://h", "mqtt://h"],
      ["a:b@c", "a:b@c"]
    ]
    for (const [given, shown] of rows) assert.strictEqual(withoutPassword(given), shown)
    assert.notInclude(JSON.stringify(settingsTree(defaultSettings)), "********")
  })
})
