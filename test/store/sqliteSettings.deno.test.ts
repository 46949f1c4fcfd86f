// What the broker asks of SQLite and of the file system below it.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import { DatabaseSync } from "node:sqlite"
import { prepareSchema } from "../../src/store/sqlite/schema.ts"
import { networkFileSystem, networkFileSystemOf } from "../../src/store/sqlite/SqliteEngine.ts"
import { bytes, changes, message } from "./rows.ts"
import { sqliteFolder } from "./sqliteFolder.ts"

describe("sqlite", () => {
  it.live("shortens the log after a large batch", () =>
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      const engine = yield* folder.open("process")
      const { message: _, ...retained } = message(1, { packet: bytes("x".repeat(1024 * 1024)) })
      const batch = (count: number) =>
        changes({ retained: Array.from({ length: count }, (_, index) => ({ topic: `t/${index}`, message: retained })) })
      yield* engine.commit(batch(40), 1)
      const log = `${folder.file}-wal`
      assert.isAbove(fs.statSync(log).size, 40 * 1024 * 1024)
      // Compaction moves the log into the database; the next batch begins it anew.
      yield* engine.tidy
      yield* engine.commit(batch(1), 2)
      assert.isAtMost(fs.statSync(log).size, 33 * 1024 * 1024)
    }).pipe(Effect.scoped), 60_000)

  it.live("macOS also empties the disk's cache with fsync", () =>
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      const valuesOf = (sync: boolean) => {
        const database = new DatabaseSync(`${folder.file}-${sync}`)
        prepareSchema(database, "a store", sync)
        const values = ["fullfsync", "checkpoint_fullfsync"].map((name) =>
          Object.values(database.prepare(`PRAGMA ${name}`).get() ?? {})[0]
        )
        database.close()
        return values
      }
      assert.deepStrictEqual([valuesOf(true), valuesOf(false)], [[1, 1], [0, 0]])
    }).pipe(Effect.scoped))

  it("recognises a network file system by its number, signed or unsigned", () => {
    assert.strictEqual(networkFileSystemOf(0x6969), "NFS")
    assert.strictEqual(networkFileSystemOf(0xff53_4d42 | 0), "SMB")
    assert.isUndefined(networkFileSystemOf(0xef53), "ext4")
    assert.isUndefined(networkFileSystem("/nowhere/at/all"))
  })
})
