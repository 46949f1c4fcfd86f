// A restore on a new machine: the choice of the backup, its config files, and the lost schedule.
import { Effect, Result } from "effect"
import { createHash, generateKeyPairSync } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { DatabaseSync } from "node:sqlite"
import { afterAll, beforeAll, expect, it } from "vitest"
import { uploadOfPem, uploadRecord } from "../../../src/access/uploads/Upload.ts"
import type { Manifest } from "../../../src/features/backups/Manifest.ts"
import { statusLines } from "../../../src/manage/ctl/statusLines.ts"
import { combinedStatus } from "../../../src/manage/node/api.ts"
import { nodeStatus } from "../../../src/manage/node/nodeStatus.ts"
import { log } from "../../../src/manage/store/storeJob.ts"
import { noChanges } from "../../../src/store/Engine.ts"
import { openSqlite } from "../../../src/store/sqlite/SqliteEngine.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { fromToml } from "../../support/fromToml.ts"

const root = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-restore-"))
const at = (name: string) => path.join(root, name)
const read = (name: string) => fs.readFileSync(at(name), "utf8")
const write = (name: string, content: string | Uint8Array) => {
  fs.mkdirSync(path.dirname(at(name)), { recursive: true })
  fs.writeFileSync(at(name), content)
}
const toml = `# hunter-3\n[backup]\ndirectory = '${at("usb")}'\n`

const restore = (from: string, data: string, ...flags: ReadonlyArray<string>) =>
  runInProcess(["store", "restore", at(from), "--data", at(data), ...flags])

/** Runs a broker until it has the backup that is due. */
const statusOf = async (data: string, text: string) => {
  fs.mkdirSync(at(data), { recursive: true })
  const node = await startInnerBroker(fromToml(text, { "node.data_dir": at(data) }))
  try {
    if (text === toml) await eventually("a backup", () => nodeStatus(node.broker).backup?.age_seconds !== null)
    return nodeStatus(node.broker)
  } finally {
    await node.stop()
  }
}

/** Copies the scheduled backup with another manifest, or in the format of release 0.4.0. */
const variant = (name: string, changes?: Partial<Manifest>) => {
  write(name, fs.readFileSync(at(`usb/${fs.readdirSync(at("usb"))[0]}`)))
  const database = new DatabaseSync(at(name))
  const text = JSON.stringify({ node: "a@t", made_at: 0, had_schedule: false, config_files: [], ...changes })
  database.prepare("UPDATE backup SET manifest = ?, manifest_sha256 = ?")
    .run(text, createHash("sha256").update(text).digest("hex"))
  if (changes === undefined) database.exec("ALTER TABLE backup DROP manifest; ALTER TABLE backup DROP manifest_sha256")
  database.close()
}

beforeAll(() => statusOf("old", toml).then(() => {}))
afterAll(() => fs.rmSync(root, { recursive: true }))

it("shows a lost schedule until the operator brings it back or ends it", async () => {
  expect((await restore("usb", "new")).stdout).toMatch(/--only-config --config-to.*\n.*had scheduled backups/)
  expect(read("new/store.sqlite")).not.toContain("hunter-3")
  const lost = await statusOf("new", "")
  expect(lost.health.causes?.join()).toContain("no longer scheduled")
  const ended = await statusOf("new", `backup.directory = ""`)
  expect(JSON.stringify(ended)).not.toMatch(/backup/i)
  expect((await restore("usb", "new", "--only-config", "--config-to", at("etc"))).stdout).not.toContain("store.sqlite")
  const back = await statusOf("new", read("etc/emqttd.toml"))
  expect(statusLines(back).join("\n")).toMatch(/^last backup +\d.* ago$/m)
  expect(combinedStatus([ended, back, lost]).backup).toEqual({ state: "unscheduled", age_seconds: null })
})

