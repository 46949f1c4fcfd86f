// A store of an earlier version. Commands read it as it is, and the first broker that opens it migrates it.
// product/crash/releasedStores.long.test.ts serves clients from such stores, and product/crash/compaction.long.test.ts kills the migration.
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { openPostgres } from "../../src/store/postgres/PostgresEngine.ts"
import { run } from "../cli/EmqttdProcess.ts"
import { onlyIf } from "../support/applicable.ts"
import { keepingFormat3 } from "../support/formats/format3.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { assertSameContent, deliveriesOf, storeContent } from "../support/storeContent.ts"
import { bytes, changes, message, numbers, queued, session } from "./rows.ts"
import { sqliteFolder } from "./sqliteFolder.ts"
import { inSqlite, PostgresStore, type TestStore, withPostgres } from "./TestStore.ts"

const { inBoth, inPostgres } = withPostgres()

const contentOf = (store: TestStore) => Effect.scoped(Effect.flatMap(store.read, (reader) => storeContent(reader)))

/** Two sessions beside those of the released broker. They share the messages 103 and 105. */
const moreRows = (count = 5, size = 64) => ({
  ...queued(numbers(count, 101), (number) => number === 103 || number === 105 ? [100, 101] : [100], size),
  sessions: [session(100), session(101)]
})

const user = { kind: "user", key: "alice", value: bytes("x") }

const ageToVersion1 = (store: TestStore): void => {
  store.sql("DROP TABLE record")
  store.sql(store.engine === "sqlite" ? "PRAGMA user_version = 1" : "UPDATE highest SET version = 1")
}

/** Opens the store twice. It must have the same content as before, and accept changes. */
const assertMigrates = Effect.fnUntraced(function* (store: TestStore) {
  const { version } = store
  const before = yield* contentOf(store)
  assert.strictEqual(store.version, version)
  yield* Effect.scoped(Effect.gen(function* () {
    const engine = yield* store.open()
    assertSameContent(yield* storeContent(engine), before)
    yield* engine.commit(changes({ records: [user] }), 6)
  }))
  assert.strictEqual(store.version, 4)
  assert.deepStrictEqual(yield* (yield* store.open()).readRecords("user", "", 1), [user])
}, Effect.scoped)

describe("a store of version 1", () => {
  inBoth("keeps its data and accepts records", function* (store) {
    store.writeFormat2()
    ageToVersion1(store)
    const { deliveries, records } = yield* Effect.scoped(Effect.flatMap(store.read, ({ stats }) => stats))
    assert.deepStrictEqual([deliveries, records], [21, 0])
    yield* assertMigrates(store)
  })

  inSqlite("a damaged one is saved without the missing table", function* (store) {
    store.writeFormat2()
    ageToVersion1(store)
    store.folder.overwrite(0, new Uint8Array(24))
    const engine = yield* store.open()
    assert.strictEqual((yield* engine.stats).deliveries, 21)
    assert.strictEqual(store.log[0]?.[1]["unreadable_places"], 0)
    yield* engine.commit(changes({ records: [user] }), 6)
    assert.deepStrictEqual(yield* engine.readRecords("user", "", 10), [user])
  })
})

