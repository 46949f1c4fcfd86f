// The files of a store are deleted, replaced, overwritten or moved while its broker runs.
import { Effect } from "effect"
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { DatabaseSync } from "node:sqlite"
import { setTimeout as pause } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { nodeStatus } from "../../../src/manage/node/nodeStatus.ts"
import { noticeDisplacedFiles } from "../../../src/store/noticeDisplacedFiles.ts"
import { rescuesOf } from "../../../src/store/sqlite/Rescue.ts"
import { filesOf } from "../../../src/store/sqlite/SqliteEngine.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { onlyIf } from "../../support/applicable.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { publishMany, receiveAll } from "./publishMany.ts"

/** The offline client "sleeper" has the message "before" in its queue. */
const start = async () => {
  const node = new DurableBroker((settings) => ({
    ...settings,
    store: { ...settings.store, retryIntervalMillis: 100 }
  }))
  onTestFinished(() => node.stop())
  await node.start()
  const sleeper = await node.durable(5, "sleeper")
  await sleeper.subscribe("q", 1)
  await sleeper.disconnect()
  const publisher = await node.connect(5)
  expect(await publishMany(publisher, "q", ["before"])).toEqual(["before"])
  const { dataDir } = node.broker.services.settings.node
  return { node, publisher, dataDir, file: path.join(dataDir, "store.sqlite") }
}

const untilHealth = async ({ broker }: DurableBroker, ok: boolean) => {
  await Effect.runPromise(noticeDisplacedFiles(broker.engine, broker.services.journal))
  await eventually(`health is ${ok}`, () => nodeStatus(broker).health.ok === ok)
}

const replace = (file: string, bytes: Uint8Array): void => {
  fs.writeFileSync(`${file}~`, bytes)
  fs.renameSync(`${file}~`, file)
}

/** The writer looks at its files before a commit, unless it has done so in the last 20 ms. */
const idle = () => pause(50)

it("a look at the files of a closed store does not lock it again", async () => {
  const { node } = await start()
  const closed = filesOf(node.broker.engine)
  await node.end()
  await expect(Effect.runPromise(closed.checkFiles)).rejects.toThrow("it is closed")
  await node.start()
})

describe("files of a running store", onlyIf(process.platform !== "win32"), () => {
  it.each([
    ["deleted database", (file: string) => fs.rmSync(file)],
    ["replaced database", (file: string) => replace(file, new Uint8Array())],
    ["deleted directory", (file: string) => fs.renameSync(path.dirname(file), `${path.dirname(file)}-gone`)]
  ])("an idle broker notices a %s, refuses messages, and saves the acknowledged ones", async (_, change) => {
    const { dataDir, file, node, publisher } = await start()
    change(file)
    fs.rmSync(`${dataDir}-gone`, { recursive: true, force: true })
    await untilHealth(node, false)
    expect(await publishMany(publisher, "q", ["refused"])).toEqual([])
    const [copy = "", ...others] = rescuesOf(file)
    expect([others, fs.statSync(copy).mode & 0o777]).toEqual([[], 0o600])
    expect(nodeStatus(node.broker).store.failure).toContain(`emqttd store restore ${copy}`)
    await node.end()
    expect(await runInProcess(["store", "restore", copy, "--data", dataDir])).toMatchObject({ code: 0, stderr: "" })
    await node.start()
    await receiveAll(await node.durable(5, "sleeper"), ["before"])
  })

  it.each([
    ["deleted", (file: string) => fs.rmSync(file)],
    ["replaced", (file: string, backup: string) => replace(file, fs.readFileSync(backup))],
    ["overwritten", (file: string, backup: string) => execFileSync("cp", [backup, file])],
    ["overwritten", (file: string) => execFileSync("cp", ["/dev/null", file])]
  ])("without a health check, the first message after the database was %s is refused (%#)", async (how, change) => {
    const { dataDir, file, node, publisher } = await start()
    const backup = path.join(dataDir, "backup")
    expect((await runInProcess(["store", "backup", backup, "--data", dataDir])).code).toBe(0)
    // Until a WAL checkpoint, the write-ahead log has all that the backup lacks.
    const large = "x".repeat(500_000)
    expect(await publishMany(publisher, "q", [large])).toHaveLength(1)
    await eventually("a WAL checkpoint", () => fs.statSync(file).size > large.length)
    await Effect.runPromise(filesOf(node.broker.engine)?.checkFiles ?? Effect.void)
    change(file, backup)
    await idle()
    expect(await publishMany(publisher, "q", ["refused"])).toEqual([])
    expect(nodeStatus(node.broker).store.failure).toContain(`the file was ${how}`)
    await node.end()
    expect((await runInProcess(["store", "restore", backup, "--data", dataDir])).code).toBe(0)
    await node.start()
    await receiveAll(await node.durable(5, "sleeper"), ["before"])
  })

  it("a new modification time and a WAL checkpoint of another program are no overwrite", async () => {
    const { file, node, publisher } = await start()
    const tool = new DatabaseSync(file, { timeout: 60_000 })
    for (const meddle of [() => execFileSync("touch", [file]), () => tool.exec("PRAGMA wal_checkpoint(TRUNCATE)")]) {
      for (const payload of ["one", "two"]) {
        meddle()
        await idle()
        expect(await publishMany(publisher, "q", [payload])).toEqual([payload])
      }
    }
    tool.close()
    expect(node.broker.counters.store_failures_total).toBe(0)
  })

  it("a busy broker loses no acknowledged message", async () => {
    const { dataDir, file, node, publisher } = await start()
    for (const ending of ["", "-wal", "-shm", ".lock"]) fs.rmSync(file + ending)
    const accepted = ["before"]
    while ((await publishMany(publisher, "q", [`${accepted.length}`])).length > 0) accepted.push(`${accepted.length}`)
    await node.end()
    expect((await runInProcess(["store", "restore", ...rescuesOf(file), "--data", dataDir])).code).toBe(0)
    await node.start()
    await receiveAll(await node.durable(5, "sleeper"), accepted)
  })

  it("the broker continues when the file is back", async () => {
    const { file, node, publisher } = await start()
    fs.renameSync(file, `${file}-away`)
    // Nobody asks, so the writer finds it when it reads the free space.
    await eventually("an outage", () => node.broker.services.journal.failing !== null)
    fs.renameSync(`${file}-away`, file)
    await untilHealth(node, true)
    expect(await publishMany(publisher, "q", ["after"])).toEqual(["after"])
    expect(rescuesOf(file)).toEqual([])
    await node.crash()
    await receiveAll(await node.durable(5, "sleeper"), ["before", "after"])
  })

  it.each([
    ["-wal", "deleted"],
    ["-wal", "replaced"],
    ["-shm", "deleted"],
    [".lock", "deleted"]
  ])("store.sqlite%s is made anew if it is %s, and a crash loses nothing", async (ending, how) => {
    const { file, node, publisher } = await start()
    const side = file + ending
    if (how === "deleted") fs.rmSync(side)
    else replace(side, fs.readFileSync(side))
    await Effect.runPromise(filesOf(node.broker.engine)?.checkFiles ?? Effect.void)
    expect(fs.existsSync(side)).toBe(true)
    expect(await publishMany(publisher, "q", ["after"])).toEqual(["after"])
    await node.crash()
    await receiveAll(await node.durable(5, "sleeper"), ["before", "after"])
  })
})
