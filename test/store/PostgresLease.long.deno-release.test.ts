// One broker a schema in PostgreSQL: behind PgBouncer, after a takeover, beside a broker of release 0.1.0; and what an administrator has prepared.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { Lease } from "../../src/store/postgres/Lease.ts"
import { parseAddress, PgConnector } from "../../src/store/postgres/PgConnector.ts"
import { openPostgres, openPostgresReader } from "../../src/store/postgres/PostgresEngine.ts"
import { statementsFor } from "../../src/store/postgres/schema.ts"
import { Certificates, certificates, opensslMissing } from "../support/certificates.ts"
import { freePort } from "../support/freePort.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"
import { changes, numbers, queued, session } from "./rows.ts"

let server: PostgresDatabase | undefined
let pooler: PgBouncer | undefined
beforeAll(async () => {
  if (missingPostgres !== undefined) return
  server = PostgresDatabase.create()
  if (missingPgBouncer === undefined) pooler = await PgBouncer.start(server.url("any"))
})
afterAll(() => pooler?.stop())

const open = (url: string) => openPostgres({ url, durability: "fsync" })
const batch = (number: number) => changes({ sessions: [session(number)] })
const sessionsIn = (engine: Effect.Success<ReturnType<typeof open>>) =>
  Effect.map(engine.readSessions(0, 100), (rows) => rows.map(({ row }) => row.session))

