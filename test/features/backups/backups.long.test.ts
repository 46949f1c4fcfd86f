// Backups on the disk of the store, from a read-only disk, through pipes, and on a schedule.
import { Effect } from "effect"
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { DatabaseSync } from "node:sqlite"
import { describe, expect, it, onTestFinished } from "vitest"
import type { Settings } from "../../../src/config/Settings.ts"
import { backUpNode } from "../../../src/features/backups/copy/backUpNode.ts"
import { CopyRoom } from "../../../src/store/transfer/CopyRoom.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { BrokerProcess } from "../../product/e2e/support/BrokerProcess.ts"
import { bytes, changes, delivery, message, session } from "../../store/rows.ts"
import { SqliteFolder } from "../../store/sqliteFolder.ts"
import { onlyIf } from "../../support/applicable.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { canMount, SmallDisk } from "../../support/SmallDisk.ts"
import { publishMany } from "../../product/state/publishMany.ts"
import { ScheduledBackups } from "../../../src/features/backups/schedule/BackupStatus.ts"

const mebibyte = 1024 * 1024

const newFolder = (): string => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-backups-"))
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }))
  return folder
}

const diskOf = (mebibytes: number): SmallDisk => {
  const disk = new SmallDisk(mebibytes * mebibyte)
  onTestFinished(() => disk.remove())
  return disk
}

const store = (dataDir: string, ...args: ReadonlyArray<string>) => runInProcess(["store", ...args, "--data", dataDir])

const deliveriesIn = async (backup: string): Promise<number> => {
  const dataDir = newFolder()
  expect(await store(dataDir, "restore", backup)).toMatchObject({ code: 0, stderr: "" })
  return JSON.parse((await store(dataDir, "stats", "--json")).stdout).deliveries
}

/** The offline client "sleeper" has these messages in its queue. */
const start = async (dataDir: string, payloads: ReadonlyArray<string>, backup: Partial<Settings["backup"]> = {}) => {
  const node = new DurableBroker((settings) => ({
    ...settings,
    node: { ...settings.node, dataDir },
    backup: { ...settings.backup, ...backup }
  }))
  onTestFinished(() => node.stop())
  await node.start()
  const sleeper = await node.durable(5, "sleeper")
  await sleeper.subscribe("q", 1)
  await sleeper.disconnect()
  const publisher = await node.connect(5)
  for (const payload of payloads) expect(await publishMany(publisher, "q", [payload])).toHaveLength(1)
  return node
}

const large = (count: number) => Array.from({ length: count }, (_, at) => `${at}`.padEnd(100_000))

describe("a backup on a small disk", onlyIf(canMount), () => {
  it("is refused if it fits only into the space that the store needs, and so is an export", async () => {
    const { directory } = diskOf(32)
    const node = await start(directory, large(100))
    const names = fs.readdirSync(directory)
    for (const command of ["backup", "export"]) {
      const { code, stderr } = await store(directory, command, path.join(directory, "copy"))
      expect([code, stderr]).toEqual([74, expect.stringContaining("the store on the same disk needs")])
    }
    expect(fs.readdirSync(directory)).toEqual(names)
    expect(node.broker.counters.store_quota_reached_total).toBe(0)
    expect((await store(directory, "backup", path.join(newFolder(), "copy"))).code).toBe(0)
  })

  it("stops when another program fills the disk meanwhile", async () => {
    const disk = diskOf(64)
    await (await start(disk.directory, large(30))).end()
    const to = path.join(disk.directory, "copy")
    const stores = [{ worker: 1, file: path.join(disk.directory, "store.sqlite") }]
    let steps = 0
    // The rest of the copy would still fit.
    const onStep = () => {
      if (++steps === 3) {
        fs.writeFileSync(path.join(disk.directory, "filler"), new Uint8Array(disk.freeBytes - 6 * mebibyte))
      }
    }
    const job = { stores, isSynced: true, to, verifiesRows: false, onStep }
    expect([(await Effect.runPromise(Effect.flip(backUpNode(job)))).kind, steps]).toEqual(["full", 3])
    expect(fs.readdirSync(disk.directory).filter((name) => name.startsWith("copy"))).toEqual([])
  })

  it("to another disk stops when the write-ahead log grows on a tight one", () => {
    const { directory } = diskOf(8)
    const file = path.join(directory, "store.sqlite")
    fs.writeFileSync(file, new Uint8Array(6 * mebibyte))
    const room = new CopyRoom([file], newFolder())
    room.require()
    fs.writeFileSync(`${file}-wal`, new Uint8Array(mebibyte))
    expect(() => room.require()).toThrow("no room for the changes")
  })
})

