// A disk that is full, that fails, that cannot be written, that tears a write: what the engine says, and what is there afterwards.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { DatabaseSync } from "node:sqlite"
import { pageBytes, scanWal } from "../../../src/store/sqlite/pages/scanWal.ts"
import { skipUnless } from "../../support/applicable.ts"
import { sourceProgram } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
import { numbers } from "../rows.ts"
import { sqliteFolder } from "../sqliteFolder.ts"

const missing = spawnSync("cc", ["--version"]).status === 0
  ? undefined
  : "a C compiler is missing: apt-get install gcc libc6-dev"

let built = ""
beforeAll(() => {
  if (process.platform !== "linux" || missing !== undefined) return
  built = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-faults-"))
  const source = path.join(import.meta.dirname, "shim.c")
  const { status, stderr } = spawnSync("cc", [
    "-shared",
    "-fPIC",
    "-O1",
    "-o",
    path.join(built, "shim.so"),
    source,
    "-ldl"
  ])
  assert.strictEqual(status, 0, stderr.toString())
})
afterAll(() => {
  if (built !== "") fs.rmSync(built, { recursive: true, force: true })
})

type Outcome = Readonly<Record<string, unknown>>

class Committer {
  private readonly child: ChildProcess
  private readonly control: string
  private responses: Array<Outcome | null> = []
  private wake: () => void = () => {}

  constructor(file: string, fault: string) {
    this.control = path.join(path.dirname(file), "faults")
    this.fault(fault)
    const { args, command } = sourceProgram("test/store/faults/committer.ts")
    this.child = spawn(command, [...args, file], {
      env: { ...process.env, LD_PRELOAD: path.join(built, "shim.so"), EMQTTD_FAULTS: this.control },
      stdio: ["pipe", "pipe", "inherit"]
    })
    let rest = ""
    this.child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      const lines = (rest + text).split("\n")
      rest = lines.pop() ?? ""
      for (const line of lines) this.responses.push(JSON.parse(line))
      this.wake()
    })
    this.child.on("close", () => {
      this.responses.push(null)
      this.wake()
    })
  }

  /** "" for a good disk. */
  fault(mode: string): void {
    fs.writeFileSync(this.control, mode)
  }

  commit(number: number): Effect.Effect<Outcome | null> {
    this.child.stdin?.write(`${number}\n`)
    return this.next
  }

  /** null: it has ended. */
  readonly next = Effect.callback<Outcome | null>((resume) => {
    const take = () => {
      const response = this.responses.shift()
      if (response === undefined) return
      this.wake = () => {}
      resume(Effect.succeed(response))
    }
    this.wake = take
    take()
  })

  /** Done when it has gone, and its lock with it. */
  readonly end = Effect.callback<void>((resume) => {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return resume(Effect.void)
    this.child.once("close", () => resume(Effect.void))
    this.child.kill("SIGKILL")
  })
}

const committer = (file: string, fault = "") =>
  Effect.acquireRelease(Effect.sync(() => new Committer(file, fault)), (made) => made.end)

const commitAll = Effect.fnUntraced(function* (process: Committer, all: ReadonlyArray<number>) {
  for (const number of all) assert.deepStrictEqual(yield* process.commit(number), { committed: number })
})

const pragmaOf = (file: string, name: string): number => {
  const database = new DatabaseSync(file, { readOnly: true })
  const value = Number(database.prepare(`PRAGMA ${name}`).get()?.[name])
  database.close()
  return value
}

const hasAllPages = (file: string): boolean => pragmaOf(file, "page_count") * 4096 <= fs.statSync(file).size

/** The batches that a store opened anew has, each proved whole. */
const groupsIn = Effect.fnUntraced(function* (open: ReturnType<typeof openOf>) {
  const engine = yield* open
  const rows = yield* engine.readDeliveries(1, 0, 100_000)
  const counts = new Map<number, number>()
  for (const { sequence } of rows) {
    const batch = Math.floor(sequence / 50)
    counts.set(batch, (counts.get(batch) ?? 0) + 1)
  }
  for (const [batch, count] of counts) assert.strictEqual(count, 50, `batch ${batch} is whole`)
  return [...counts.keys()]
})
const openOf = (folder: Effect.Success<typeof sqliteFolder>) => folder.open()

