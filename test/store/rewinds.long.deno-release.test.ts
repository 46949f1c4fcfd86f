// Stores in a PostgreSQL that goes back in time, or that responds from a standby.
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { type Engine, noChanges } from "../../src/store/Engine.ts"
import { clusterSchemaOf } from "../../src/store/postgres/cluster/clusterSchema.ts"
import { openSharedDatabase } from "../../src/store/postgres/cluster/PgSharedDatabase.ts"
import { openPostgres, openPostgresReader } from "../../src/store/postgres/PostgresEngine.ts"
import { lostSince } from "../../src/store/postgres/rewinds.ts"
import { readRewind, rewindKind } from "../../src/store/Rewind.ts"
import { openOwnStore } from "../../src/store/shared/openMemberStore.ts"
import { AsynchronousPair } from "../support/AsynchronousPair.ts"
import { eventually } from "../support/eventually.ts"
import { missingPgpool, Pgpool } from "../support/Pgpool.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"

const test = (title: string, run: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(title, () => Effect.scoped(run()), 120_000)

const started = <A extends { stop(): unknown }>(start: () => A | Promise<A>) =>
  Effect.acquireRelease(Effect.promise(async () => start()), (one) => Effect.promise(async () => one.stop()))

const folder = Effect.acquireRelease(
  Effect.sync(() => fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-rewinds-"))),
  (made) => Effect.sync(() => fs.rmSync(made, { recursive: true }))
)

const open = (url: string, dataDirectory?: string) => openPostgres({ url, durability: "fsync", dataDirectory })

const openMember = (url: string, name: string) =>
  Effect.flatMap(
    openSharedDatabase({ url, ca: "", cluster: "c", durability: "fsync", log: () => {} }),
    (database) => openOwnStore({ database, now: () => performance.now(), log: () => {} }, name)
  )

const note = (engine: Engine, key: string, at = Date.now()) =>
  engine.commit({ ...noChanges, records: [{ kind: "note", key, value: new Uint8Array(1) }] }, at)
const notesIn = (store: Pick<Engine, "readRecords">) =>
  Effect.map(store.readRecords("note", "", 10), (rows) => rows.map(({ key }) => key))
const marksIn = (store: Pick<Engine, "readRecords">) =>
  Effect.map(store.readRecords(rewindKind, "", 10), (rows) => rows.map(readRewind))
const marksAtStart = (url: string, dataDirectory?: string) =>
  Effect.scoped(Effect.flatMap(open(url, dataDirectory), marksIn))

/** The connections of the former server fail first. */
const outcome = <A, E extends { readonly kind: string }>(call: Effect.Effect<A, E>) =>
  Effect.retry(call, { while: ({ kind }) => kind === "unreachable" })

/** Moves all changes into the tables, so that a read has to ask the server. */
const checkpoint = (engine: Engine) =>
  Effect.andThen(
    engine.commit({ ...noChanges, records: [{ kind: "other", key: "none", value: null }] }, Date.now()),
    Effect.repeat(engine.tidy, { while: (hasMore) => hasMore })
  )

describe.skipIf(missingPostgres !== undefined)(`a database that goes back in time ${missingPostgres ?? ""}`, () => {
  test("a running broker marks its store with the time span before it stops", () =>
    Effect.gen(function* () {
      const pair = yield* started(AsynchronousPair.start)
      yield* Effect.scoped(Effect.gen(function* () {
        const engine = yield* open(pair.url)
        yield* note(engine, "kept", 1_000)
        pair.lag()
        yield* note(engine, "lost")
        pair.failOver()
        assert.match((yield* Effect.flip(outcome(note(engine, "refused")))).message, /gone back in time/)
        yield* Effect.flip(engine.whenLost ?? Effect.never)
      }))
      const stoppedAt = Date.now()
      const engine = yield* open(pair.url)
      const [mark, ...others] = yield* marksIn(engine)
      assert.deepStrictEqual([yield* notesIn(engine), mark?.from, others], [["kept"], 1_000, []])
      assert.approximately(mark?.until ?? 0, stoppedAt, 120_000)
    }))

  test("a broker that was stopped or killed finds the loss at its start, also behind a recovery broker", () =>
    Effect.gen(function* () {
      const database = PostgresDatabase.create()
      const [url, own, ofKilled] = [database.url("s"), yield* folder, yield* folder]
      const progressIn = (directory: string) => path.join(directory, "store.progress")
      const dump = yield* Effect.scoped(Effect.gen(function* () {
        const engine = yield* open(url, own)
        yield* note(engine, "kept", 1_000)
        const dump = database.dump("s")
        yield* note(engine, "lost")
        yield* Effect.promise(() =>
          eventually("the file has the commit", () => fs.readFileSync(progressIn(own), "utf8").includes('"row":2'))
        )
        fs.copyFileSync(progressIn(own), progressIn(ofKilled))
        return dump
      }))
      const restore = () => database.load(`BEGIN; DROP SCHEMA s CASCADE; ${dump} COMMIT;`)
      const starts = (directory: string) =>
        Effect.map(marksAtStart(url, directory), (all) => all.map(({ from }) => from))
      assert.deepStrictEqual(yield* starts(own), [])

      restore()
      assert.deepStrictEqual(yield* starts(own), [1_000])
      assert.deepStrictEqual(yield* starts(own), [1_000], "a loss is marked once")

      restore()
      // This run makes the store's count greater than that in the file.
      yield* Effect.scoped(Effect.flatMap(open(url), (engine) => Effect.andThen(note(engine, "n"), checkpoint(engine))))
      assert.deepStrictEqual(yield* starts(ofKilled), [1_000])

      database.query("DROP SCHEMA s CASCADE")
      assert.deepStrictEqual(yield* starts(own), [], "a store that was adopted and removed has lost nothing")
    }))

  test("a store is unchecked if its broker has failed together with a primary that had an asynchronous standby", () =>
    Effect.gen(function* () {
      const primary = yield* started(() => PostgresServer.start())
      const standby = yield* started(() => primary.startStandby())
      const holds = (sql: string) => Effect.promise(() => eventually(sql, () => primary.query(sql) === "t"))
      yield* holds("SELECT state = 'streaming' FROM pg_stat_replication")
      assert.deepStrictEqual(yield* marksAtStart(primary.url("stopped")), [])
      yield* Effect.scoped(Effect.gen(function* () {
        yield* note(yield* open(primary.url("failed")), "n", 1_000)
        yield* holds("SELECT flush_lsn >= pg_current_wal_flush_lsn() FROM pg_stat_replication")
        primary.pause()
      }))
      standby.query("SELECT pg_promote()")
      primary.resume()
      assert.deepStrictEqual(yield* marksAtStart(primary.url("failed")), [], "a restart of the server loses nothing")
      assert.deepStrictEqual(yield* marksAtStart(standby.url("stopped")), [])
      const marks = yield* marksAtStart(standby.url("failed"))
      assert.deepStrictEqual(marks.map(({ from, isUnchecked }) => [from, isUnchecked]), [[1_000, true]])
    }))

  it("gives no verdict about a run that has dropped out of the list", () => {
    const runs = Array.from({ length: 32 }, (_, index) => ({ id: `${index}`, count: 10 + index, row: 0, at: index }))
    const last = { store: "s", run: "former", row: 0, at: 100 }
    assert.isUndefined(lostSince({ ...last, count: 9 }, { store: "s", runs }))
    assert.deepStrictEqual(lostSince({ ...last, count: 50 }, { store: "s", runs }), { from: 31, until: 100 })
  })

  test("a member that has lost commits changes no owner, stops the others, and marks the store of a dead one", () =>
    Effect.gen(function* () {
      const pair = yield* started(AsynchronousPair.start)
      const dead = yield* Effect.scoped(Effect.map(openMember(pair.url, "dead"), ({ lease }) => lease.tenure.schema))
      const member = yield* openMember(pair.url, "a")
      const [row] = yield* member.owners.change([{ _tag: "Claim", clientId: "meter" }], 0)
      pair.lag()
      yield* note(member, "lost")
      const release = { _tag: "Release", clientId: "meter", token: row?.token ?? 0 } as const
      // This member has lost nothing, because it starts on the new primary.
      const other = yield* openMember(pair.standbyUrl, "b")
      pair.failOver()

      assert.match((yield* Effect.flip(outcome(member.owners.change([release], 0)))).message, /gone back in time/)
      assert.match((yield* Effect.flip(member.whenLost)).message, /gone back in time/)
      assert.strictEqual(pair.primary.query(`SELECT node FROM ${clusterSchemaOf("c")}.owner`), "a")
      assert.match((yield* Effect.flip(note(other, "refused"))).message, /gone back in time/)
      assert.match((yield* Effect.flip(other.whenLost)).message, /gone back in time/)
      assert.lengthOf(yield* marksIn(yield* openPostgresReader(`${pair.url}?schema=${dead}`)), 1)
    }))

  test("a member notices the loss of nothing but its renewals, and survives a restart of the server", () =>
    Effect.gen(function* () {
      const pair = yield* started(AsynchronousPair.start)
      const member = yield* openMember(pair.url, "a")
      pair.primary.pause()
      pair.primary.resume()
      yield* outcome(member.owners.change([{ _tag: "Claim", clientId: "meter" }], 0))
      yield* outcome(note(member, "kept"))
      pair.lag()
      yield* member.lease.renew
      pair.failOver()
      assert.match((yield* Effect.flip(member.whenLost)).message, /gone back in time/)
    }))

  test("a read fails if it comes from a server without the last transaction, even if it finds no row", () =>
    Effect.gen(function* () {
      const database = PostgresDatabase.create()
      const engine = yield* open(database.url("s"))
      const dump = database.dump("s")
      yield* note(engine, "new")
      yield* checkpoint(engine)
      assert.deepStrictEqual(yield* notesIn(engine), ["new"])
      database.load(`BEGIN; DROP SCHEMA s CASCADE; ${dump} COMMIT;`)
      for (const read of [notesIn(engine), engine.readDeliveries(1, 0, 10), engine.readSessions(0, 10)]) {
        assert.match((yield* Effect.flip<unknown, { message: string }, never>(read)).message, /lacks the last commits/)
      }
    }))

  test("a role without privileges sees whether its commits wait for a standby", () =>
    Effect.gen(function* () {
      const primary = yield* started(() => PostgresServer.start())
      primary.query("CREATE ROLE plain LOGIN; GRANT CREATE ON DATABASE postgres TO plain")
      const url = primary.url("s").replace("emqttd@", "plain@")
      const seen = (durability: "fsync" | "process" = "fsync") =>
        Effect.scoped(Effect.map(openPostgres({ url, durability }), ({ standby }) => standby))
      const holds = (sql: string) => Effect.promise(() => eventually(sql, () => primary.query(sql) === "t"))
      assert.strictEqual(yield* seen(), "none")
      yield* started(() => primary.startStandby())
      yield* holds("SELECT state = 'streaming' FROM pg_stat_replication")
      assert.strictEqual(yield* seen(), "asynchronous")
      primary.query("REVOKE SELECT ON pg_stat_replication FROM PUBLIC")
      assert.strictEqual(yield* seen(), "none")
      primary.query("ALTER SYSTEM SET synchronous_standby_names = '*'")
      primary.query("SELECT pg_reload_conf()")
      yield* holds("SELECT sync_state = 'sync' FROM pg_stat_replication")
      assert.deepStrictEqual([yield* seen(), yield* seen("process")], ["synchronous", "asynchronous"])
    }))

  describe.skipIf(missingPgpool !== undefined)(`Pgpool-II ${missingPgpool ?? ""}`, () => {
    test("a member reads its own commits while the standby is behind", () =>
      Effect.gen(function* () {
        const primary = yield* started(() => PostgresServer.start())
        const standby = yield* started(() => primary.startStandby())
        standby.query("SELECT pg_wal_replay_pause()")
        const { url } = yield* started(() => Pgpool.start(primary, standby))
        for (const key of ["first", "second"]) {
          yield* Effect.scoped(Effect.gen(function* () {
            const member = yield* openMember(url, "a")
            yield* note(member, key)
            yield* checkpoint(member)
            yield* member.owners.change([{ _tag: "Claim", clientId: key }], 0)
            assert.include(yield* notesIn(member), key)
            assert.include((yield* member.owners.readOwn("", 10)).map(({ clientId }) => clientId), key)
            const reader = yield* openPostgresReader(`${url}&schema=${member.lease.tenure.schema}`)
            assert.include(yield* notesIn(reader), key)
          }))
        }
      }))
  })
})
