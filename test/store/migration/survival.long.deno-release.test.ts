// The migration of format 3 on a real machine: its copy, damaged rows, a full disk, and the previous release.
// product/crash/compaction.long.test.ts kills it. FORMER names the executable of the previous release.
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { openSqliteReader } from "../../../src/store/sqlite/openReader.ts"
import { openSqlite } from "../../../src/store/sqlite/SqliteEngine.ts"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { onlyIf } from "../../support/applicable.ts"
import { createFormat3, keepingFormat3, withHiddenValues, writeFormat3 } from "../../support/formats/format3.ts"
import { connect, passing } from "../../support/formats/manualClient.ts"
import { exportOf } from "../../support/formats/released.ts"
import { freePort } from "../../support/freePort.ts"
import { importStore } from "../../support/importStore.ts"
import { assertMigratedContent, deliveriesOf, storeContent } from "../../support/storeContent.ts"
import { changes, message, numbers, queued, session, subscription } from "../rows.ts"
import { sqliteFolder } from "../sqliteFolder.ts"
import { inSqlite, type SqliteStore, type TestStore, withPostgres } from "../TestStore.ts"

const { inBoth, inPostgres } = withPostgres()

/** The sessions 1 and 2 share each third message. */
const rows = (count = 6, size = 64) =>
  withHiddenValues({
    ...queued(numbers(count), (number) => number % 3 === 0 ? [1, 2] : [1], size),
    sessions: [1, 2, 3].map((number) => session(number, { expiryMillis: Infinity })),
    subscriptions: [subscription(1, "spoiled/#"), subscription(1, "whole/#")],
    retained: ["spoiled", "whole"].map((topic) => ({ topic, message: message(0) }))
  })

/** All rows are in their tables afterwards. */
const write = (store: TestStore, batch = rows()) =>
  Effect.andThen(writeFormat3(store.location, [batch]), Effect.scoped(keepingFormat3(store.open())))

const contentOf = (file: string) => Effect.scoped(Effect.flatMap(openSqliteReader(file), (one) => storeContent(one)))

const openWithCopy = ({ folder: { file }, log }: SqliteStore, copyMillis = Infinity) =>
  openSqlite({ file, durability: "process", copyMillis, log: (_, line, fields) => void log.push([line, fields]) })

describe("the copy before a migration", () => {
  const copiesOf = (store: SqliteStore) => store.folder.names().filter((name) => /before|copying/.test(name))

  inSqlite("has what was in the write-ahead log, is private, is named in the log, and stays", function* (store) {
    store.writeReleased("0.5.0")
    const copy = `${store.location}.before-upgrade`
    yield* Effect.scoped(openWithCopy(store))
    assert.deepStrictEqual(copiesOf(store), [path.basename(copy)])
    assert.deepInclude(store.log[0]?.[1], { copy })
    assert.strictEqual(fs.statSync(copy).mode & 0o777, 0o600)
    const kept = fs.readFileSync(copy)
    yield* Effect.scoped(openWithCopy(store))
    assert.isTrue(fs.readFileSync(copy).equals(kept))
    assertMigratedContent(yield* contentOf(copy), yield* contentOf(store.location))
  })

  inSqlite(
    "of format 2 is not replaced by the next start, if the first one has stopped at format 3",
    function* (store) {
      store.writeReleased("0.2.0")
      yield* Effect.scoped(keepingFormat3(openWithCopy(store)))
      const kept = fs.readFileSync(`${store.location}.before-upgrade`)
      yield* Effect.scoped(openWithCopy(store))
      assert.isTrue(
        copiesOf(store).some((name) => fs.readFileSync(path.join(store.folder.directory, name)).equals(kept))
      )
    }
  )

  inSqlite("is given up with a warning if it takes too long", function* (store) {
    yield* write(store)
    yield* Effect.scoped(openWithCopy(store, -1))
    assert.deepStrictEqual([copiesOf(store), store.log[0]?.[0], store.version], [
      [],
      "store: no copy is kept before the migration",
      4
    ])
  })
})

