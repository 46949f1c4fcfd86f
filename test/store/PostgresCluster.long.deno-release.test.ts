// The tables that a cluster shares in PostgreSQL: owners of sessions, members, and the schemas of their stores.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { type Engine, noChanges } from "../../src/store/Engine.ts"
import { clusterSchemaOf, derivedSchemaOf } from "../../src/store/postgres/cluster/clusterSchema.ts"
import { memberStoreUrl } from "../../src/store/postgres/cluster/memberSchema.ts"
import { openSharedDatabase } from "../../src/store/postgres/cluster/PgSharedDatabase.ts"
import { memberStoreKind } from "../../src/store/postgres/MemberStores.ts"
import { parseAddress, PgConnector } from "../../src/store/postgres/PgConnector.ts"
import { openPostgres } from "../../src/store/postgres/PostgresEngine.ts"
import { openMemberStore, openOwnStore } from "../../src/store/shared/openMemberStore.ts"
import { type OwnerChange, type OwnerRow, Stage } from "../../src/store/shared/OwnerTable.ts"
import { randomOf } from "../broker/router/recorder.ts"
import { changedRow } from "../support/changedRow.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { keepingFormat3 } from "../support/formats/format3.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"

let server: PostgresDatabase
let pooler: PgBouncer | undefined

const accessTo = (cluster: string, url: string) =>
  Effect.map(
    openSharedDatabase({ url, ca: "", cluster, durability: "fsync", log: () => {} }),
    (database) => ({ database, now: () => performance.now(), log: () => {} })
  )

const start = (cluster: string, name: string, url = server.url("missing")) =>
  Effect.flatMap(accessTo(cluster, url), (access) => openOwnStore(access, name))

/** Takes the store from its holder, as a member does that has found the lease lost. */
const seize = Effect.fnUntraced(function* (cluster: string, name: string, url = server.url("missing")) {
  const access = yield* accessTo(cluster, url)
  while (true) {
    const seen = (yield* access.database.call("")).members.find((row) => row.name === name)
    const engine = yield* openMemberStore(access, { name, host: "adopter", seen })
    if (engine !== undefined) return engine
  }
})

const note = (engine: Engine, key: string) =>
  engine.commit({ ...noChanges, records: [{ kind: "note", key, value: new Uint8Array(1) }] }, 1)
const notesIn = (engine: Engine) => Effect.map(engine.readRecords("note", "", 10), (rows) => rows.map(({ key }) => key))
const claim = (clientId: string): OwnerChange => ({ _tag: "Claim", clientId })
const hasSchema = (schema: string) => server.query(`SELECT to_regnamespace('${schema}') IS NOT NULL`) === "t"

const long = "x".repeat(65_534)
const ids = [
  "a",
  "A",
  "a ",
  "\ufeffa",
  "\uffff",
  "😀",
  "é",
  "e\u0301",
  "'; --",
  "\\x00",
  "NULL",
  `${long}1`,
  `${long}2`
]