it("brings back conf.d, overwrites no file, and writes none in a dry run", async () => {
  const main = `node.data_dir = '${at("old")}'`
  write("emqttd/emqttd.toml", main)
  write("emqttd/conf.d/log.toml", "log.level = 'error'")
  await runInProcess(["store", "backup", at("manual.sqlite"), "--config", at("emqttd/emqttd.toml")])
  write("package/emqttd.toml", "# mine")
  await restore("manual.sqlite", "other", "--config-to", at("package"), "--dry-run")
  expect(fs.readdirSync(at("package"))).toEqual(["emqttd.toml"])
  expect((await restore("manual.sqlite", "other", "--config-to", at("package"))).stdout).toContain("node.data_dir")
  expect(["emqttd.toml", "emqttd.toml.restored", "conf.d/log.toml"].map((name) => read(`package/${name}`)))
    .toEqual(["# mine", main, "log.level = 'error'"])
})

it("keeps each name inside the chosen directory", async () => {
  const names = ["../up", "a/../../up", "..\\down", "..", ""]
  variant("names.sqlite", { config_files: names.map((name) => ({ name, is_drop_in: false, text: "" })) })
  await restore("names.sqlite", "other", "--only-config", "--config-to", at("outer/inner"))
  expect(fs.readdirSync(at("outer"))).toEqual(["inner"])
  expect(fs.readdirSync(at("outer/inner"))).toHaveLength(names.length)
})

it("chooses the newest good backup of its node, also one of release 0.4.0", async () => {
  const good = "many/a@t-2026-01-31T12-00-00.000Z.sqlite"
  variant(good)
  variant("many/older.sqlite", { made_at: Date.UTC(2025) })
  variant("many/foreign.sqlite", { node: "b@t", made_at: Date.UTC(2027) })
  variant("many/torn.sqlite", { made_at: Date.UTC(2027) })
  const torn = new DatabaseSync(at("many/torn.sqlite"))
  torn.exec("DROP TABLE record")
  torn.close()
  write("many/junk.sqlite", "no database")
  expect(await restore("many", "chosen")).toMatchObject({ code: 74, stderr: expect.stringContaining("nodes a@t, b@t") })
  const { stderr, stdout } = await restore("many", "chosen", "--node-name", "a@t")
  expect(stderr).toMatch(/skipped junk.*\n.*skipped torn/)
  expect(stdout).toContain(at(good))
  expect((await statusOf("chosen", "")).backup?.state).toBe("unscheduled")
})

it("does not take the backup of a new, empty broker for that of the lost one", async () => {
  const files = () => fs.readdirSync(at("usb")).sort().map((name) => `usb/${name}`)
  const old = files()
  await statusOf("empty", toml)
  const empty = files().find((file) => !old.includes(file))!
  const { code, stderr } = await restore("usb", "empty")
  expect(code).toBe(74)
  for (const file of [old.at(-1)!, empty]) expect(stderr).toContain(at(file))
  expect((await restore(old.at(-1)!, "empty", "--config-to", at("card"))).stdout).toContain("emqttd check")
  await statusOf("empty", toml)
  expect(files()).toHaveLength(old.length + 2)
  fs.rmSync(at(empty))
  expect((await restore("usb", "third")).stdout).toContain(at(files().at(-1)!))
})

it("writes the uploads, so that a check before the first start finds them", async () => {
  const pem = generateKeyPairSync("ed25519").publicKey.export({ type: "spki", format: "pem" }).toString()
  const upload = Result.getOrThrow(uploadOfPem("key.pem", pem))
  await Effect.runPromise(Effect.scoped(Effect.flatMap(
    openSqlite({ file: at("old/store.sqlite"), durability: "fsync", log }),
    (engine) => engine.commit({ ...noChanges, records: [uploadRecord(upload)] }, engine.highest.committedAt)
  )))
  await runInProcess(["store", "backup", at("uploads.sqlite"), "--data", at("old")])
  await restore("uploads.sqlite", "uploads")
  expect(read(`uploads/files/${upload.name}`)).toBe(pem)
})
