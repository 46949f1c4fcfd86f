// Stores, backups and exports of each release open completely (support/formats/). The release's own export says what
// each of them contains. product/crash/releasedStores.long.test.ts serves clients from them.
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import { DatabaseSync } from "node:sqlite"
import { formerMessage } from "../../../src/app/upgrade/formerMessages.ts"
import { decodeDelayed } from "../../../src/broker/publish/delayed/DelayedMessage.ts"
import { outboxEntry } from "../../../src/cluster/forward/outboxRecords.ts"
import { messageOwner } from "../../../src/metrics/ledger/Owner.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { currentRecord } from "../../../src/store/migration/records/currentRecord.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { keepingFormat3 } from "../../support/formats/format3.ts"
import { exportOf, featuresOf, fixture, member, releases } from "../../support/formats/released.ts"
import { storeContent } from "../../support/storeContent.ts"
import { changes } from "../rows.ts"
import { sqliteFolder } from "../sqliteFolder.ts"
import { inSqlite, type TestStore, withPostgres } from "../TestStore.ts"

const { inBoth } = withPostgres()

const command = Effect.fnUntraced(function* (store: TestStore, ...args: ReadonlyArray<string>) {
  const { code, stderr, stdout } = yield* Effect.promise(() => runInProcess(["store", ...args, ...store.args]))
  assert.strictEqual(code, 0, stderr)
  return stdout
})

const fileWith = (content: string | Buffer) =>
  Effect.map(sqliteFolder, ({ file }) => (fs.writeFileSync(file, content), file))

const hiddenValues = /^(?:rule:\$job (\d+) (\w+) (-?\d+) )?([^\0]*)(?:\0([^\0]+)(?:\0(\d+)\0(\d+))?)?$/

const withFields = (message) => {
  const [, count, reason, mount, publisher, first, epoch, sequence] = hiddenValues.exec(message.publisher) ?? []
  return {
    ...message,
    publisher,
    ...count && { attempts: { count: Number(count), reason, mount_length: Number(mount) } },
    ...first && (epoch ? { id: { node: first, epoch: Number(epoch), sequence: Number(sequence) } } : { owner: first })
  }
}

/** The digest of the message that waits for its PUBREL in all fixtures. */
const digest = -1241890940

/** A released line as it has to be exported today. records.test.ts checks the values of records. */
const asToday = (release: string) => (line) => {
  const { awaiting_pubrel: { since = undefined, ...pubrel } = {}, delivery, record, retained } = line
  if (delivery) return { delivery: { ...delivery, message: withFields(delivery.message) } }
  if (retained) return { retained: { ...retained, message: withFields(retained.message) } }
  if (since) return { awaiting_pubrel: { ...pubrel, digest: featuresOf(release).hasDigests ? digest : 2 } }
  if (!record) return line
  const current = currentRecord({ ...record, value: new Uint8Array(Buffer.from(record.value, "base64")) })
  return current === null ? [] : { record: { ...record, value: Buffer.from(current.value).toString("base64") } }
}

const assertExports = Effect.fnUntraced(function* (store: TestStore, release: string, engine = store.engine) {
  const { file } = yield* sqliteFolder
  yield* command(store, "export", file)
  const [head, ...found] = fs.readFileSync(file, "utf8").trimEnd().split("\n").map((line) => JSON.parse(line))
  const [{ emqttd_store: { message, session } }, ...lines] = exportOf(release, engine).map((line) => JSON.parse(line))
  assert.deepInclude(head.emqttd_store, { version: 4, message, session })
  return [found, lines.flatMap(asToday(release))] as const
})

const assertHas = (...args: Parameters<typeof assertExports>) =>
  Effect.map(assertExports(...args), ([found, expected]) => assert.deepStrictEqual(found, expected))