const test = (title: string, run: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(title, () => Effect.scoped(run()), 120_000)

describe.skipIf(missingPostgres !== undefined)(`the shared database ${missingPostgres ?? ""}`, () => {
  beforeAll(async () => {
    server = PostgresDatabase.create()
    if (missingPgBouncer === undefined) pooler = await PgBouncer.start(server.url("any"))
  })
  afterAll(() => pooler?.stop())

  for (const way of ["direct", "pooled"] as const) {
    describe.skipIf(way === "pooled" && missingPgBouncer !== undefined)(way, () => {
      const url = () => (way === "pooled" ? pooler ?? server : server).url("missing")

      test("concurrent nodes change the owners as `changedRow` says, in the order of their tokens", () =>
        Effect.gen(function* () {
          const seed = 30
          const random = randomOf(seed)
          const names = ["a", "b", "c"]
          const nodes = yield* Effect.forEach(names, (name) => start(`model ${way}`, name, url()), { concurrency: 3 })
          const model = new Map<string, OwnerRow | undefined>()
          let highest = 0
          const changeOf = (clientId: string): OwnerChange => {
            const row = model.get(clientId)
            const [token, begins] = [(row?.token ?? 1) - (random(4) === 0 ? 1 : 0), random(2) === 0]
            const from = random(4) === 0 ? "b" : row?.node ?? ""
            const all: ReadonlyArray<OwnerChange> = [
              { _tag: "Read", clientId },
              { _tag: "Take", clientId, token, from, begins },
              { _tag: "Enter", clientId, token: token + random(2), begins },
              { _tag: "Release", clientId, token }
            ]
            return all[random(5)] ?? claim(clientId)
          }
          for (let round = 0; round < 60; round++) {
            const least = random(4) === 0 ? 2 ** 50 + round * 1_000 : 0
            const calls = yield* Effect.forEach(nodes, ({ lease: { name, tenure } }) => {
              const some = (random(2) === 0 ? ids : ids.toReversed()).filter(() => random(2) === 0)
              // The first claim shows the token of the call.
              const changes = [claim(`token of ${name}`), ...some.map(changeOf)]
              return Effect.map(
                tenure.owners.change(changes, least),
                (rows) => ({ name, changes, rows, fresh: rows[0]?.token ?? 0 })
              )
            }, { concurrency: 3 })
            for (const { changes, fresh, name, rows } of calls.toSorted((one, other) => one.fresh - other.fresh)) {
              assert.isAtLeast(fresh, Math.max(least, highest + 1), `seed ${seed}, round ${round}`)
              const expected = changes.map((change) => changedRow(model.get(change.clientId), change, name, fresh))
              assert.deepStrictEqual(rows, expected, `seed ${seed}, round ${round}`)
              changes.forEach(({ clientId }, at) => model.set(clientId, expected[at]))
              highest = Math.max(fresh, ...expected.map((row) => row?.token ?? 0))
            }
          }
        }))

      test("a node reads its own rows in the order of their bytes", () =>
        Effect.gen(function* () {
          const [a, b] = yield* Effect.forEach(["a", "b"], (name) => start(`pages ${way}`, name, url()))
          assert.deepStrictEqual(yield* a.owners.change([], 0), [])
          yield* a.owners.change(ids.map(claim), 0)
          yield* b.owners.change([claim("of b")], 0)
          const read: Array<string> = []
          for (let page = yield* a.owners.readOwn("", 1); page.length > 0;) {
            read.push(page[0].clientId)
            page = yield* a.owners.readOwn(page[0].clientId, 1)
          }
          assert.deepStrictEqual(read, ids.toSorted((one, other) => Buffer.from(one).compare(Buffer.from(other))))
        }))

      test("the former holder of a lease changes nothing, also after its member was removed and made again", () =>
        Effect.gen(function* () {
          const cluster = `fence ${way}`
          const former = yield* start(cluster, "a", url())
          yield* note(former, "before")
          yield* former.owners.change([claim("meter")], 0)
          const isFenced = Effect.gen(function* () {
            assert.strictEqual((yield* Effect.flip(former.owners.change([claim("late")], 0))).kind, "locked")
            yield* Effect.flip(former.owners.reach(Stage.Entered))
            yield* Effect.flip(note(former, "late"))
            yield* former.lease.tenure.remove
          })
          yield* Effect.scoped(Effect.gen(function* () {
            const recovery = yield* seize(cluster, "a", url())
            yield* isFenced
            assert.include((yield* Effect.flip(former.whenLost)).message, "has taken over this store")
            assert.deepStrictEqual(yield* notesIn(recovery), ["before"])
            assert.isAbove(recovery.lease.epoch, former.lease.epoch)
            yield* recovery.lease.tenure.remove
          }))
          yield* isFenced
          assert.isFalse(hasSchema(derivedSchemaOf(cluster, "a")))

          const again = yield* start(cluster, "a", url())
          yield* isFenced
          assert.deepStrictEqual([yield* again.owners.readOwn("", 9), yield* notesIn(again)], [[], []])
        }))

      test("a second running node with the same name is refused", () =>
        Effect.gen(function* () {
          const first = yield* start(`twins ${way}`, "a", url())
          assert.include((yield* Effect.flip(start(`twins ${way}`, "a", url()))).message, "has the same name")
          yield* note(first, "still here")
        }))
    })
  }

  test("a node whose clock is two days ahead gets no token", () =>
    Effect.gen(function* () {
      const { owners } = yield* start("clocks", "a")
      const timestampIn = (hours: number) => (Date.now() + hours * 3_600_000) * 1024
      const { message } = yield* Effect.flip(owners.change([claim("meter")], timestampIn(48)))
      assert.include(message, "more than a day ahead")
      const least = timestampIn(20)
      assert.deepStrictEqual(yield* owners.change([claim("meter")], least), [{ node: "a", token: least, began: least }])
    }))

  test("a member that returns after its adoption gets a later epoch than its recovery broker had", () =>
    Effect.gen(function* () {
      const ahead = Date.now() + 3_600_000
      yield* Effect.scoped(Effect.gen(function* () {
        const { lease } = yield* start("epochs", "a")
        server.query(`UPDATE ${clusterSchemaOf("epochs")}.member SET epoch = ${ahead}`)
        yield* lease.tenure.remove
      }))
      assert.isAbove((yield* start("epochs", "a")).lease.epoch, ahead)
    }))

  test("a stage only rises, and survives a restart", () =>
    Effect.gen(function* () {
      yield* Effect.scoped(Effect.flatMap(start("stages", "a"), ({ owners }) => owners.reach(Stage.Paused)))
      const [a] = yield* Effect.forEach(["a", "b"], (name) => start("stages", name))
      const stages = yield* a.owners.reach(Stage.Registered)
      assert.deepStrictEqual(Object.fromEntries(stages), { a: Stage.Paused, b: Stage.Registered })
    }))

  test("owners change and leases are renewed while a commit of the store holds its locks", () =>
    Effect.gen(function* () {
      const { lease, owners } = yield* start("busy", "a")
      const other = new PgConnector(yield* parseAddress(server.url("any"), ""), () => Effect.void)
      yield* Effect.addFinalizer(() => other.drop())
      for (const sql of ["BEGIN", `SELECT 1 FROM ${lease.tenure.schema}.record FOR UPDATE`]) {
        yield* other.use((connection) => Effect.asVoid(connection.query(sql)))
      }
      assert.strictEqual((yield* owners.change([claim("meter")], 0))[0]?.node, "a")
      yield* lease.renew
    }))

  test("each change of the shared tables is synchronous, whatever the server's default", () =>
    Effect.gen(function* () {
      yield* accessTo("sync", server.url("missing"))
      const schema = clusterSchemaOf("sync")
      const hasty = `${server.name}_hasty`
      server.query(
        `CREATE ROLE ${hasty} LOGIN SUPERUSER; ALTER ROLE ${hasty} SET synchronous_commit = off;
         CREATE TABLE modes(mode text); CREATE FUNCTION note_mode() RETURNS trigger LANGUAGE plpgsql AS
         $$ BEGIN INSERT INTO modes VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$;` +
          ["member", "owner"].map((table) =>
            `CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON ${schema}.${table}
             DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note_mode();`
          ).join("")
      )
      const { lease, owners } = yield* start("sync", "a", server.url("missing").replace("emqttd@", `${hasty}@`))
      yield* Effect.all([owners.change([claim("meter")], 0), owners.reach(Stage.Paused), lease.tenure.remove])
      assert.strictEqual(server.query("SELECT DISTINCT mode FROM modes"), "on")
    }))

  test("nodes and clusters with similar names have different stores", () =>
    Effect.gen(function* () {
      const members = [["one", "n-1@x"], ["one", "n_1@x"], ["One", "n-1@x"], ["ü".repeat(255), "n".repeat(255)]]
      const nodes = yield* Effect.forEach(members, ([cluster, name]) => start(cluster, name))
      assert.strictEqual(new Set(nodes.map(({ lease }) => lease.tenure.schema)).size, 4)
      yield* nodes[0].owners.change([claim("meter")], 0)
      assert.deepStrictEqual(yield* nodes[2].owners.change([{ _tag: "Read", clientId: "meter" }], 0), [undefined])
    }))

  test("a node keeps a store of format 3 that it brings along, and then needs no ?schema=", () =>
    Effect.gen(function* () {
      const url = server.url("node_1")
      yield* Effect.scoped(
        Effect.flatMap(keepingFormat3(openPostgres({ url, durability: "process" })), (one) => note(one, "old"))
      )
      const found = (cluster: string, name: string, from: string) =>
        memberStoreUrl({ url: from, ca: "", cluster }, name)
      assert.strictEqual(yield* found("moved", "a", url), yield* found("moved", "b", url))
      yield* Effect.scoped(start("moved", "a", url))

      for (const [cluster, name] of [["moved", "b"], ["another", "a"]]) {
        assert.deepStrictEqual(yield* notesIn(yield* start(cluster, name, url)), [], `${name} of ${cluster}`)
      }
      const plain = url.replace("&schema=node_1", "")
      assert.include(yield* found("moved", "a", plain), "schema=node_1")
      const engine = yield* start("moved", "a", plain)
      assert.deepStrictEqual(yield* notesIn(engine), ["old"])
      yield* engine.lease.tenure.remove
      assert.isTrue(hasSchema("node_1"))
    }))

  test("a node that comes without its ?schema= does not begin with an empty store", () =>
    Effect.gen(function* () {
      const value = Buffer.from(JSON.stringify({ schema: "node_2", storeMark: "any", epoch: 1 }))
      yield* Effect.scoped(Effect.flatMap(
        openPostgres({ url: server.url("node_2"), durability: "fsync" }),
        (engine) => engine.commit({ ...noChanges, records: [{ kind: memberStoreKind, key: "hasty", value }] }, 1)
      ))
      assert.include((yield* Effect.flip(start("early", "hasty"))).message, "start once with ?schema=node_2")
      assert.strictEqual((yield* start("early", "hasty", server.url("node_2"))).lease.tenure.schema, "node_2")
    }))

  test("a new node does not get or keep the schema of a running broker without the setting", () =>
    Effect.gen(function* () {
      const url = server.url("taken")
      const scope = yield* Scope.make()
      const running = yield* Scope.provide(openPostgres({ url, durability: "fsync" }), scope)
      assert.include((yield* Effect.flip(Effect.scoped(start("late", "new", url)))).message, "another emqttd uses")
      yield* note(running, "kept")
      yield* Scope.close(scope, Exit.void)
      assert.deepStrictEqual(yield* notesIn(yield* start("late", "old", url)), ["kept"])
    }))

  test("a user who may not create tables gets the SQL, and the node works with it", () =>
    Effect.gen(function* () {
      const modest = `${server.name}_modest`
      server.query(`CREATE ROLE ${modest} LOGIN`)
      const node = start("modest", "a", server.url("missing").replace("emqttd@", `${modest}@`))
      for (const tables of ["the cluster", "store version"]) {
        const { message } = yield* Effect.flip(Effect.scoped(node))
        assert.include(message, `may not create the tables of ${tables}`)
        server.load(message.split("run this: ")[1])
      }
      const { lease, owners } = yield* node
      assert.strictEqual((yield* owners.change([claim("meter")], 0))[0]?.node, "a")
      yield* lease.tenure.remove
      assert.strictEqual(server.query(`SELECT count(*) FROM ${clusterSchemaOf("modest")}.owner`), "0")
    }))
})
