// A process is killed while it cleans up a store, or while it migrates one. After any number of kills, the
// store has the same content as the memory engine. CRASH_ROUNDS sets the number of stores.
// CRASH_SEED repeats a run.
import { assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { randomInt } from "node:crypto"
import * as fs from "node:fs"
import { DatabaseSync } from "node:sqlite"
import { type Changes, type Engine, growingChanges, noChanges } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { openSqliteReader } from "../../../src/store/sqlite/openReader.ts"
import { Random } from "../../mqtt/generators.ts"
import { seeded } from "../../base/otp/turns.ts"
import { changes, delivery, message, session, subscription } from "../../store/rows.ts"
import { sqliteFolder } from "../../store/sqliteFolder.ts"
import { onlyIf } from "../../support/applicable.ts"
import { withHiddenValues, writeFormat3 } from "../../support/formats/format3.ts"
import { exportOf } from "../../support/formats/released.ts"
import { importStore } from "../../support/importStore.ts"
import { openForTest } from "../../support/openForTest.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"
import { assertMigratedContent, assertSameContent, storeContent } from "../../support/storeContent.ts"
import { killablePostgres, killableSqlite, type KillableStore } from "./killableStores.ts"
import { canRecord, missingRecorder } from "./RecordedDisk.ts"

const rounds = Number(process.env["CRASH_ROUNDS"] ?? (hasManySeeds ? 2 : 1))
const seed = Number(process.env["CRASH_SEED"] ?? randomInt(1_000_000))
const timeout = 60_000 + rounds * 30_000
/** These are the first steps of a process. The change of the version is among them. */
const stepsOfCopy = 16

// --- the content -----------------------------------------------------------------------------------------------------

/** These numbers are above those in the stores of format 2. */
const sleeper = 100
const others = Array.from({ length: 12 }, (_, at) => sleeper + 1 + at)

/** Most messages are for one of the others. The few for the sleeper lie between them, and some are for everyone. */
const traffic = (): Changes => {
  const rows = growingChanges()
  const everyone = [sleeper, ...others]
  rows.sessions = everyone.map((number) => session(number))
  rows.subscriptions = everyone.map((number) => subscription(number, "a/#"))
  for (let number = 100; number < 3_100; number++) {
    const packet = Buffer.alloc(number % 7 === 0 ? 3_000 : 200, `${number} `)
    rows.messages.push(message(number, { packet }))
    const receivers = number % 100 === 0 ? everyone : number % 100 === 51 ? [sleeper] : [others[number % others.length]]
    for (const receiver of receivers) rows.deliveries.push(delivery(receiver, number, number))
    if (number % 30 !== 0) continue
    const { message: _, ...content } = message(number, { packet })
    rows.retained.push({ topic: `retained/${number}`, message: content })
  }
  return rows
}

const stored = traffic()

interface Batch {
  readonly now: number
  readonly changes: Changes
}

/** Of each three others, one ends, one acknowledges everything, and one acknowledges all but each tenth message. */
const leaving = others.map((number, at): Batch => {
  const pending = stored.deliveries.filter((row) => row.session === number)
  const done = pending.filter((_, index) => at % 3 === 1 || index % 10 !== 0)
  const deliveriesDone = done.map(({ sequence }) => ({ session: number, sequence }))
  return { now: 2 + at, changes: changes(at % 3 === 0 ? { sessionsEnded: [number] } : { deliveriesDone }) }
})

interface Work {
  /** Fills the store and the memory engine with the same content. */
  readonly prepare: (store: KillableStore, model: Engine, engine: string) => Effect.Effect<unknown, unknown>
  /** The batches that the killed process commits. */
  readonly batches: ReadonlyArray<Batch>
  readonly keepsCopy?: true
  readonly compare?: typeof assertSameContent
}

const cleanUp: Work = {
  prepare: ({ location }, model) =>
    Effect.scoped(Effect.gen(function* () {
      for (const engine of [model, yield* openForTest(location, new Random(seed))]) {
        yield* engine.commit({ ...stored, messages: [], deliveries: [] }, 1)
        for (const messages of Map.groupBy(stored.messages, (row) => Math.floor(row.message / 200)).values()) {
          const numbers = new Set(messages.map((row) => row.message))
          yield* engine.commit(
            changes({ messages, deliveries: stored.deliveries.filter((row) => numbers.has(row.message)) }),
            1
          )
        }
      }
    })),
  batches: leaving
}

const migration: Work = {
  prepare: (store, model, engine) =>
    Effect.gen(function* () {
      store.writeFormat2(stored)
      yield* importStore(model, exportOf("0.2.0", engine), 1)
      yield* model.commit(stored, 1)
    }),
  batches: [{ now: Number.MAX_SAFE_INTEGER, changes: noChanges }]
}

const ofFormat3 = withHiddenValues({
  ...stored,
  messages: stored.messages.filter(({ message }) => message >= 2_800),
  deliveries: stored.deliveries.filter(({ message }) => message >= 2_800)
})

const migrationOfRows: Work = {
  prepare: ({ location }, model) => Effect.andThen(writeFormat3(location, [ofFormat3]), model.commit(ofFormat3, 1)),
  batches: migration.batches,
  compare: assertMigratedContent
}

// --- the kills -------------------------------------------------------------------------------------------------------

const assertSame = Effect.fnUntraced(function* (engine: Engine, model: Engine, work: Work) {
  const { compare = assertSameContent } = work
  compare(yield* storeContent(engine), yield* storeContent(model))
  assert.deepStrictEqual({ ...yield* engine.stats, bytes: 0 }, yield* model.stats)
})

/** A copy that has its name is complete, and has no row of format 4. It exists before the store changes its format. */
const assertCopy = Effect.fnUntraced(function* (file: string, model: Engine) {
  const copy = `${file}.before-upgrade`
  if (!fs.existsSync(copy)) return assert.strictEqual(yield* versionOf(file), 3)
  assert.strictEqual(yield* versionOf(copy), 3)
  assertMigratedContent(yield* storeContent(yield* openSqliteReader(copy)), yield* storeContent(model))
  // The tag and the name of the node, as only format 4 writes them.
  assert.isFalse(fs.readFileSync(copy).includes("\x01\x06a@test"))
}, Effect.scoped)

const versionOf = (file: string) =>
  Effect.sync(() => {
    const database = new DatabaseSync(file, { readOnly: true })
    try {
      return database.prepare("PRAGMA user_version").get()?.["user_version"]
    } finally {
      database.close()
    }
  })

/** Runs the process once for each of `kills`, or once without a kill. Then it checks the store and finishes the work. */
const round = Effect.fnUntraced(
  function* (store: KillableStore, engineName: string, work: Work, kills: ReadonlyArray<number | undefined>) {
    const model = yield* openMemory
    yield* work.prepare(store, model, engineName)
    let reported = 0
    const runs = []
    for (const killAt of kills) {
      const input = JSON.stringify({
        seed,
        keepsCopy: work.keepsCopy,
        batches: work.batches.filter(({ now }) => now > reported)
      })
      const ended = yield* Effect.promise(() => store.run(input, killAt))
      assert.oneOf(ended.code, killAt === undefined ? [0] : [0, null], ended.stderr)
      reported = Math.max(reported, ...ended.stdout.split("\n").map(Number))
      runs.push(ended)
      if (work.keepsCopy) yield* assertCopy(store.location, model)
    }

    const engine = yield* openForTest(store.location, new Random(seed))
    const { committedAt, message, session } = engine.highest
    assert.deepStrictEqual([session, message], [others.at(-1), stored.messages.at(-1)?.message])
    assert.isAtLeast(committedAt, reported, "a batch that was reported as committed is lost")
    for (const { changes, now } of work.batches) if (now <= committedAt) yield* model.commit(changes, now)
    yield* assertSame(engine, model, work)

    for (const { changes, now } of work.batches.filter((batch) => batch.now > committedAt)) {
      for (const one of [engine, model]) yield* one.commit(changes, now)
    }
    while (yield* engine.tidy) continue
    yield* assertSame(engine, model, work)
    return runs
  },
  Effect.scoped
)

let server: PostgresDatabase
beforeAll(() => void (missingPostgres === undefined && (server = PostgresDatabase.create())))

const engines = [
  { name: "sqlite", applies: canRecord, missing: missingRecorder, make: killableSqlite },
  {
    name: "postgres",
    applies: true,
    missing: missingPostgres,
    make: (folder: string) => killablePostgres(folder, server)
  }
]

const works: ReadonlyArray<readonly [string, Work]> = [
  ["clean-up", cleanUp],
  ["the migration of format 2", migration],
  ["the migration of format 3", migrationOfRows],
  ["the copy before a migration", { ...migrationOfRows, keepsCopy: true }]
]

for (const [title, work] of works) {
  describe(`kills during ${title}, seed ${seed}`, () => {
    for (const { applies, make, missing, name } of work.keepsCopy ? engines.slice(0, 1) : engines) {
      it.live(`${name}: ${rounds} stores, and each has everything`, (context) => {
        context.skip(missing !== undefined, missing)
        const random = seeded(seed)
        const inNewStore = (kills: ReadonlyArray<number | undefined>) =>
          Effect.scoped(
            Effect.flatMap(sqliteFolder, ({ directory }) => round(make(directory, random), name, work, kills))
          )
        return Effect.gen(function* () {
          const [{ steps }] = yield* inNewStore([undefined])
          let killed = 0
          // The number of steps varies a little, so a late kill may miss its process.
          for (let count = 0; count < rounds || (killed === 0 && count < 5); count++) {
            // The first kills of all rounds cover the whole work. Later ones meet a process that continues it.
            const span = work.keepsCopy ? stepsOfCopy : steps
            const first = 1 + Math.floor((count % rounds * span + random(span)) / rounds)
            const runs = yield* inNewStore([first, ...Array.from({ length: random(3) }, () => 1 + random(steps >> 1))])
            killed += runs.filter(({ code }) => code === null).length
          }
          assert.isAtLeast(killed, Math.max(1, rounds >> 1))
          process.stdout.write(`${title}, ${name}, seed ${seed}: ${killed} kills in ${steps} steps\n`)
        })
      }, { ...onlyIf(applies), timeout })
    }
  })
}
