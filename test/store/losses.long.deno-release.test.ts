// Damage becomes a stored loss with a certain key, what can be derived is rebuilt, and a crash raises no alarm.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import type { Engine } from "../../src/store/Engine.ts"
import { mergeLoss, nameOf } from "../../src/store/log/LossRecorder.ts"
import { type Loss, lossKind, readLoss } from "../../src/store/Loss.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { flipped, frameBytes, pageBytes, putFiles, readAll, writeStores } from "./damagedCopy.ts"
import { bytes, changes, message, numbers, queued, session, subscription } from "./rows.ts"
import { type SqliteFolder, sqliteFolder } from "./sqliteFolder.ts"
import { inSqlite, SqliteStore, type TestStore, withPostgres } from "./TestStore.ts"

const { inBoth } = withPostgres()

const runStore = (store: TestStore, ...args: ReadonlyArray<string>) =>
  Effect.promise(() => runInProcess(["store", ...args, ...store.args]))

const storedLosses = (engine: Engine) =>
  Effect.map(engine.readRecords(lossKind, "", 1_000), (rows) => rows.map(readLoss).map(nameOf).sort())

const rules = (count: number) => numbers(count).map((key) => ({ kind: "rule", key: `${key}`, value: bytes("deny") }))

const fill = Effect.fnUntraced(function* (store: TestStore, ruleCount = 2) {
  const batch = changes({
    ...queued([1, 2], () => [1]),
    sessions: [session(1)],
    subscriptions: [subscription(1, "a")],
    retained: [{ topic: "t", message: message(0) }],
    records: rules(ruleCount)
  })
  yield* Effect.scoped(Effect.flatMap(store.open(), (engine) => engine.commit(batch, 1)))
  if (store.engine === "postgres") yield* Effect.scoped(store.open())
})

const shorten = (store: TestStore, table: string, where = "true") =>
  store.sql(`UPDATE ${table} SET body = substr(body, 1, length(body) - 1) WHERE ${where}`)

inBoth("losses are reported before the read returns, are bounded, and survive a kill", function* (store) {
  yield* fill(store, 100)
  shorten(store, "record", "kind = 'rule' AND key <> '99'")
  const reported: Array<Loss> = []
  yield* store.crashAfter(Effect.fnUntraced(function* (engine) {
    engine.losses?.follow((loss) => reported.push(loss))
    assert.deepStrictEqual((yield* engine.readRecords("rule", "", 10)).map(({ key }) => key), ["99"])
    assert.deepStrictEqual([reported.length, reported[0]?.key, reported[32]?.key], [33, ["rule", "1"], ["rule"]])
  }))
  assert.deepStrictEqual(yield* storedLosses(yield* store.open()), reported.map(nameOf).sort())
  assert.strictEqual(store.count("record WHERE kind = 'rule'"), 1)
})

inSqlite("a damaged row stays until its loss can be stored", function* (store) {
  yield* fill(store)
  shorten(store, "record", "key = '1'")
  store.sql("CREATE TRIGGER refuse BEFORE INSERT ON record BEGIN SELECT RAISE(ABORT, 'no room'); END")
  const engine = yield* store.open()
  assert.lengthOf(yield* engine.readRecords("rule", "", 10), 1)
  assert.strictEqual(store.count("record WHERE kind = 'rule'"), 2)
  store.sql("DROP TRIGGER refuse")
  while (yield* engine.tidy) continue
  assert.deepStrictEqual(yield* storedLosses(engine), ["record rule 1"])
})

inBoth("an export carries losses along, and a repair lists them", function* (store) {
  yield* fill(store)
  shorten(store, "record", "key = '1'")
  shorten(store, "retained")
  store.spoil("queue", "packet-2-")
  const lost = ["delivery 1 2", "record rule 1", "retained t"]
  const copy = new SqliteStore(yield* sqliteFolder)
  const file = `${copy.folder.directory}/export`
  assert.strictEqual((yield* runStore(store, "export", file)).code, 74)
  assert.strictEqual((yield* runStore(copy, "import", file)).code, 0)
  assert.deepStrictEqual(yield* storedLosses(yield* copy.open()), lost)
  assert.match((yield* runStore(copy, "repair")).stderr, /another emqttd uses this store/)

  const { code, stdout } = yield* runStore(store, "repair")
  assert.deepStrictEqual([code, stdout.match(/(?<=lost: ).*/g)], [0, lost])
  assert.strictEqual((yield* runStore(store, "check")).code, 0)
})

