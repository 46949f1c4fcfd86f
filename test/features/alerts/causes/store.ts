import { Effect } from "effect"
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { diskNearlyFull, storeFailing, storeFull, storeNearlyFull } from "../../../../src/store/alerts.ts"
import { nodeStatus } from "../../../../src/manage/node/nodeStatus.ts"
import { eventually } from "../../../support/eventually.ts"
import { canMount, SmallDisk } from "../../../support/SmallDisk.ts"
import type { Cause, Scene } from "../Cause.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { backupFailing, backupUnscheduled } from "../../../../src/features/backups/alerts.ts"

const mebibyte = 1024 * 1024

/** Retained messages fill the store until `isEnough`. Returns the function that deletes them. */
const fillStore = async ({ start }: Scene, isEnough: (usedPart: number, isFull: boolean) => boolean) => {
  const { broker, connect } = await start((all) => ({ ...all, store: { ...all.store, maxBytes: 4 * mebibyte } }))
  const { budget, journal } = broker.services
  const topics: Array<string> = []
  const publisher = await connect(5)
  while (!isEnough(budget.usedBytes / budget.limitBytes, journal.admission.isOverQuota)) {
    topics.push(`t/${topics.length}`)
    await publisher.publish(`t/${topics.length - 1}`, "x".repeat(64 * 1024), { qos: 1, retain: true })
  }
  return async () => {
    const cleaner = await connect(5)
    for (const topic of topics) await cleaner.publish(topic, "", { qos: 1, retain: true })
  }
}

export const causes: ReadonlyArray<Cause> = [{
  kind: storeFailing,
  cause: async ({ start }) => {
    const { broker } = await start((settings) => ({
      ...settings,
      store: { ...settings.store, retryIntervalMillis: 100, refuseAfterMillis: 1_000 }
    }))
    const file = join(broker.currentSettings.node.dataDir, "store.sqlite")
    renameSync(file, `${file}.moved`)
    return { message: /^The store cannot write: /, end: () => renameSync(`${file}.moved`, file) }
  }
}, {
  kind: storeFull,
  cause: async (scene) => ({
    message: /^The store refuses new messages, because store.max_size is reached/,
    end: await fillStore(scene, (_, isFull) => isFull)
  })
}, {
  kind: storeNearlyFull,
  cause: async (scene) => ({ message: /^The store is 9\d % full/, end: await fillStore(scene, (used) => used > 0.93) })
}, {
  kind: diskNearlyFull,
  applies: canMount,
  cause: async ({ start }) => {
    const disk = new SmallDisk(64 * mebibyte)
    onTestFinished(() => disk.remove())
    await start((settings) => ({ ...settings, node: { ...settings.node, dataDir: disk.directory } }))
    const other = join(disk.directory, "of another program")
    writeFileSync(other, new Uint8Array(disk.freeBytes - 6 * mebibyte))
    return { message: /of 64.* MiB are free/, end: () => rmSync(other) }
  }
}, {
  kind: backupUnscheduled,
  cause: async ({ start, withChannel }) => {
    const { broker } = await start(fromToml(`backup.directory = "saved"`))
    const reload = (toml: string) =>
      Effect.runPromise(broker.nodeSettings.reload(withChannel(fromToml(toml)(broker.currentSettings))))
    await eventually("a backup", () => nodeStatus(broker).backup?.age_seconds !== null)
    await reload("")
    return { message: /had scheduled backups/, end: () => reload(`backup.directory = ""`) }
  }
}, {
  kind: backupFailing,
  cause: async ({ start }) => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-backups-"))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const directory = join(folder, "backups")
    writeFileSync(directory, "a file is in the way")
    const { broker } = await start((settings) => ({ ...settings, backup: { ...settings.backup, directory } }))
    const end = () => {
      rmSync(directory)
      return Effect.runPromise(broker.reload(broker.currentSettings))
    }
    return { message: /^The scheduled backup fails: .* There is no backup yet/, end }
  }
}]