describe.each(releases)("%s", (release) => {
  // The readers of format 4 unpack nothing, so the second export shows that no hidden value is left.
  inBoth("commands read a store as it is, and its migration keeps all of it", function* (store) {
    store.writeReleased(release)
    const stats = JSON.parse(yield* command(store, "stats", "--json"))
    const count = (row: string) => exportOf(release, store.engine).filter((line) => line.startsWith(`{"${row}"`)).length
    assert.deepInclude(stats, {
      sessions: count("session"),
      deliveries: count("delivery"),
      retained: count("retained")
    })
    yield* assertHas(store, release)
    assert.strictEqual(store.version, release === "0.2.0" ? 2 : 3)
    yield* Effect.scoped(store.open())
    assert.strictEqual(store.version, 4)
    yield* assertHas(store, release)
  })

  inBoth("the export of the other engine is imported", function* (store) {
    const other = store.engine === "sqlite" ? "postgres" : "sqlite"
    yield* command(store, "import", yield* fileWith(fixture(release, `${other}.jsonl`)))
    assert.strictEqual(store.version, 4)
    yield* assertHas(store, release, other)
  })

  inSqlite("a backup is restored", function* (store) {
    yield* command(store, "restore", yield* fileWith(fixture(release, "backup.sqlite")))
    yield* Effect.scoped(store.open())
    // A restore forgets these, because their clients have gone on since the backup.
    const [found, expected] = yield* assertExports(store, release)
    const isKept = (line) => !line.awaiting_pubrel && !/^(cluster_|removal)/.test(line.record?.kind)
    assert.deepStrictEqual(found.filter(isKept), expected.filter(isKept))
  })
})

describe("the store of a member", () => {
  inBoth("has the owner of its delayed message, and the attempts of the job in its outbox", function* (store) {
    store.writeReleased(member)
    const { records } = yield* storeContent(yield* store.open())
    const valuesOf = (kind: string) => records.filter((row) => row.kind === kind).map(({ value }) => value)
    const topics = new TopicTable()
    const [{ by, dueAt, message }] = valuesOf("delayed").map((value) => decodeDelayed(value, topics))
    assert.deepStrictEqual(
      [message.topic, message.publisher, messageOwner(message), dueAt - message.receivedAt, message.expiresAt, by],
      ["later", "scheduler", "address 127.0.0.1", 4e9, 0, '[null,"tcp","127.0.0.1",null,false,""]']
    )
    const names = { nameOf: String, numberOf: () => 0 }
    const entries = valuesOf("cluster_outbox").map((one) =>
      outboxEntry({ epoch: 1, sequence: 1 }, one, topics, 0, names)
    )
    const job = entries.find((entry) => entry?.attempts !== undefined)
    assert.deepStrictEqual(job?.attempts, { count: 1, reason: "disconnected", mountLength: 0 })
    assert.match(job?.publisher ?? "", /^emqttd-/)
  })

  inSqlite("gets the bytes of 0.5.0 when it writes its rows again", function* (store) {
    store.writeReleased(member)
    const bodies = () => {
      const database = new DatabaseSync(store.folder.file)
      const tables = ["session", "subscription", "awaiting_pubrel", "retained", "record"]
      const rows = tables.flatMap((table) => database.prepare(`SELECT body FROM ${table}`).all())
      database.close()
      return rows.map(({ body }) => Buffer.from(body).toString("latin1"))
    }
    const { records, retained, sessions } = yield* Effect.scoped(
      Effect.flatMap(keepingFormat3(store.open()), (engine) => storeContent(engine))
    )
    const released = bodies()
    for (const table of ["subscription", "awaiting_pubrel", "retained", "record"]) store.sql(`DELETE FROM ${table}`)
    const batch = changes({
      sessions: sessions.map(({ row }) => row),
      subscriptions: sessions.flatMap(({ subscriptions }) => subscriptions),
      awaitingPubrel: sessions.flatMap(({ awaitingPubrel, row: { session } }) =>
        awaitingPubrel.map((one) => ({ ...one, session }))
      ),
      retained,
      records
    })
    yield* Effect.scoped(Effect.flatMap(keepingFormat3(store.open()), (engine) => engine.commit(batch, 1)))
    assert.deepStrictEqual([store.version, store.count("log")], [3, 0])
    const written = bodies()
    assert.isEmpty(written.filter((body) => !released.includes(body)))
    // The ban only made 0.3.0 refuse a store with tenants, and 0.5.0 learns the capabilities again from each link.
    assert.isEmpty(
      released.filter((body) => !written.includes(body) && !/ban.{1,4}tenants|cluster_capabilities/s.test(body))
    )

    const publishers = exportOf(member, "sqlite").flatMap((line) => JSON.parse(line).delivery?.message.publisher ?? [])
    const deliveries = sessions.flatMap((one) => one.deliveries)
    assert.deepStrictEqual(deliveries.map(({ stored }) => formerMessage(stored).publisher), publishers)
  })
})