const test = (title: string, run: Effect.Effect<void, unknown, import("effect").Scope.Scope>) =>
  it.live(title, (context) => {
    skipUnless(context, process.platform === "linux", "faults of a disk are injected on Linux only")
    context.skip(missing !== undefined, missing)
    return Effect.scoped(run)
  })

describe("the disk", () => {
  test(
    "the pages of a failed fdatasync are written again, because Linux counts them as written",
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      // Only ext4 gets fdatasync.
      if (fs.statfsSync(folder.directory).type !== 0xef53) return
      yield* Effect.scoped(Effect.gen(function* () {
        const process = yield* committer(folder.file)
        const commit = Effect.fnUntraced(function* (number: number) {
          const response = yield* process.commit(number)
          return response?.["level"] === undefined ? response : yield* process.next
        })
        assert.deepStrictEqual(yield* process.next, { opened: true })
        assert.deepStrictEqual(yield* commit(1), { committed: 1 })
        process.fault("datasync")
        assert.strictEqual((yield* commit(2))?.["kind"], "failing")
        const wal = fs.openSync(`${folder.file}-wal`, "r+")
        const [last] = scanWal(wal, true).frames.slice(-1)
        fs.writeSync(wal, Buffer.alloc(pageBytes, 1), 0, pageBytes, last.position)
        fs.closeSync(wal)
        process.fault("")
        assert.deepStrictEqual([yield* commit(2), yield* commit(3)], [{ committed: 2 }, { committed: 3 }])
      }))
      assert.deepStrictEqual(yield* groupsIn(folder.open()), [1, 2, 3])
      assert.isEmpty(folder.log)
    })
  )

  for (
    const [fault, kind] of [["full", "full"], ["quota", "failing"], ["io", "failing"], ["sync", "failing"]] as const
  ) {
    test(
      `${fault}: a batch fails as ${kind} until the disk is well again, and none is lost or half there`,
      Effect.gen(function* () {
        const folder = yield* sqliteFolder
        yield* Effect.scoped(Effect.gen(function* () {
          const process = yield* committer(folder.file)
          assert.deepStrictEqual(yield* process.next, { opened: true })
          assert.deepStrictEqual(yield* process.commit(1), { committed: 1 })
          process.fault(fault)
          // A checkpoint follows when the commits pause. It may meet the fault too, and then logs one line.
          const commit = Effect.fnUntraced(function* (number: number) {
            const response = yield* process.commit(number)
            if (response?.["level"] === undefined) return response
            assert.match(String(response["text"]), /\(maintenance\)$/)
            return yield* process.next
          })
          for (let attempt = 0; attempt < 3; attempt++) {
            const failed = yield* commit(2)
            assert.strictEqual(failed?.["failed"], 2)
            assert.strictEqual(failed?.["kind"], kind)
            assert.match(String(failed?.["text"]), /^store .*: (no space left on the device|input\/output error)$/)
          }
          process.fault("")
          assert.deepStrictEqual(yield* commit(2), { committed: 2 })
          assert.deepStrictEqual(yield* process.commit(3), { committed: 3 })
        }))
        assert.deepStrictEqual(yield* groupsIn(folder.open()), [1, 2, 3])
        assert.isEmpty(folder.log)
      })
    )
  }

  test(
    "filled by another program: messages can be acknowledged, and their space comes back",
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      let last = 100
      yield* Effect.scoped(Effect.gen(function* () {
        const process = yield* committer(folder.file)
        yield* process.next
        // Each quiet moment brings a checkpoint, so the commits alone leave the write-ahead log short.
        for (let first = 1; first < 100; first += 10) {
          yield* commitAll(process, numbers(10, first))
          yield* Effect.promise(() => eventually("the file has all pages", () => hasAllPages(folder.file)))
        }
        // The store has grown by spare pages, which would hold the acknowledgements.
        while (pragmaOf(folder.file, "freelist_count") > 2) yield* commitAll(process, [++last])
        yield* Effect.promise(() => eventually("the file has all pages", () => hasAllPages(folder.file)))
        yield* commitAll(process, [0])
        const size = fs.statSync(folder.file).size
        process.fault("filled")
        // Acknowledgements are written too, and they must not use up the room.
        yield* commitAll(process, [...numbers(last - 1).flatMap((number) => [-number, -number, -number]), 0])
        assert.isBelow(fs.statSync(folder.file).size, size / 2)
      }))
      assert.deepStrictEqual(yield* groupsIn(folder.open()), [last])
    })
  )

  test(
    "filled before the first maintenance of a new store: messages can still be acknowledged",
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      yield* Effect.scoped(Effect.gen(function* () {
        const process = yield* committer(folder.file)
        yield* process.next
        yield* commitAll(process, numbers(60))
        yield* Effect.promise(() => eventually("the file has all pages", () => hasAllPages(folder.file)))
        // The same step pads the write-ahead log. A commit waits for its end.
        yield* commitAll(process, [-1])
        process.fault("filled")
        yield* commitAll(process, numbers(59).flatMap((number) => [-number, -number]))
      }))
      assert.deepStrictEqual(yield* groupsIn(folder.open()), [60])
    })
  )

  test(
    "torn: a write that stopped in its middle takes its batch away and nothing else",
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      yield* Effect.scoped(Effect.gen(function* () {
        const process = yield* committer(folder.file)
        yield* process.next
        for (const number of [1, 2, 3]) assert.deepStrictEqual(yield* process.commit(number), { committed: number })
        process.fault("torn")
        assert.isNull(yield* process.commit(4))
      }))
      assert.deepStrictEqual(yield* groupsIn(folder.open()), [1, 2, 3])
      assert.isEmpty(folder.log)
    })
  )

  const startWith = Effect.fnUntraced(function* (fault: string) {
    const folder = yield* sqliteFolder
    yield* Effect.scoped(Effect.gen(function* () {
      const well = yield* committer(folder.file)
      assert.deepStrictEqual(yield* well.next, { opened: true })
      assert.deepStrictEqual(yield* well.commit(1), { committed: 1 })
    }))
    const response = yield* Effect.scoped(Effect.flatMap(
      committer(folder.file, fault),
      ({ next }) => Effect.repeat(next, { until: (line) => line?.["level"] === undefined })
    ))
    assert.deepStrictEqual(yield* groupsIn(folder.open()), [1])
    return response
  })

  test(
    "readonly from the start: the store is refused with one line, and whole when the disk is well",
    Effect.map(startWith("readonly"), (response) => {
      assert.strictEqual(response?.["kind"], "read_only")
      assert.match(String(response?.["text"]), /^store .*store\.sqlite: it cannot be written \(read-only\)$/)
    })
  )

  test(
    "full from the start: the store opens, and is whole when the disk is well",
    Effect.map(startWith("full"), (response) => assert.deepStrictEqual(response, { opened: true }))
  )

  it.live("read-only, really: a new store in a file system that is mounted so", (context) =>
    Effect.gen(function* () {
      const folder = yield* sqliteFolder
      const mount = (...args: ReadonlyArray<string>) => spawnSync("mount", [...args, folder.directory]).status === 0
      const mounted = yield* Effect.acquireRelease(
        Effect.sync(() => mount("-t", "tmpfs", "-o", "ro", "none")),
        (done) => Effect.sync(() => done && spawnSync("umount", [folder.directory]))
      )
      skipUnless(context, mounted, "mounting is not permitted here")
      const failure = yield* Effect.flip(folder.open())
      assert.strictEqual(failure.kind, "read_only")
      assert.strictEqual(failure.message, `store ${folder.file}: it cannot be written (read-only)`)
    }).pipe(Effect.scoped))
})
