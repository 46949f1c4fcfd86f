// The salvage decodes SQLite's records itself. A flipped bit can give a column any type.
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { expect, it, onTestFinished } from "vitest"
import { withPages } from "../../src/store/sqlite/pages/Pages.ts"
import { readTree } from "../../src/store/sqlite/pages/trees.ts"

it("reads each type of value as SQLite has written it", () => {
  const folder = fs.mkdtempSync(join(tmpdir(), "emqttd-cells-"))
  onTestFinished(() => fs.rmSync(folder, { recursive: true }))
  const numbers = [null, 0, 1, 1.5, ...[6, 14, 22, 30, 46, 52].flatMap((bits) => [2 ** bits, -(2 ** bits)])]
  const values = [...numbers, "'text'", "zeroblob(10000)"].map((value) => `(${value})`)
  const database = new DatabaseSync(join(folder, "file"))
  database.exec(`CREATE TABLE one(value); INSERT INTO one VALUES ${values.join()}`)
  database.close()
  const read = []
  withPages(join(folder, "file"), true, (pages) => readTree(pages, 2, true, ([value]) => read.push(value)))
  expect(read).toEqual([...numbers, Buffer.from("text"), Buffer.alloc(10_000)])
})
