// `emqttd store …` as a user runs it: on a folder, with and without a broker that writes it.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { restoreBackup } from "../../src/features/backups/copy/restoreBackup.ts"
import { bytes, changes, delivery, message, session, subscription } from "../store/rows.ts"
import { type SqliteFolder, sqliteFolder } from "../store/sqliteFolder.ts"
import { skipUnless } from "../support/applicable.ts"
import { run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"

const filled = Effect.gen(function* () {
  const folder = yield* sqliteFolder
  yield* Effect.scoped(Effect.gen(function* () {
    const engine = yield* folder.open()
    yield* engine.commit(
      changes({
        sessions: [session(1), session(2)],
        subscriptions: [subscription(1, "a")],
        messages: [message(1, { packet: bytes("spoil-me") }), message(2)],
        deliveries: [delivery(1, 1, 1), delivery(2, 1, 2)]
      }),
      1_700_000_000_000
    )
  }))
  return folder
})

const storeBy = (runner: typeof runInProcess) => ({ directory }: SqliteFolder, ...args: ReadonlyArray<string>) =>
  Effect.promise(() => runner(["store", ...args, "--data", directory]))
const store = storeBy(run)
/** For set-up and further cases. Each job also runs as a process, and always while the test has the store open. */
const storeInProcess = storeBy(runInProcess)

describe("emqttd store", () => {
  it.live("check and stats, also while the store is in use", () =>
    Effect.gen(function* () {
      const folder = yield* filled
      yield* folder.open()
      const checked = yield* store(folder, "check")
      assert.deepStrictEqual([checked.code, checked.stderr], [0, ""])
      assert.match(checked.stdout, /^ok: sqlite .*store\.sqlite: 5 rows read\n$/)
      const counted = yield* store(folder, "stats", "--json")
      const { bytes: size, store: name, ...counts } = JSON.parse(counted.stdout)
      assert.isAbove(size, 0)
      assert.match(name, /^sqlite /)
      assert.deepStrictEqual(counts, {
        sessions: 2,
        subscriptions: 1,
        messages: 2,
        deliveries: 2,
        retained: 0,
        records: 0,
        last_commit: "2023-11-14T22:13:20.000Z"
      })
      assert.match((yield* store(folder, "stats")).stdout, /^sessions +2$/m)
    }).pipe(Effect.scoped))

  it.live("check names a damaged row, exit 74", () =>
    Effect.gen(function* () {
      const folder = yield* filled
      assert.isAbove(folder.spoil("spoil-me"), 0)
      const { code, stderr } = yield* store(folder, "check")
      assert.strictEqual(code, 74)
      assert.match(stderr, /^emqttd: sqlite .*: damaged row: delivery 1 1\n$/)
    }).pipe(Effect.scoped))

  it.live("backup while in use, restore when not; what was there is kept", () =>
    Effect.gen(function* () {
      const folder = yield* filled
      const copy = path.join(folder.directory, "copy.sqlite")
      yield* Effect.scoped(Effect.gen(function* () {
        const engine = yield* folder.open()
        assert.strictEqual((yield* store(folder, "backup", copy)).code, 0)
        const again = yield* store(folder, "backup", copy)
        assert.deepStrictEqual([again.code, again.stderr], [
          74,
          `emqttd: ${copy}: this file exists already\n`
        ])
        yield* engine.commit(changes({ sessionsEnded: [1, 2] }), 2)
        const refused = yield* store(folder, "restore", copy)
        assert.strictEqual(refused.code, 74)
        assert.match(refused.stderr, /another emqttd uses this store/)
      }))
      const restored = yield* store(folder, "restore", copy)
      assert.deepStrictEqual([restored.code, restored.stderr], [0, ""])
      assert.match(restored.stdout, /store\.sqlite\.replaced-/)
      const engine = yield* folder.open()
      assert.strictEqual((yield* engine.stats).deliveries, 2)
      assert.lengthOf(folder.names().filter((name) => name.startsWith("store.sqlite.replaced-")), 1)
    }).pipe(Effect.scoped))

  it.live("restore sets aside a write-ahead log whose database is gone", () =>
    Effect.gen(function* () {
      const folder = yield* filled
      const [copy, file] = ["copy.sqlite", "store.sqlite"].map((name) => path.join(folder.directory, name))
      assert.strictEqual((yield* storeInProcess(folder, "backup", copy)).code, 0)
      const log = yield* Effect.scoped(Effect.gen(function* () {
        yield* (yield* folder.open()).commit(changes({ sessionsEnded: [1, 2] }), 2)
        return fs.readFileSync(`${file}-wal`)
      }))
      fs.rmSync(file)
      fs.writeFileSync(`${file}-wal`, log)
      assert.strictEqual((yield* storeInProcess(folder, "restore", copy)).code, 0)
      assert.isFalse(fs.existsSync(`${file}-wal`))
      assert.strictEqual((yield* (yield* folder.open()).stats).deliveries, 2)
    }).pipe(Effect.scoped))

  it.live("a broker refuses the store of an interrupted restore, until the restore is repeated", () =>
    Effect.gen(function* () {
      const folder = yield* filled
      const copy = path.join(folder.directory, "copy.sqlite")
      assert.strictEqual((yield* storeInProcess(folder, "backup", copy)).code, 0)
      // The former store cannot get its new name.
      fs.mkdirSync(path.join(folder.directory, "store.sqlite.replaced-now"))
      const settings = { ...defaultSettings, node: { ...defaultSettings.node, dataDir: folder.directory } }
      yield* Effect.flip(restoreBackup(settings, copy, "now", () => {}, () => Effect.succeed(true)))
      assert.include((yield* Effect.flip(Effect.scoped(folder.open()))).message, "a restore was interrupted")
      assert.strictEqual((yield* storeInProcess(folder, "restore", copy)).code, 0)
      assert.strictEqual((yield* (yield* folder.open()).stats).deliveries, 2)
    }).pipe(Effect.scoped))

  it.live("restore and import as root leave files that the service can read", (context) =>
    Effect.gen(function* () {
      skipUnless(context, process.getuid?.() === 0, "only root can give files away")
      const [service, group] = [120, 121]
      const folder = yield* filled
      const copy = path.join(folder.directory, "copy.sqlite")
      const lines = path.join(folder.directory, "store.ndjson")
      assert.strictEqual((yield* storeInProcess(folder, "backup", copy)).code, 0)
      assert.strictEqual((yield* storeInProcess(folder, "export", lines)).code, 0)
      const file = path.join(folder.directory, "store.sqlite")
      fs.chownSync(folder.directory, service, group)
      fs.chownSync(file, service, group)
      fs.chmodSync(file, 0o640)
      assert.strictEqual((yield* storeInProcess(folder, "restore", copy)).code, 0)
      const { gid, mode, uid } = fs.statSync(file)
      assert.deepStrictEqual([uid, gid, mode & 0o777], [service, group, 0o640])
      for (const name of folder.names().filter((name) => name.startsWith("store.sqlite"))) {
        fs.rmSync(path.join(folder.directory, name))
      }
      assert.strictEqual((yield* storeInProcess(folder, "import", lines)).code, 0)
      for (const name of folder.names().filter((name) => name.startsWith("store.sqlite"))) {
        assert.strictEqual(fs.statSync(path.join(folder.directory, name)).uid, service, name)
      }
    }).pipe(Effect.scoped))

  it.live("backup, restore and export leave nothing behind when there is no room for all of it", () =>
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      yield* Effect.scoped(Effect.gen(function* () {
        const engine = yield* folder.open()
        const packet = bytes("large".repeat(100_000))
        yield* engine.commit(
          changes({ sessions: [session(1)], messages: [message(1, { packet })], deliveries: [delivery(1, 1, 1)] }),
          1
        )
      }))
      const copy = path.join(folder.directory, "copy.sqlite")
      assert.strictEqual((yield* storeInProcess(folder, "backup", copy)).code, 0)
      const before = folder.names()
      // No file may grow beyond 64 KiB.
      const within = ["sh", "-c", `trap "" XFSZ; ulimit -f 128; exec "$@"`, "sh"]
      for (const [job, file] of [["backup", "a"], ["restore", "copy.sqlite"], ["export", "b"]] as const) {
        const args = ["store", job, path.join(folder.directory, file), "--data", folder.directory]
        const { code } = yield* Effect.promise(() => run(args, { within }))
        assert.deepStrictEqual([job, code, folder.names()], [job, 74, before])
      }
    }).pipe(Effect.scoped))

  it.live("a backup that is none is refused and nothing is touched", () =>
    Effect.gen(function* () {
      const folder = yield* filled
      const copy = path.join(folder.directory, "copy.sqlite")
      fs.writeFileSync(copy, "not a database at all, but long enough to be looked at".repeat(100))
      const { code, stderr } = yield* storeInProcess(folder, "restore", copy)
      assert.strictEqual(code, 74)
      assert.match(stderr, /the file is damaged/)
      assert.strictEqual((yield* (yield* folder.open()).stats).deliveries, 2)
    }).pipe(Effect.scoped))

  it.live("export and import", () =>
    Effect.gen(function* () {
      const from = yield* filled
      const to = yield* sqliteFolder
      const file = path.join(to.directory, "store.ndjson")
      const written = yield* store(from, "export", file)
      const twice = yield* storeInProcess(from, "export", file)
      assert.deepStrictEqual([twice.code, twice.stderr], [
        74,
        `emqttd: cannot create ${file}: it exists already\n`
      ])
      assert.deepStrictEqual([written.code, written.stdout, written.stderr], [0, "", ""])
      assert.lengthOf(fs.readFileSync(file, "utf8").split("\n"), 1 + 5 + 1)
      const read = yield* store(to, "import", file)
      assert.deepStrictEqual([read.code, read.stderr], [0, ""])
      const { stdout } = yield* store(to, "export")
      assert.strictEqual(
        stdout,
        fs.readFileSync(file, "utf8").replace(
          /"committed_at":\d+/,
          /"committed_at":\d+/.exec(stdout)?.[0] ?? ""
        )
      )
      assert.strictEqual((yield* storeInProcess(to, "import", file)).code, 74)
    }).pipe(Effect.scoped))

  it.live("where there is nothing, and where nothing is kept", () =>
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      for (const job of ["check", "stats", "export"]) {
        const { code, stderr } = yield* storeInProcess(folder, job)
        assert.strictEqual(code, 74)
        assert.match(stderr, /^emqttd: .*store\.sqlite: there is no store\n$/)
      }
      const memory = yield* storeInProcess(folder, "check", "--set", "store.engine=memory")
      assert.strictEqual(memory.code, 2)
      assert.match(memory.stderr, /there is no store: with these values/)
      const postgres = yield* storeInProcess(folder, "backup", "x", "--set", "store.engine=postgres")
      assert.strictEqual(postgres.code, 2)
      assert.match(postgres.stderr, /pg_dump/)
    }).pipe(Effect.scoped))
})
