// docs/reference/import-keys.md is made from the tables of the import. Run this file with --update after a change of them.
import { assert, expect, it } from "@effect/vitest"
import { catalog } from "../../../../src/app/settings/catalog.ts"
import { brokerKeys, listenerKeys } from "../../../../src/features/compat/import/emqx/keys.ts"
import type { KeyTable } from "../../../../src/features/compat/import/KeyTable.ts"
import { bridgeOptions, brokerOptions, listenerOptions } from "../../../../src/features/compat/import/mosquitto/keys.ts"

const code = (words: string) => words.split(/\s+/).map((word) => `\`${word}\``).join(" ")

/** The keys that give one setting each share a row for each of our tables. */
const render = (title: string, { rows }: KeyTable, listeners = "listeners") => {
  const direct = Map.groupBy(rows.filter(({ read }) => read), ({ text }) => text.replace(/\w+$/, ""))
  return [
    `| ${title} | status | in emqttd |`,
    "| --- | --- | --- |",
    ...[...direct].map(([table, all]) => {
      const pairs = all.map(({ keys, text }) =>
        keys === text.slice(table.length) ? code(keys) : `${code(keys)} → ${code(text.slice(table.length))}`
      )
      return `| ${pairs.join("; ")} | converted | \`[${table.slice(0, -1) || "listeners.NAME"}]\` |`
    }),
    ...rows.filter(({ read }) => !read).map(({ closes, keys, status, text }) =>
      `| ${code(keys)} | ${status}${
        closes ? `, closes ${closes.join(" and ").replace("listeners", listeners)}` : ""
      } | ${
        text.replace(
          /docs\/(\S+\.md)|\b[a-z]\w*[._][\w.*]*\w/g,
          (name, page) => page ? `[${page}](../${page})` : code(name)
        )
      } |`
    )
  ].join("\n")
}

it("docs/reference/import-keys.md has the tables of the import", () =>
  expect(`# Imported keys

<!-- Made by: make test ARGS="test/features/compat/import/keys.test.ts --update" -->

What [\`emqttd import\`](import.md) does with each key. \`*\` stands for any text, and the first matching row counts.
The result lists each unsupported key, which may also [close a part](import.md#what-stays-closed). Neither happens if emqttd already behaves as the key says.

## EMQX

These are the keys of EMQX 4 and 5, including their older names. They are shown without a zone, and without prefixes such as \`mqtt.\`, \`broker.\` and \`ssl_options.\`.

${render("key", brokerKeys)}

${render("key of a listener", listenerKeys, "it")}

## Mosquitto

${render("option", brokerOptions)}

${render("option of a listener", listenerOptions, "it")}

${render("option of a bridge", bridgeOptions)}
`).toMatchFileSnapshot("../../../../docs/reference/import-keys.md"))

it("no row hides another, and each setting of a row exists", () => {
  for (const table of [brokerKeys, listenerKeys, brokerOptions, listenerOptions, bridgeOptions]) {
    for (const row of table.rows) {
      for (const key of row.keys.split(/\s+/)) assert.strictEqual(table.find(key), row, key)
      const [key, section = "listeners.*"] = row.text.split(".").toReversed()
      if (row.read !== undefined) assert.include(catalog.knownKeys.get(section) ?? [], key)
    }
  }
})
