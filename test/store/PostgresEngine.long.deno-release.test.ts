// The contract against a real PostgreSQL, and what is its own: a server that goes away and comes back, the lock, a newer schema.
import { assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { isOfTheChange } from "../../src/store/Engine.ts"
import { openPostgres, openPostgresReader } from "../../src/store/postgres/PostgresEngine.ts"
import { keepingFormat3 } from "../support/formats/format3.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"
import { storeContent } from "../support/storeContent.ts"
import { engineContract } from "./Engine.contract.ts"
import { recordsContract } from "./records.contract.ts"
import { bytes, changes, delivery, message, session, subscription } from "./rows.ts"

let server: PostgresDatabase | undefined
beforeAll(() => {
  if (missingPostgres === undefined) server = PostgresDatabase.create()
})

let stores = 0
const url = () => server?.url(`store_${++stores}`) ?? ""

const harness = Effect.sync(() => ({ open: openPostgres({ url: url(), durability: "fsync" }), survives: true }))
engineContract("postgres", harness, missingPostgres)
recordsContract("postgres", harness, missingPostgres)

const adopted = Effect.sync(() => ({
  open: keepingFormat3(openPostgres({ url: url(), durability: "process", adopts: true })),
  survives: true
}))
engineContract("an adopted store of format 3 in postgres", adopted, missingPostgres)

describe("postgres", () => {
  const test = (title: string, run: (url: string, server: PostgresDatabase) => Effect.Effect<void, unknown>) =>
    it.live(title, (context) => {
      context.skip(missingPostgres !== undefined, missingPostgres)
      return server === undefined ? Effect.void : run(url(), server)
    })

  test(
    "a server that went away is unreachable, and taken up again when it is back",
    () =>
      Effect.gen(function* () {
        const own = yield* Effect.acquireRelease(Effect.sync(() => PostgresServer.start()), (started) =>
          Effect.sync(() => started.stop()))
        const engine = yield* openPostgres({ url: own.url("away"), durability: "fsync" })
        const batch = (number: number) =>
          changes({
            sessions: [session(1)],
            messages: [message(number)],
            deliveries: [delivery(1, number, number)]
          })
        yield* engine.commit(batch(1), 1)
        assert.lengthOf(yield* engine.readDeliveries(1, 0, 10), 1)
        own.pause()
        for (let attempt = 0; attempt < 2; attempt++) {
          assert.strictEqual((yield* Effect.flip(engine.commit(batch(2), 2))).kind, "unreachable")
          assert.strictEqual((yield* Effect.flip(engine.readDeliveries(1, 0, 10))).kind, "unreachable")
        }
        own.resume()
        yield* engine.commit(batch(2), 3)
        yield* engine.commit(batch(2), 4) // the same once more: a response may have been lost
        assert.deepStrictEqual(
          (yield* engine.readDeliveries(1, 0, 10)).map(({ sequence }) =>
            sequence
          ),
          [1, 2]
        )
      }).pipe(Effect.scoped)
  )

  test("only one broker can use a schema, and the next one can when the first has ended", (url) =>
    Effect.gen(function* () {
      yield* Effect.scoped(Effect.gen(function* () {
        yield* openPostgres({ url, durability: "fsync" })
        const failure = yield* Effect.flip(openPostgres({ url, durability: "fsync" }))
        assert.strictEqual(failure.kind, "locked")
        assert.match(failure.message, /another emqttd uses this store/)
        assert.notMatch(failure.message, /emqttd@/)
      }))
      yield* openPostgres({ url, durability: "fsync" })
    }).pipe(Effect.scoped))

  test("a schema of a newer version is refused", (url, server) =>
    Effect.gen(function* () {
      yield* Effect.scoped(openPostgres({ url, durability: "fsync" }))
      server.query(`UPDATE store_${stores}.highest SET version = 99`)
      const failure = yield* Effect.flip(openPostgres({ url, durability: "fsync" }))
      assert.strictEqual(failure.kind, "newer_version")
    }).pipe(Effect.scoped))

  test(
    "failures are classified by SQLSTATE, whatever language the server speaks",
    (url, server) =>
      Effect.gen(function* () {
        const engine = yield* openPostgres({ url, durability: "fsync" })
        const schema = `store_${stores}`
        const kinds = [
          ["53100", "full"],
          ["25006", "read_only"],
          ["42501", "read_only"],
          ["57P03", "unreachable"],
          ["53300", "unreachable"],
          ["58030", "failing"],
          ["40P01", "failing"],
          ["22021", "other"],
          ["54000", "other"]
        ] as const
        for (const [code, kind] of kinds) {
          server.query(
            `CREATE OR REPLACE FUNCTION ${schema}.refuse() RETURNS trigger LANGUAGE plpgsql AS ` +
              `$$ BEGIN RAISE 'Auf dem Gerät geht gerade nichts' USING ERRCODE = '${code}'; END $$`
          )
          server.query(
            `CREATE OR REPLACE TRIGGER refuse BEFORE INSERT ON ${schema}.log EXECUTE FUNCTION ${schema}.refuse()`
          )
          const failure = yield* Effect.flip(engine.commit(changes({ sessions: [session(1)] }), 1))
          assert.deepStrictEqual([code, failure.kind], [code, kind])
          assert.match(failure.message, /Auf dem Gerät geht gerade nichts/)
        }
      }).pipe(Effect.scoped)
  )

  test("stores topics and filters of any length", (url) =>
    Effect.gen(function* () {
      const engine = yield* openPostgres({ url, durability: "process" })
      const { message: _, ...retained } = message(1, { packet: bytes("x") })
      const topics = ["a".repeat(65_535), `${"a".repeat(65_534)}b`, "ä".repeat(32_767)]
      yield* engine.commit(changes({ retained: topics.map((topic) => ({ topic, message: retained })) }), 1)
      const first = yield* engine.readRetained("", 1)
      const others = yield* engine.readRetained(first[0]?.topic ?? "", 10)
      assert.deepStrictEqual([...first, ...others].map(({ topic }) => topic), topics)
      yield* engine.commit(changes({ retained: topics.map((topic) => ({ topic, message: null })) }), 1)
      assert.isEmpty(yield* engine.readRetained("", 10))
    }).pipe(Effect.scoped))

  test(
    "a text that the database's encoding lacks is refused at once, and does not block the log",
    (url, server) =>
      Effect.gen(function* () {
        server.query(`CREATE DATABASE ${server.name}_latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'`)
        const open = openPostgres({ url: url.replace(server.name, `${server.name}_latin`), durability: "process" })
        const retained = (topic: string) => changes({ retained: [{ topic, message: message(1) }] })
        yield* Effect.scoped(Effect.gen(function* () {
          const engine = yield* open
          for (
            const batch of [
              retained("温度"),
              changes({ retained: [{ topic: "温度", message: null }] }),
              changes({ sessions: [session(1)], subscriptions: [subscription(1, "温度")] }),
              changes({ records: [{ kind: "user", key: "温度", value: bytes("x") }] })
            ]
          ) assert.isTrue(isOfTheChange(yield* Effect.flip(engine.commit(batch, 1))))
          // Other texts are only bytes in a body.
          yield* engine.commit({ ...retained("größe"), sessions: [session(1, { clientId: "温度" })] }, 1)
          // A deletion makes a checkpoint worth its while.
          yield* engine.commit(changes({ sessionsEnded: [2] }), 1)
          while (yield* engine.tidy) continue
        }))
        const engine = yield* open
        assert.deepStrictEqual((yield* engine.readRetained("", 10)).map(({ topic }) => topic), ["größe"])
        assert.deepStrictEqual((yield* engine.readSessions(0, 10)).map(({ row }) => row.clientId), ["温度"])
      }).pipe(Effect.scoped)
  )

  test(
    "lists all retained messages in a database whose encoding has another order than UTF-8",
    (url, server) =>
      Effect.gen(function* () {
        server.query(`CREATE DATABASE ${server.name}_windows TEMPLATE template0 ENCODING 'WIN1252' LOCALE 'C'`)
        const own = url.replace(server.name, `${server.name}_windows`)
        // Each start moves the earlier topics from the log into the table. WIN1252 has the euro sign before ü.
        for (const topic of ["€", "ü", "a"]) {
          const batch = changes({ retained: [{ topic, message: message(1) }] })
          yield* Effect.scoped(
            Effect.flatMap(openPostgres({ url: own, durability: "process" }), (one) => one.commit(batch, 1))
          )
        }
        const { retained } = yield* storeContent(yield* openPostgresReader(own))
        assert.deepStrictEqual(retained.map(({ topic }) => topic), ["a", "ü", "€"])
      }).pipe(Effect.scoped)
  )

  it.live("reports an invalid address and an unreachable server", () =>
    Effect.gen(function* () {
      const open = (url: string) => Effect.flip(openPostgres({ url, durability: "fsync" }))
      for (const bad of ["", "localhost", "http://localhost/x", "postgres://localhost/x?schema=a;b"]) {
        assert.match((yield* open(bad)).message, /store.url: expected postgres:/)
      }
      const failure = yield* open("postgres://user:secret@127.0.0.1:1/nowhere")
      assert.strictEqual(failure.kind, "unreachable")
      assert.match(failure.message, /^store postgres:\/\/127.0.0.1:1\/nowhere\?schema=emqttd: .*ECONNREFUSED/)
      assert.notMatch(failure.message, /secret/)
    }).pipe(Effect.scoped))
})
