// `emqttd store prepare-join`: archives the settings, users, access rules and API keys of a node that does not run, so
// that a cluster accepts it.
// Invariants: the archive is on disk before anything is deleted. The first worker's store changes last, so the node
// stays foreign if the command is interrupted.
import { Clock, Effect } from "effect"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { accountKind } from "../../access/accounts/Account.ts"
import { banRecords } from "../../access/bans/Bans.ts"
import { keyKind } from "../../access/keys/ApiKey.ts"
import { ruleKind } from "../../access/rules/RuleDatabase.ts"
import { userKind } from "../../access/users/User.ts"
import { archivedKinds, changesForJoin, isCa } from "../../app/cluster/changesForJoin.ts"
import { filesFolder, uploadKind } from "../../config/guard/filesFolder.ts"
import { nodeNameOf } from "../../config/nodeAddresses.ts"
import { tomlValue } from "../../config/renderSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import { shownValue } from "../../config/stored/shownValues.ts"
import { settingsOfWorker } from "../../config/workerSettings.ts"
import { acmePrefix, isAccountName, renewedNamesIn } from "../../listener/renewedCertificates.ts"
import { readLatestRevision } from "../../manage/config/stored/Revisions.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { replaceDataFile, syncFolder } from "../../platform/dataFiles.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type Engine, storeFailure } from "../../store/Engine.ts"
import { openNodeEngine } from "../../store/openEngine.ts"
import { headerLine } from "../../store/transfer/exportStore.ts"
import { type Line, recordLine } from "../../store/transfer/lines.ts"
import { openAllReaders } from "../../store/workers/workerStores.ts"
import { fileErrorReason } from "../../terminal/fileErrorReason.ts"
import { plain } from "../../terminal/render.ts"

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
  // The readers fail if there is no store, where an engine would create one.
  const { content, workers } = yield* Effect.scoped(Effect.gen(function* () {
    const stores = yield* openAllReaders(settings)
    const lists = yield* Effect.forEach(stores, ({ reader }) => contentOf(reader))
    return { content: [...new Set(lists.flat())].map(plain), workers: stores.map(({ worker }) => worker) }
  }))
  const report = content.length === 0 ? ["This node has no settings, users, access rules or API keys."] : [
    merge ? "The cluster gets these, unless it has its own of the same name:" : "This node gives these up:",
    ...content.map((line) => `  ${line}`)
  ]
  if (dryRun) return [...report, "Nothing was changed."]

  const hasWorkers = workers.length > 1 || settings.node.workers > 1
  const engines = yield* Effect.forEach(
    workers,
    (worker) => openNodeEngine(hasWorkers ? settingsOfWorker(settings, worker) : settings, log)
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

  const asMerge = { node: nodeNameOf(settings), time: yield* Clock.currentTimeMillis }
  const cas = new Set<string>()
  for (const engine of engines.toReversed()) {
    const changes = yield* changesForJoin(engine, merge && engine === engines[0] ? asMerge : undefined)
    yield* engine.commit(changes, engine.highest.committedAt)
    for (const { key } of changes.records.filter(isCa)) cas.add(key)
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

export const onFile = <A>(action: "create" | "read" | "write", file: string, work: () => A) =>
  Effect.try({
    try: work,
    catch: (error) => storeFailure("other", `cannot ${action} ${file}: ${fileErrorReason(error)}`)
  })

const titles = [[userKind, "users"], [keyKind, "API keys"], [accountKind, "accounts"], [uploadKind, "uploads"], [
  banRecords,
  "bans"
]] as const
const maxNames = 20

const contentOf = Effect.fnUntraced(function* (store: Pick<Engine, "readRecords">) {
  const { values } = yield* readLatestRevision(store)
  const lines = [...values].map(([key, value]) => `${key} = ${tomlValue(shownValue(key, value))}`)
  for (const [kind, title] of titles) {
    const names: Array<string> = []
    yield* eachRecord(store, kind, (row) => isCa(row) || names.push(row.key))
    const more = names.length > maxNames ? ` and ${names.length - maxNames} more` : ""
    if (names.length > 0) lines.push(`${title}: ${names.slice(0, maxNames).join(", ")}${more}`)
  }
  let rules = 0
  yield* eachRecord(store, ruleKind, () => rules++)
  return rules === 0 ? lines : [...lines, `access rules: ${rules}`]
})