describe("damaged rows", () => {
  inBoth("in a queue are reported, and their neighbours are migrated", function* (store) {
    yield* write(store)
    store.spoil("queue", "packet-2-")
    store.spoil("shared_message", "packet-3-")
    const engine = yield* store.open()
    assert.strictEqual(store.version, 4)
    const found = (yield* deliveriesOf(engine, 1, 10)).map(({ stored }) => [stored.publisher, stored.id?.sequence])
    assert.deepStrictEqual(found, [1, 4, 5, 6].map((number) => ["publisher", number]))
    assert.deepStrictEqual(store.damaged.toSorted(), ["delivery 1 2", "delivery 1 3", "message 3"])
  })

  inSqlite("of other tables are reported as losses, and the others are migrated", function* (store) {
    yield* write(store)
    store.spoil("session", "client-2")
    store.spoil("subscription", "spoiled")
    store.spoil("retained", "spoiled")
    const engine = yield* store.open()
    const lost: Array<string> = []
    engine.losses?.follow(({ table }) => lost.push(table))
    assert.includeMembers(lost, ["session", "subscription", "retained"])
    const { retained, sessions } = yield* storeContent(engine)
    assert.deepStrictEqual(sessions.map(({ pending, row }) => [row.session, row.owner, pending]), [
      [1, "user ann", 6],
      [3, "user ann", 0]
    ])
    assert.deepStrictEqual(sessions[0].subscriptions.map(({ bookmark }) => bookmark), ["a/# 17"])
    assert.deepStrictEqual(retained.map(({ message, topic }) => [topic, message.owner]), [["whole", "key k"]])
  })

  inSqlite("a file whose header is lost does not tell its format, and is migrated", function* (store) {
    yield* write(store)
    const before = yield* contentOf(store.location)
    store.folder.overwrite(60, new Uint8Array(4))
    const { records: _losses, ...found } = yield* storeContent(yield* store.open())
    assertMigratedContent(before, { ...found, records: [] })
    assert.strictEqual(store.version, 4)
  })

  inPostgres("a message that the server cannot read does not stop the migration", function* (store) {
    yield* write(store, rows(6, 5_000))
    store.loseLargeValue("shared_message", "packet-3-")
    const found = yield* deliveriesOf(yield* store.open(), 1, 10)
    assert.deepStrictEqual([store.version, found.map(({ stored }) => stored.id?.sequence)], [4, [1, 2, 4, 5, 6]])
  })
})

const startBroker = Effect.fnUntraced(function* (args: ReadonlyArray<string>, options = {}) {
  const port = yield* Effect.promise(freePort)
  const broker = yield* Effect.acquireRelease(
    Effect.sync(() => new EmqttdProcess(["--host", "127.0.0.1", "--port", `${port}`, ...args], options)),
    (one) => Effect.promise(() => (one.kill(), one.ended))
  )
  yield* Effect.promise(() => broker.told(/is ready/))
  return { broker, port }
})

const mayMount = spawnSync("unshare", ["-rm", "mount", "-t", "tmpfs", "none", "/tmp"]).status === 0

describe("a full disk", () => {
  inPostgres("no row of format 4 is committed before the version has changed", function* (store) {
    yield* write(store)
    store.sql(
      "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$; " +
        "CREATE TRIGGER refuse BEFORE UPDATE OF version ON highest EXECUTE FUNCTION refuse()"
    )
    const engine = yield* store.open()
    const batch = changes({ sessions: [session(4)] })
    assert.deepStrictEqual([(yield* Effect.flip(engine.commit(batch, 2))).kind, store.count("log")], ["full", 0])
    store.sql("DROP TRIGGER refuse ON highest")
    yield* engine.commit(batch, 2)
    assert.deepStrictEqual([store.version, store.count("log")], [4003, 1])
  })

  for (const freeBytes of [0, 100_000]) {
    inSqlite(
      `with ${freeBytes} free bytes, the broker serves its clients, and migrates when there is room`,
      function* (store) {
        store.writeReleased("0.5.0")
        const more = queued(numbers(1_500, 101), () => [100], 1_000)
        const batch = withHiddenValues({ ...more, sessions: [session(100, { expiryMillis: Infinity })] })
        yield* Effect.scoped(Effect.flatMap(keepingFormat3(store.open()), (engine) => engine.commit(batch, Date.now())))
        const { directory: small } = yield* sqliteFolder
        const script = `mount -t tmpfs -o size=16m,mode=700 none ${small} && cp -p ${store.location} ${small} && ` +
          `cd ${small} && { cat /dev/zero > filler; truncate -s -${freeBytes} filler; cd /; exec "$@"; }`
        const { broker, port } = yield* startBroker(["--data", small], {
          within: ["unshare", "-rm", "sh", "-c", script, "sh"]
        })
        const inside = `/proc/${broker.pid}/root${small}`
        yield* Effect.promise(async () => {
          assert.match(broker.stderr, /no copy is kept before the migration/)
          assert.match(broker.stderr, /the migration waits for free space/)
          const reader = await connect(port, "", passing)
          await reader.subscribe("state/a")
          assert.strictEqual(String((await reader.next("publish")).payload), "on")
          fs.rmSync(path.join(inside, "filler"))
          await broker.told(/store: migrated/)
          assert.isBelow((await reader.publish("news/a", "afterwards")).reasonCode ?? 0, 0x80)
          broker.signal("SIGSTOP")
          for (const name of ["store.sqlite", "store.sqlite-wal"]) {
            fs.copyFileSync(path.join(inside, name), path.join(store.folder.directory, name))
          }
        })
        assert.strictEqual(store.version, 4)
        const found = yield* deliveriesOf(yield* store.open(), 100, 500)
        assert.deepStrictEqual(found.map(({ stored }) => stored.id?.sequence), numbers(1_500, 101))
      },
      onlyIf(mayMount)
    )
  }
})