describe("a store on a read-only file system", onlyIf(canMount), () => {
  const readOnly = (folder: string): string => {
    const view = newFolder()
    execFileSync("mount", ["--bind", "-o", "ro", folder, view])
    onTestFinished(() => void execFileSync("umount", ["--lazy", view]))
    return view
  }

  it.each([
    ["after a clean stop", undefined],
    ["after a crash", ["", "-wal", "-shm", ".lock"]],
    ["after a crash, without its shared memory", ["", "-wal"]]
  ])("is checked, backed up and exported %s", async (_, endings) => {
    const [live, crashed, out] = [newFolder(), newFolder(), newFolder()]
    const node = await start(live, ["one", "two"])
    for (const name of endings?.map((ending) => `store.sqlite${ending}`) ?? []) {
      execFileSync("cp", [path.join(live, name), crashed])
    }
    await node.end()
    const folder = endings === undefined ? live : crashed
    fs.cpSync(folder, path.join(out, "worker-2"), { recursive: true })
    fs.cpSync(path.join(out, "worker-2"), path.join(folder, "worker-2"), { recursive: true })
    const view = readOnly(folder)
    expect(await store(view, "check")).toMatchObject({ code: 0, stderr: "" })
    expect(await store(view, "backup", path.join(out, "copy"))).toMatchObject({ code: 0, stderr: "" })
    expect(await deliveriesIn(path.join(out, "copy"))).toBe(4)
    expect(await store(view, "export", path.join(out, "lines"))).toMatchObject({ code: 0, stderr: "" })
    expect(fs.readFileSync(path.join(out, "lines"), "utf8").match(/^{"delivery"/gm)).toHaveLength(4)
  })

  it("is backed up to standard output while its broker runs, and restored from standard input", async () => {
    const [live, restored] = [newFolder(), newFolder()]
    await start(live, large(3))
    const piped = ["sh", "-c", `"$@" backup - --data '${readOnly(live)}' | "$@" restore - --data '${restored}'`, "sh"]
    const { code, stderr } = await run(["store"], { within: piped })
    expect([code, stderr]).toEqual([0, expect.stringMatching(/^stdout: [\d.]+ MB\n$/)])
    expect(fs.readdirSync(restored).filter((name) => !name.startsWith("store.sqlite"))).toEqual([])
    expect(JSON.parse((await store(restored, "stats", "--json")).stdout).deliveries).toBe(3)
  })
})

describe("scheduled backups", () => {
  const backupsIn = (directory: string) =>
    fs.existsSync(directory) ? fs.readdirSync(directory).filter((name) => name.endsWith("Z.sqlite")).sort() : []
  const lastAt = (node: DurableBroker) => node.broker.extensions.get(ScheduledBackups)?.status()?.lastAt
  const failure = (node: DurableBroker) => node.broker.extensions.get(ScheduledBackups)?.status()?.failure?.reason
  const reload = (node: DurableBroker, backup: Partial<Settings["backup"]>) => {
    const settings = node.broker.currentSettings
    return Effect.runPromise(node.broker.reload({ ...settings, backup: { ...settings.backup, ...backup } }))
  }
  const nextBackup = async (node: DurableBroker) => {
    const former = lastAt(node) ?? 0
    await eventually("the next backup", () => (lastAt(node) ?? 0) > former)
  }

  it("keeps the newest ones, for their owner alone, and deletes no other file", async () => {
    const directory = newFolder()
    const node = await start(newFolder(), ["one", "two"])
    const foreign = `${node.broker.currentSettings.node.name}-2001-01-01T00-00-00.000Z.sqlite`
    fs.writeFileSync(path.join(directory, foreign), "")
    await reload(node, { directory, intervalMillis: 1, keep: 2 })
    await nextBackup(node)
    const [, first] = backupsIn(directory)
    await eventually("the first is deleted", () => first === undefined || !backupsIn(directory).includes(first))
    await nextBackup(node)
    await node.end()
    const [oldest, ...own] = fs.readdirSync(directory).sort()
    expect(oldest).toBe(foreign)
    // The stop may come between a backup and the deletion.
    expect([2, 3]).toContain(own.length)
    expect(own).toEqual(backupsIn(directory).slice(1))
    const newest = path.join(directory, own.at(-1) ?? "")
    expect([fs.statSync(newest).mode & 0o777, await deliveriesIn(newest)]).toEqual([0o600, 2])
  })

  it("continues the schedule after a restart, unless the last backup seems to be from the future", async () => {
    const dataDir = newFolder()
    const [directory, catalog] = [path.join(dataDir, "saved"), path.join(dataDir, "backups.json")]
    const node = await start(dataDir, [], { directory: "saved", keep: 1 })
    await eventually("the first backup", () => lastAt(node) !== undefined)
    const restartWith = async (shiftMillis: number) => {
      await node.end()
      const last = JSON.parse(fs.readFileSync(catalog, "utf8")).backups.at(-1)
      fs.writeFileSync(catalog, JSON.stringify({ backups: [{ ...last, at: last.at + shiftMillis }] }))
      await node.start()
      await eventually("the schedule runs", () => lastAt(node) !== undefined)
      return path.basename(last.file)
    }
    const kept = await restartWith(-3_600_000)
    expect(backupsIn(directory)).toEqual([kept])
    for (const shiftMillis of [-86_400_000, 1_000 * 86_400_000]) {
      const former = await restartWith(shiftMillis)
      await eventually("a new backup", () => backupsIn(directory).length === 1 && backupsIn(directory)[0] !== former)
    }
  })

  it("is written while the store takes no commits, with a warning", async () => {
    const [dataDir, directory] = [newFolder(), newFolder()]
    const node = await start(dataDir, ["one"])
    const blocker = new DatabaseSync(path.join(dataDir, "store.sqlite"), { timeout: 60_000 })
    onTestFinished(() => blocker.close())
    blocker.exec("BEGIN IMMEDIATE")
    node.broker.services.journal.commits.force()
    const { currentSettings: settings, services: { log } } = node.broker
    const changed = { backup: { ...settings.backup, directory }, log: { ...settings.log, level: "warning" } } as const
    await Effect.runPromise(node.broker.reload({ ...settings, ...changed }))
    await eventually("a warning", () => log.lastLines.all.some(({ message }) => message.includes("may lack")))
    blocker.exec("ROLLBACK")
    await eventually("the backup", () => lastAt(node) !== undefined)
  })

  it("reports a directory that has vanished, does not create it, and recovers", async () => {
    const directory = path.join(newFolder(), "saved")
    const node = await start(newFolder(), [], { directory })
    await eventually("the first backup", () => lastAt(node) !== undefined)
    fs.renameSync(directory, `${directory}-away`)
    await reload(node, { intervalMillis: 50 })
    await eventually("a failure", () => failure(node)?.includes("is missing") === true)
    fs.renameSync(`${directory}-away`, directory)
    await eventually("no failure", () => failure(node) === undefined)
  })

  it("keeps the old backup if the new one has a damaged row", async () => {
    const [folder, directory] = [new SqliteFolder(), newFolder()]
    onTestFinished(() => fs.rmSync(folder.directory, { recursive: true, force: true }))
    const rows = {
      sessions: [session(1, { expiresAt: Infinity, expiryMillis: Infinity })],
      messages: [message(1, { packet: bytes("spoil-me") })],
      deliveries: [delivery(1, 1, 1)]
    }
    await Effect.runPromise(Effect.scoped(Effect.flatMap(folder.open(), (engine) => engine.commit(changes(rows), 1))))
    const node = await start(folder.directory, [], { directory, keep: 1 })
    await eventually("the first backup", () => lastAt(node) !== undefined)
    await node.end()
    const names = fs.readdirSync(directory)
    expect(folder.spoil("spoil-me")).toBeGreaterThan(0)
    await node.start()
    await reload(node, { intervalMillis: 50 })
    await eventually("a failure", () => failure(node)?.includes("damaged row") === true)
    await node.end()
    expect(fs.readdirSync(directory)).toEqual(names)
  })

  it("writes one file for all workers", async () => {
    const directory = newFolder()
    const node = await BrokerProcess.start(`node.workers = 2\nhttp.enabled = false\nbackup.directory = '${directory}'`)
    onTestFinished(() => node.stop())
    await node.logged(/backup: written and verified/)
    const [name = "", ...others] = fs.readdirSync(directory)
    const bundle = new DatabaseSync(path.join(directory, name), { readOnly: true })
    onTestFinished(() => bundle.close())
    expect([others, bundle.prepare("SELECT DISTINCT worker FROM piece").all().length]).toEqual([[], 2])
  })

  it("shows a full disk in ctl alerts list", onlyIf(canMount), async () => {
    const [disk, data] = [diskOf(1), newFolder()]
    disk.fill()
    const node = await BrokerProcess.start(`http.enabled = false\nbackup.directory = '${disk.directory}'`, { data })
    onTestFinished(() => node.stop())
    await node.logged(/backup: failed/)
    expect((await run(["ctl", "alerts", "list", "--data", data])).stdout).toMatch(/backup of .*The copy needs/)
    disk.free()
    node.kill("SIGHUP")
    await node.logged(/backup: written and verified/)
  })

  it("is listed as soon as a full data directory has room again, which ends its alert", onlyIf(canMount), async () => {
    const [disk, directory] = [diskOf(32), newFolder()]
    const node = await start(disk.directory, ["one"])
    const { currentSettings: settings, services: { log } } = node.broker
    disk.keepFull()
    await Effect.runPromise(node.broker.reload({ ...settings, backup: { ...settings.backup, directory } }))
    await eventually(
      "the failure",
      () => node.broker.extensions.get(ScheduledBackups)?.status()?.failure?.reason.includes("ENOSPC") === true
    )
    disk.free()
    await eventually("its end", () => node.broker.extensions.get(ScheduledBackups)?.status()?.failure === undefined)
    expect(fs.readFileSync(path.join(disk.directory, "backups.json"), "utf8")).toContain(backupsIn(directory)[0])
    expect(log.alerts.active.map(({ kind }) => kind.name)).not.toContain("upkeep_failed")
  })

  it("needs SQLite", async () => {
    const { code, stderr } = await runInProcess([
      "check",
      "--set",
      "backup.directory=a",
      "--set",
      "store.engine=memory"
    ])
    expect([code, stderr]).toEqual([2, expect.stringContaining("scheduled backups need")])
  })
})
