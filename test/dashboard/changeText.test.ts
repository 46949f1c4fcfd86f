// The forms of the dashboard turn entries into values, and a change into TOML. The broker has to read the same from both.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { catalog } from "../../src/app/settings/catalog.ts"
import { parseToml } from "../../src/config/parseToml.ts"
import { commandOf, tomlOf, tomlValue } from "../../src/dashboard/forms/changeText.ts"
import { changeOf, fieldOf, valueOf } from "../../src/dashboard/forms/draft.ts"
import { describeSettings } from "../../src/manage/config/handlers.ts"

const tables = describeSettings(catalog)
const draftOf = (kind: string, entries = {}) => ({
  table: tables.find(({ name }) => name === kind),
  name: "a",
  isNew: false,
  entries
})
const basisWith = (stored) => ({ tables, inForce: [], config: { stored, fixed: [] } })

describe("the change of a form", () => {
  it("has each default unchanged after it was an entry", () => {
    for (const table of tables) {
      for (const declaration of table.settings) {
        const key = `${table.name}.${table.named ? "a." : ""}${declaration.key}`
        const { entry } = fieldOf(basisWith([{ key, value: declaration.default }]), draftOf(table.name), declaration)
        assert.deepStrictEqual(valueOf(declaration, entry), declaration.default, key)
      }
    }
  })

  it("has only what differs, and removes the key of an emptied field", () => {
    const basis = basisWith([
      { key: "bridges.a.password", value: "********" },
      { key: "bridges.a.username", value: "ann" },
      { key: "bridges.a.max_hops", value: 4 }
    ])
    const entries = {
      username: "",
      max_hops: "4",
      client_id: "007",
      protocol: "5",
      keep_alive: `"30s"`,
      alpn: `["a,b"]`
    }
    assert.deepStrictEqual(changeOf(basis, [draftOf("bridges", entries)]), {
      set: {
        "bridges.a.protocol": "5",
        "bridges.a.client_id": "007",
        "bridges.a.alpn": ["a,b"],
        "bridges.a.keep_alive": "30s"
      },
      unset: ["bridges.a.username"]
    })
  })

  it("is TOML with the same values", () => {
    const texts = [`a "b"`, `'a' "b"'`, `\n"a"\n'b'`, `''' "`, `C:\\new "`, "\r\n\t\x7f\u202e\u{e0001}😀", ""]
    for (const value of [...texts, texts, [{ filter: `a\n"b"`, qos: 1 }], true, 1.5]) {
      const { tree } = Result.getOrThrow(parseToml(`value = ${tomlValue(value)}`))
      assert.strictEqual(JSON.stringify(tree.value), JSON.stringify(value))
    }
  })

  it("shows no secret as TOML or as a command", () => {
    const set = {
      "sinks.a.password": "sesame",
      "sinks.a.headers": ["X-Key: sesame"],
      "sinks.a.url": "https://host/write?db=plant&api_key=sesame",
      "bridges.a.addresses": ["mqtt://ann:sesame@host"],
      "auth_jwt.secret": "sesame"
    }
    for (const write of [tomlOf, commandOf]) assert.notInclude(write(tables, { set, unset: [] }), "sesame")
  })
})