const test = (title: string, run: (server: PostgresDatabase) => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(title, (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    return server === undefined ? Effect.void : Effect.scoped(run(server))
  })

const pooled = (
  title: string,
  run: (url: string, server: PostgresDatabase) => Effect.Effect<void, unknown, Scope.Scope>
) =>
  it.live(title, (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    context.skip(missingPgBouncer !== undefined, missingPgBouncer)
    const schema = `pooled_${++schemas}`
    return server === undefined || pooler === undefined ? Effect.void : Effect.scoped(run(pooler.url(schema), server))
  })
let schemas = 0

describe("the lease of a schema", () => {
  test("a broker that has lost it never writes again, even after the other one has ended", (server) =>
    Effect.gen(function* () {
      const first = yield* open(server.url("taken"))
      yield* first.commit(batch(1), 1)
      yield* Effect.scoped(Effect.gen(function* () {
        // As when the first one's network is gone, and the server notices it.
        const cut = Effect.sync(() =>
          server.query(
            "SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_database ON database = oid " +
              "WHERE locktype = 'advisory' AND objid = 1883 AND datname = current_database()"
          )
        )
        // The heartbeat of the first one may take the lease back before the second one has it.
        const second = yield* Effect.retry(Effect.andThen(cut, open(server.url("taken"))), { times: 5 })
        yield* second.commit(batch(2), 2)
        assert.strictEqual((yield* Effect.flip(first.commit(batch(3), 3))).kind, "locked")
      }))
      const failure = yield* Effect.flip(first.commit(batch(3), 3))
      assert.strictEqual(failure.kind, "locked")
      assert.match(failure.message, /another emqttd has taken over this store/)
      assert.deepStrictEqual(yield* sessionsIn(yield* openPostgresReader(server.url("taken"))), [1, 2])
    }))

  test("another node fences the store and reads one session, while the log has changes of many", (server) =>
    Effect.gen(function* () {
      const url = server.url("fenced")
      const sessions = numbers(3).map((number) => session(number))
      const traffic = (first: number) => queued(numbers(30, first), (number) => [1 + number % 3])
      yield* Effect.scoped(Effect.flatMap(open(url), (engine) => engine.commit({ ...traffic(1), sessions }, 1)))
      // This start has moved the first batch into chunks. The second batch stays in the log.
      const owner = yield* open(url)
      yield* owner.commit({ ...traffic(31), deliveriesDone: [{ session: 1, sequence: 3 }] }, 2)
      // A reader would report these chunks if it read them.
      server.query("UPDATE fenced.queue SET body = substr(body, 2) WHERE session <> 1")

      const address = yield* parseAddress(url, "")
      const fence = new PgConnector(address, (connection) => new Lease("fenced", address.name).take(connection, false))
      yield* Effect.addFinalizer(() => fence.drop())
      // The heartbeat of the owner may come between reading and taking the lease.
      yield* Effect.retry(fence.use(() => Effect.void), { times: 5 })
      assert.strictEqual((yield* Effect.flip(owner.commit(traffic(61), 3))).kind, "locked")

      const reader = yield* openPostgresReader(url)
      const pending = yield* reader.readDeliveries(1, 0, 100)
      assert.deepStrictEqual(pending.map(({ sequence }) => sequence), numbers(19, 2).map((number) => 3 * number))
      assert.deepStrictEqual((yield* reader.readSessions(0, 1)).map(({ pending }) => pending), [19])
      assert.deepStrictEqual([server.query("SELECT count(*) FROM fenced.log"), reader.damaged.size], ["1", 0])
    }))

  pooled(
    "behind PgBouncer a second one is refused, and let in at once when the first has stopped",
    (url) =>
      Effect.gen(function* () {
        yield* Effect.scoped(Effect.gen(function* () {
          const first = yield* open(url)
          yield* first.commit(batch(1), 1)
          assert.strictEqual((yield* Effect.flip(open(url))).kind, "locked")
          yield* first.commit(batch(2), 2)
        }))
        const began = performance.now()
        const second = yield* open(url)
        assert.isBelow(performance.now() - began, 9_000, "it need not wait until the first one is silent")
        yield* second.commit(batch(3), 3)
        assert.deepStrictEqual(yield* sessionsIn(second), [1, 2, 3])
      })
  )

  pooled("behind PgBouncer it is not let in beside one of release 0.1.0", (url, server) =>
    Effect.gen(function* () {
      const schema = new URL(url).searchParams.get("schema") ?? ""
      yield* Effect.scoped(open(url))
      const old = new PgConnector(yield* parseAddress(server.url(schema), ""), (connection) =>
        Effect.asVoid(connection.query(`SELECT pg_advisory_lock(hashtext('emqttd ${schema}'), 1883)`)))
      yield* Effect.addFinalizer(() =>
        old.drop()
      )
      yield* old.use(() => Effect.void)
      const failure = yield* Effect.flip(open(url))
      assert.strictEqual(failure.kind, "locked")
      assert.match(failure.message, /another emqttd uses this store, through server process \d+/)
    }))
})

describe("a schema that an administrator has prepared", () => {
  const restricted = (server: PostgresDatabase, schema: string, role: string) => {
    server.query(`REVOKE CREATE ON DATABASE ${server.name} FROM PUBLIC`)
    server.query(`CREATE ROLE ${role} LOGIN`)
    return server.url(schema).replace("emqttd@", `${role}@`)
  }

  test("works if it is empty and the broker may create tables", (server) =>
    Effect.gen(function* () {
      const maker = `${server.name}_maker`
      const url = restricted(server, "empty_one", maker)
      server.query(`CREATE SCHEMA empty_one AUTHORIZATION ${maker}`)
      const engine = yield* open(url)
      yield* engine.commit(batch(1), 1)
      assert.deepStrictEqual(yield* sessionsIn(engine), [1])
    }))

  test("works if it has the tables of the manual and the broker may not create any", (server) =>
    Effect.gen(function* () {
      const writer = `${server.name}_writer`
      const url = restricted(server, "emqttd", writer)
      const manual = readFileSync(join(import.meta.dirname, "../../docs/internals/store.md"), "utf8")
      const sql = /```sql\n(CREATE SCHEMA "emqttd";[^]*?)```/.exec(manual)?.[1] ?? ""
      const { first, schema, tables } = statementsFor("emqttd")
      const plain = (text: string) => text.replace(/\s+/g, " ").trim()
      assert.include(plain(sql), plain([schema, ...tables, first].map((statement) => `${statement};`).join("\n")))
      server.query(sql.replaceAll("the_user", writer))
      const engine = yield* open(url)
      yield* engine.commit(batch(1), 1)
      assert.deepStrictEqual(yield* sessionsIn(engine), [1])
    }))
})

describe("store.ca", () => {
  it.live("is the CA that checks the server's certificate", (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    context.skip(opensslMissing !== undefined, opensslMissing)
    const files = certificates()
    return Effect.gen(function* () {
      const port = yield* Effect.promise(() => freePort())
      const tls = { ca: files.file("ca.crt"), cert: files.file("server.crt"), key: files.file("server.key"), port }
      yield* Effect.acquireRelease(
        Effect.sync(() => PostgresServer.start(tls)),
        (started) => Effect.sync(() => started.stop())
      )
      const url = `postgres://emqttd@localhost:${port}/postgres`
      const engine = yield* openPostgres({ url, ca: tls.ca, durability: "fsync" })
      yield* engine.commit(batch(1), 1)
      const another = new Certificates("Another CA").file("ca.crt")
      const refused = yield* Effect.flip(openPostgres({ url, ca: another, durability: "fsync" }))
      assert.strictEqual(refused.kind, "unreachable")
      const missing = yield* Effect.flip(openPostgres({ url, ca: "/nowhere/ca.pem", durability: "fsync" }))
      assert.match(missing.message, /store\.ca: \/nowhere\/ca\.pem cannot be read/)
    }).pipe(Effect.scoped)
  })
})
