// `emqttd store prepare-join`: archives the replicated records of a node that does not run, so that a cluster accepts it.
// Invariants: the archive is on disk before anything is deleted. The first worker's store changes last, so the node
// stays foreign if the command is interrupted.
import { Clock, Effect } from "effect"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { isAccountName, isCaName, uploadKind } from "../../access/uploads/Upload.ts"
import { archivedKinds, changesForJoin } from "../../app/cluster/changesForJoin.ts"
import { recordKinds } from "../../app/recordKinds.ts"
import { openKeepingFormat } from "../../app/upgrade/formerRows.ts"
import { replaceDataFile, syncFolder } from "../../base/platform/dataFiles.ts"
import { plain } from "../../base/terminal/render.ts"
import { acmePrefix, renewedNamesIn } from "../../broker/listener/renewedCertificates.ts"
import { filesFolder } from "../../config/guard/filesFolder.ts"
import { nodeNameOf } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { settingsOfWorker } from "../../config/workerSettings.ts"
import { onFile } from "../../manage/store/storeJob.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, RecordRow } from "../../store/Engine.ts"
import type { Merge } from "../../store/RecordKind.ts"
import { headerLine } from "../../store/transfer/exportStore.ts"
import { type Line, recordLine } from "../../store/transfer/lines.ts"
import { openAllReaders } from "../../store/workers/workerStores.ts"

export interface JoinFlags {
  readonly merge: boolean
  readonly dryRun: boolean
}

/** Returns the lines of the report. */
export const prepareJoin = Effect.fnUntraced(function* (
  settings: Settings,
  { dryRun, merge }: JoinFlags,
  archive: string,
  log: LogSink
) {
  const asMerge = merge ? { node: nodeNameOf(settings), time: yield* Clock.currentTimeMillis } : undefined
  // The readers fail if there is no store, where an engine would create one.
  const { content, workers } = yield* Effect.scoped(Effect.gen(function* () {
    const stores = yield* openAllReaders(settings)
    const lists = yield* Effect.forEach(stores, ({ reader }) => contentOf(reader, asMerge))
    return { content: [...new Set(lists.flat())].map(plain), workers: stores.map(({ worker }) => worker) }
  }))
  const report = content.length === 0 ? ["This node has no settings, users, bans or other records."] : [
    merge ? "The cluster gets these, unless it has its own of the same name:" : "This node gives these up:",
    ...content.map((line) => `  ${line}`)
  ]
  if (dryRun) return [...report, "Nothing was changed."]

  const hasWorkers = workers.length > 1 || settings.node.workers > 1
  const engines = yield* Effect.forEach(
    workers,
    (worker) => openKeepingFormat(hasWorkers ? settingsOfWorker(settings, worker) : settings, log)
  )
  const lines: Array<Line> = []
  for (const engine of engines) {
    lines.push(headerLine(engine, workers))
    for (const kind of archivedKinds) yield* eachRecord(engine, kind, (row) => lines.push(recordLine(row)))
  }
  yield* onFile("write", archive, () => {
    replaceDataFile(archive, lines.map((line) => `${JSON.stringify(line)}\n`).join(""))
    syncFolder(settings.node.dataDir)
  })

  const cas = new Set<string>()
  for (const engine of engines.toReversed()) {
    const changes = yield* changesForJoin(engine, engine === engines[0] ? asMerge : undefined)
    yield* engine.commit(changes, engine.highest.committedAt)
    for (const { key, kind } of changes.records) if (kind === uploadKind.name && isCaName(key)) cas.add(key)
  }
  // The broker would take the keys of ACME back from the folder. A start writes those again that the store has kept.
  const folder = filesFolder(settings.node.dataDir)
  const ofAcme = renewedNamesIn(folder).filter((name) => isAccountName(name) || (!merge && name.startsWith(acmePrefix)))
  for (const name of [...cas, ...ofAcme]) {
    const file = join(folder, name)
    yield* onFile("write", file, () => rmSync(file, { force: true }))
  }
  return [
    ...report,
    `Archive: ${archive}. It contains secrets; emqttd store import reads it.`,
    ...cas.size === 0 ? [] : [
      "This node's CA is only in the archive now. Give its clients the cluster's: emqttd ctl certificates authority"
    ],
    "Sessions and messages stay. Now start the node with the address of the cluster."
  ]
}, Effect.scoped)

const maxNames = 20

const keysOf = (title: string, rows: ReadonlyArray<RecordRow>): string => {
  const more = rows.length > maxNames ? ` and ${rows.length - maxNames} more` : ""
  return `${title}: ${rows.slice(0, maxNames).map(({ key }) => key).join(", ")}${more}`
}

/** Describes the records that the node gives up, or those that it brings with a merge. */
const contentOf = Effect.fnUntraced(function* (store: Pick<Engine, "readRecords">, merge: Merge | undefined) {
  const lines: Array<string> = []
  for (const { join: { describe, kept, needsConsent }, name, title } of recordKinds) {
    const stored: Array<RecordRow> = []
    yield* eachRecord(store, name, (row) => needsConsent(row.key) && stored.push(row))
    const rows = merge === undefined ? stored : kept(stored, merge)
    if (rows.length > 0) lines.push(...describe?.(rows) ?? [keysOf(title, rows)])
  }
  return lines
})
