// The files of a store are deleted, replaced or moved while its broker runs.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { nodeStatus } from "../../src/manage/node/nodeStatus.ts"
import { noticeDisplacedFiles } from "../../src/store/noticeDisplacedFiles.ts"
import { rescuesOf } from "../../src/store/sqlite/Rescue.ts"
import { filesOf } from "../../src/store/sqlite/SqliteEngine.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { onlyIf } from "../support/applicable.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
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