describe("a store of version 2", () => {
  inBoth("stays as it is if an import is refused", function* (store) {
    store.writeFormat2()
    const file = path.join((yield* sqliteFolder).directory, "export.ndjson")
    yield* Effect.promise(() => run(["store", "export", file, ...store.args]))
    const { code, stderr } = yield* Effect.promise(() => run(["store", "import", file, ...store.args]))
    assert.deepStrictEqual([code, /the store is not empty/.test(stderr), store.version], [74, true, 2])
  })

  inBoth("is migrated once, and the log shows the progress", function* (store) {
    store.writeFormat2()
    yield* assertMigrates(store)
    assert.deepInclude(store.log[0]?.[1], { to_version: 4, percent: 0 })
    assert.deepInclude(store.log.at(-1)?.[1], { to_version: 4 })
    // A slow machine reports more often.
    assert.match(
      store.log.map(([line]) => line).join(),
      /^(store: migrating the tables,)+(store: migrating,)+store: migrated$/
    )
  })

  inBoth("damaged rows are named and kept, and the others are migrated", function* (store) {
    store.writeFormat2(moreRows())
    store.sql("UPDATE delivery SET body = substr(body, 1, 40) WHERE session = 100 AND sequence = 102")
    store.sql("UPDATE message SET body = substr(body, 1, 40) WHERE message = 103")
    const engine = yield* store.open()
    assert.deepStrictEqual(store.damaged, ["delivery 100 102", "message 103"])
    const kept = store.engine === "sqlite" ? "damaged" : "(SELECT body FROM delivery UNION SELECT body FROM message) k"
    assert.deepStrictEqual([store.count(kept), store.count(`${kept} WHERE length(body) = 40`)], [2, 2])
    assert.deepStrictEqual((yield* deliveriesOf(engine, 100, 10)).map(({ sequence }) => sequence), [101, 104, 105])
    assert.deepStrictEqual(store.damaged.slice(2), ["delivery 100 103"])
  })

  inSqlite("a damaged topic that equals another one costs only its own row", function* (store) {
    const retained = ["twin/1", "twin/2"].map((topic) => ({ topic, message: message(0) }))
    store.writeFormat2({ ...moreRows(), retained })
    // The key stands before the body, which has the topic once more.
    store.folder.overwrite(fs.readFileSync(store.folder.file).indexOf("twin/2"), bytes("twin/1"))
    const engine = yield* store.open()
    assert.deepStrictEqual((yield* engine.readRetained("twin", 10)).map(({ topic }) => topic), ["twin/1"])
    assert.deepStrictEqual([store.damaged, store.count("damaged")], [["retained twin/1"], 1])
  })

  const mayMount = spawnSync("unshare", ["-rm", "mount", "-t", "tmpfs", "none", "/tmp"]).status === 0
  inSqlite("on a disk without room, the broker ends before it changes anything", function* (store) {
    const { directory, file } = store.folder
    store.writeFormat2(moreRows(2_000, 500))
    const small = path.join(directory, "small")
    fs.mkdirSync(small)
    const script = `mount -t tmpfs -o size=3m,mode=700 none ${small} && cp ${file} ${small} && "$@"; code=$?; ` +
      `cp ${small}/store.sqlite ${directory}/after; exit $code`
    const within = ["unshare", "-rm", "sh", "-c", script, "sh"]
    const args = ["--data", small, "--host", "127.0.0.1", "--port", "0"]
    const { code, stderr } = yield* Effect.promise(() => run(args, { within }))
    assert.match(stderr, /the migration to store version 4 needs 3 MB of free space, and the disk has 1 MB/)
    assert.strictEqual(code, 74)
    assert.isTrue(fs.readFileSync(path.join(directory, "after")).equals(fs.readFileSync(file)))
  }, onlyIf(mayMount))

  inPostgres("of a dead member gets format 3, which all members can adopt", function* (store) {
    store.writeFormat2()
    const before = yield* contentOf(store)
    const engine = yield* keepingFormat3(openPostgres({ url: store.url, durability: "process", adopts: true }))
    assertSameContent(yield* storeContent(engine), before)
    assert.strictEqual(store.version, 3)
  })

  inPostgres("a row that the server cannot read stays in its table", function* (store) {
    store.writeFormat2(moreRows(5, 4_000))
    store.loseLargeValue("message", "packet-102-")
    const engine = yield* store.open()
    assert.deepStrictEqual([store.damaged, store.sql("SELECT message FROM message")], [["message 102"], "102"])
    assert.deepStrictEqual((yield* deliveriesOf(engine, 100, 10)).map(({ sequence }) => sequence), [101, 103, 104, 105])
  })

  inPostgres("a user who may not create tables gets the SQL for an administrator", function* (store) {
    const { schema, server, url } = store
    const user = `Some One of ${server.name}`
    store.writeFormat2()
    server.query(
      `CREATE ROLE "${user}" LOGIN; GRANT USAGE ON SCHEMA ${schema} TO "${user}"; ` +
        `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO "${user}"`
    )
    const restricted = new PostgresStore(server, schema, url.replace("emqttd@", `${encodeURIComponent(user)}@`))
    const before = server.dump(schema)
    const { message: refusal } = yield* Effect.flip(restricted.open())
    assert.strictEqual(server.dump(schema), before)
    server.load(refusal.split("Let an administrator run this: ")[1] ?? assert.fail(refusal))
    yield* assertMigrates(restricted)
    assert.deepStrictEqual([store.count("delivery"), store.count("message")], [0, 0])
  })

  inPostgres("a migration that fails at its end changes nothing", function* (store) {
    store.writeFormat2()
    store.sql(
      "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$; " +
        "CREATE TRIGGER refuse BEFORE UPDATE OF version ON highest EXECUTE FUNCTION refuse()"
    )
    const before = yield* contentOf(store)
    const { kind, message: text } = yield* Effect.flip(store.open())
    assert.deepStrictEqual([kind, store.version, store.sql("SELECT to_regclass('log')")], ["full", 2, ""])
    assert.match(text, /the migration to store version 4 did not finish/)
    assertSameContent(yield* contentOf(store), before)
  })

  inPostgres("a backup that is restored beside the new tables is migrated without their rows", function* (store) {
    store.writeFormat2()
    const backup = store.server.dump(store.schema).replace(/^CREATE SCHEMA .*/m, "")
    yield* store.crashAfter((engine) => engine.commit(moreRows(), 1))
    // `pg_restore --clean` drops only the tables that the backup has.
    store.sql("DROP TABLE highest, session, subscription, awaiting_pubrel, retained, record")
    store.server.load(backup)
    yield* assertMigrates(store)
  })

  inPostgres("is migrated behind PgBouncer", function* ({ schema, server, url }) {
    const pooler = yield* Effect.acquireRelease(
      Effect.promise(() => PgBouncer.start(url)),
      (started) => Effect.promise(() => started.stop())
    )
    const store = new PostgresStore(server, schema, pooler.url(schema))
    store.writeFormat2(moreRows(1_000))
    yield* assertMigrates(store)
  }, missingPgBouncer)
})