const executable = process.env["FORMER"]

describe("the previous release", onlyIf(executable !== undefined), () => {
  const former = (...args: ReadonlyArray<string>) => Effect.promise(() => run(args, { executable }))
  const quiet = ["--set", "http.enabled=false"]

  const exportedBy = Effect.fnUntraced(function* (args: ReadonlyArray<string>) {
    const { code, stderr, stdout } = yield* former("store", "export", ...args)
    assert.strictEqual(code, 0, stderr)
    return stdout.trimEnd().split("\n").slice(1)
  })

  const assertServes = Effect.fnUntraced(function* (args: ReadonlyArray<string>) {
    const { port } = yield* startBroker([...args, ...quiet], { executable })
    const { payload } = yield* Effect.promise(async () => (await connect(port, "sleeper")).next("publish"))
    assert.strictEqual(String(payload), "for two")
  })

  inBoth("reads and serves what a member has written", function* (store) {
    const lines = exportOf("0.5.0-member", "sqlite").filter((line) =>
      !/"kind":"(cluster_(?!outbox)|ban|removal)/.test(line)
    )
    yield* createFormat3(store.location)
    yield* Effect.scoped(
      Effect.flatMap(keepingFormat3(store.open()), (engine) => importStore(engine, lines, Date.now()))
    )
    assert.deepStrictEqual(yield* exportedBy(store.args), lines.slice(1))
    yield* assertServes([
      ...store.args,
      ...store.engine === "sqlite" ? [] : ["--data", (yield* sqliteFolder).directory]
    ])
  })

  inSqlite("restores the copy, and serves it", function* (store) {
    store.writeReleased("0.5.0")
    yield* Effect.scoped(openWithCopy(store))
    const { directory, file } = yield* sqliteFolder
    fs.copyFileSync(`${store.location}.before-upgrade`, file)
    assert.deepStrictEqual(yield* exportedBy(["--data", directory]), exportOf("0.5.0", "sqlite").slice(1))
    const { code, stderr } = yield* former("store", "restore", `${store.location}.before-upgrade`, ...store.args)
    assert.strictEqual(code, 0, stderr)
    yield* assertServes(store.args)
  })

  for (const version of [4003, 4]) {
    inBoth(`refuses a store of version ${version}, and does not change it`, function* (store) {
      store.writeReleased("0.5.0")
      yield* Effect.scoped(
        version === 4 ? store.open() : Effect.flatMap(keepingFormat3(store.open()), ({ migration }) => migration.begin)
      )
      const state = () =>
        store.engine === "sqlite" ? fs.readFileSync(store.location, "hex") : store.server.dump(store.schema)
      const before = state()
      const data = store.engine === "sqlite" ? [] : ["--data", (yield* sqliteFolder).directory]
      for (const command of [["--host", "127.0.0.1", "--port", "0", ...quiet], ["store", "repair"]]) {
        const { code, stderr } = yield* former(...command, ...store.args, ...data)
        assert.match(stderr, new RegExp(`written by a newer emqttd \\(store version ${version},`))
        assert.notStrictEqual(code, 0)
      }
      assert.isTrue(state() === before)
    })
  }
})