inSqlite("commands see damage to an index or the write-ahead log, and a repair loses nothing", function* (store) {
  const { folder } = store
  const { killed, stopped } = writeStores(folder)
  const index = Number(store.sql("SELECT rootpage - 1 FROM sqlite_master WHERE name = 'queue_head'")) * pageBytes
  const fewerCells = Math.floor(Math.log2(stopped.database.readUInt8(index + 4)))
  const cases = [
    [stopped, { database: flipped(stopped.database, index + 4, fewerCells) }],
    [killed, { ...killed, wal: flipped(killed.wal, 32 + frameBytes + 2_000, 0) }]
  ] as const
  for (const [intact, damaged] of cases) {
    putFiles(folder, intact)
    const expected = readAll(folder)
    putFiles(folder, damaged)
    for (const args of [["check"], ["backup", `${folder.file}.copy`], ["export", `${folder.file}.json`], ["check"]]) {
      assert.strictEqual((yield* runStore(store, ...args)).code, 74)
    }
    assert.match((yield* runStore(store, "repair")).stdout, /nothing is lost/)
    assert.deepStrictEqual(readAll(folder), expected)
  }
})

inSqlite("a flipped bit in the kind of a logged record costs that record alone", function* (store) {
  yield* store.crashAfter((engine) => engine.commit(changes({ records: rules(1) }), 1))
  const body = Buffer.from(store.sql("SELECT hex(body) FROM log"), "hex")
  store.sql(`UPDATE log SET body = x'${flipped(body, body.indexOf("rule"), 0).toString("hex")}'`)
  assert.deepStrictEqual(yield* storedLosses(yield* store.open()), ["record rule 1"])
})

const withStores = (title: string, test: (folder: SqliteFolder, stores: ReturnType<typeof writeStores>) => void) =>
  it.live(title, () => Effect.scoped(Effect.map(sqliteFolder, (folder) => test(folder, writeStores(folder)))))

withStores("a file without its last page is salvaged like one whose last page is zeros", (folder, { stopped }) => {
  const cut = stopped.database.subarray(0, -pageBytes)
  const [short, zeros] = [cut, Buffer.concat([cut, Buffer.alloc(pageBytes)])].map((database) => {
    putFiles(folder, { database })
    const { losses, rows } = readAll(folder)
    return { rows, losses: losses.map(nameOf) }
  })
  assert.isNotEmpty(short?.losses)
  assert.deepStrictEqual(short, zeros)
})

withStores("a sector that a power cut may have lost raises no alarm", (folder, { killed, lastCommitAt }) => {
  const withoutSector = (at: number, isSynced: boolean) => {
    putFiles(folder, { ...killed, wal: Buffer.from(killed.wal).fill(0, at, Math.min(at + 512, killed.wal.length)) })
    return readAll(folder, isSynced)
  }
  for (let at = 0; at < killed.wal.length; at += 5 * 512) assert.isEmpty(withoutSector(at, at >= lastCommitAt).errors)
  for (const at of [0, pageBytes]) assert.include(withoutSector(at, true).losses.map(nameOf), "log")
})

withStores("a start finishes a salvage that was killed between its renames", (folder, { killed, stopped }) => {
  putFiles(folder, stopped)
  const expected = readAll(folder)
  putFiles(folder, { ...stopped, wal: killed.wal })
  fs.renameSync(folder.file, `${folder.file}.rebuilt`)
  assert.deepStrictEqual(readAll(folder), expected)
})

it("a lost record of a loss may have named anything", () => {
  assert.strictEqual(nameOf(mergeLoss([], { table: "record", key: [lossKind, "1"] })), "log")
})

inSqlite("an entry of an index that changes but keeps its place hides no row and revives none", function* (store) {
  const { folder } = store
  const { killed, stopped } = yield* Effect.sync(() => writeStores(folder))
  const { database } = stopped
  const endInIndex = (text: string, from = 0): number => {
    const at = database.indexOf(text, from)
    return [2, 10].includes(database.readUInt8(at - at % pageBytes)) ? at + text.length - 1 : endInIndex(text, at + 1)
  }
  const heads = Number(store.sql("SELECT rootpage - 1 FROM sqlite_master WHERE name = 'queue_head'")) * pageBytes
  const lastHead = heads + database.readUInt16BE(heads + 6 + 2 * database.readUInt16BE(heads + 3))
  const cases = [
    ["the kind of the first access rule", stopped, endInIndex("rule10-") - 3, 0],
    ["the kind of the last access rule", stopped, endInIndex("rule8-") - 2, 1],
    ["a user that the log deletes", killed, endInIndex("user3-"), 0],
    ["a topic that the log deletes", killed, endInIndex("topic/5-"), 1],
    ["the session of the last chunk", stopped, lastHead + 10, 4]
  ] as const
  for (const [what, files, at, bit] of cases) {
    putFiles(folder, files)
    const expected = readAll(folder).rows
    putFiles(folder, { ...files, database: flipped(files.database, at, bit) })
    const { errors, losses, rows } = readAll(folder)
    assert.deepStrictEqual([rows, losses, errors.length], [expected, [], 1], what)
  }
})
