// Carries out `emqttd store`: each function opens the stores of the node and its workers, does one job and prints the
// result.
import { Clock, Console, Effect, Exit } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { StringDecoder } from "node:string_decoder"
import { openKeepingFormat } from "../../app/upgrade/formerRows.ts"
import { createDataFolder } from "../../base/platform/dataFiles.ts"
import { hints, installationOf } from "../../base/platform/installation.ts"
import { sumOf } from "../../base/std/collections.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { aligned } from "../../base/terminal/render.ts"
import {
  chunksOf,
  standardInput,
  standardOutput,
  standardStream,
  writeAll
} from "../../base/terminal/standardStreams.ts"
import { nodeNameOf } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { settingsOfWorker } from "../../config/workerSettings.ts"
import { log, megabytes, onFile, prepared, runJob, suffix } from "../../manage/store/storeJob.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreStats } from "../../store/Engine.ts"
import { nameOf } from "../../store/log/LossRecorder.ts"
import { type Loss, lossKind, newLoss, readLoss, writeLoss } from "../../store/Loss.ts"
import { attempt } from "../../store/sqlite/openReader.ts"
import { salvage } from "../../store/sqlite/salvage.ts"
import { requireNoRestore, takeLock } from "../../store/sqlite/takeLock.ts"
import { roomOfOutput } from "../../store/transfer/CopyRoom.ts"
import { checkStore, exportStore } from "../../store/transfer/exportStore.ts"
import { enterOwners, importStores, requireEmpty } from "../../store/transfer/importStores.ts"
import { type Line, recordLine } from "../../store/transfer/lines.ts"
import { memberStore, type WorkerStore } from "../../store/workers/WorkerStore.ts"
import { findStores, openAllReaders, openReader } from "../../store/workers/workerStores.ts"
import { isBrokerRunning } from "../init/openIdleStore.ts"
import { type JoinFlags, prepareJoin } from "./prepareJoin.ts"

/** A store that cannot be read does not keep the others from being checked. */
export const check = Effect.fnUntraced(function* (settings: Settings) {
  const errors: Array<string> = []
  for (const store of yield* runJob(findStores(settings))) {
    errors.push(...(yield* Effect.catch(errorsOf(store), ({ message }) => Effect.succeed([message]))))
  }
  if (errors.length > 0) return yield* exitWith(ExitCode.InputOutput, errors.map((error) => `emqttd: ${error}`))
})

const errorsOf = Effect.fnUntraced(function* (store: WorkerStore) {
  const reader = yield* openReader(store)
  const { errors, rows } = yield* checkStore(reader)
  if (errors.length === 0) yield* Console.log(`ok: ${reader.description}: ${rows} rows read`)
  return errors.map((error) => `${reader.description}: ${error}`)
}, Effect.scoped)

const lossText = (loss: Loss): string => {
  if (loss.table === "log") return "commits, which may have changed anything"
  return loss.key.length === 0
    ? `unknown rows of ${loss.table}`
    : nameOf(loss).replaceAll(/[\p{Cc}\p{Bidi_Control}]/gu, " ")
}

/** A store that cannot be repaired does not keep the others from it. */
export const repair = Effect.fnUntraced(function* (settings: Settings) {
  const stores = yield* runJob(findStores(settings))
  const errors: Array<string> = []
  for (const store of stores) {
    const member = stores.length > 1 || settings.node.workers > 1 ? settingsOfWorker(settings, store.worker) : settings
    yield* Effect.matchEffect(repairStore(store, member, log), {
      onFailure: ({ message }) => Effect.sync(() => errors.push(`emqttd: ${message}`)),
      onSuccess: ({ description, losses }) =>
        Console.log(
          losses.map((loss) => `${description}: lost: ${lossText(loss)}`).sort().join("\n") ||
            `ok: ${description}: nothing is lost`
        )
    })
  }
  if (errors.length > 0) return yield* exitWith(ExitCode.InputOutput, errors)
})

/**
 * Does at once what a broker does when it meets damage: rebuild the indexes, remove the damaged rows, and store the
 * losses. `member` has the settings of the store's worker. Returns all losses that no operator has accepted yet.
 */
const repairStore = Effect.fnUntraced(function* (store: WorkerStore, member: Settings, log: LogSink) {
  // The reader also fails if there is no store, where the engine would create one.
  const [error] = yield* Effect.scoped(Effect.flatMap(openReader(store), ({ errors }) => errors)).pipe(
    Effect.catchIf(({ kind }) => kind === "damaged", ({ message }) => Effect.succeed([message]))
  )
  if (store.store.engine === "sqlite" && error !== undefined) yield* rebuildFile(store, error, log)
  const engine = yield* openKeepingFormat(member, log)
  if (store.store.engine === "postgres") {
    const { reindex } = yield* Effect.promise(() => import("../../store/workers/postgresStores.ts"))
    yield* Effect.catch(
      reindex(store.store),
      ({ message }) => Effect.sync(() => log("warning", `warning: the indexes are not rebuilt: ${message}`, {}))
    )
  }
  yield* exportStore(engine, () => Effect.void)
  yield* Effect.repeat(engine.tidy, { while: (hasMore) => hasMore })
  const losses: Array<Loss> = []
  yield* eachRecord(engine, lossKind, (row) => losses.push(readLoss(row)))
  return { description: engine.description, losses }
}, Effect.scoped)

const rebuildFile = ({ file, store }: WorkerStore, error: string, log: LogSink) =>
  attempt(file, () => {
    const options = { file, name: file, sync: store.durability === "fsync" }
    const lock = takeLock(options)
    try {
      requireNoRestore(options)
      salvage(options, { part: error }, log)
    } finally {
      lock.close()
    }
  })

export const stats = Effect.fnUntraced(function* (settings: Settings, json: boolean) {
  const stores = yield* runJob(Effect.scoped(Effect.flatMap(
    openAllReaders(settings),
    Effect.forEach(({ reader: { description, highest, stats }, worker }) =>
      Effect.map(stats, (counts) => ({ worker, description, counts, committedAt: highest.committedAt }))
    )
  )))
  yield* Console.log(json ? JSON.stringify(statsJson(stores)) : statsLines(stores).join("\n"))
})

interface Figures {
  readonly counts: StoreStats
  /** In ms since 1970. 0 if there was no commit. */
  readonly committedAt: number
}

interface WorkerFigures extends Figures {
  readonly worker: number
  readonly description: string
}

const totalOf = (stores: ReadonlyArray<Figures>): Figures => {
  const sum = (name: keyof StoreStats) => sumOf(stores, ({ counts }) => counts[name])
  return {
    counts: {
      sessions: sum("sessions"),
      subscriptions: sum("subscriptions"),
      messages: sum("messages"),
      deliveries: sum("deliveries"),
      // Each worker has a copy of all retained messages.
      retained: Math.max(...stores.map(({ counts }) => counts.retained)),
      records: sum("records"),
      bytes: sum("bytes")
    },
    committedAt: Math.max(...stores.map(({ committedAt }) => committedAt))
  }
}

const lastCommit = ({ committedAt }: Figures): string | null =>
  committedAt === 0 ? null : new Date(committedAt).toISOString()

const jsonOf = (figures: Figures) => ({ ...figures.counts, last_commit: lastCommit(figures) })

const statsJson = (stores: ReadonlyArray<WorkerFigures>): object => ({
  store: stores[0]?.description,
  ...jsonOf(totalOf(stores)),
  ...(stores.length > 1 && {
    workers: stores.map((store) => ({ worker: store.worker, store: store.description, ...jsonOf(store) }))
  })
})

const statsLines = (stores: ReadonlyArray<WorkerFigures>): ReadonlyArray<string> => {
  const total = totalOf(stores)
  const { bytes, ...counts } = total.counts
  const rows = { ...counts, size: megabytes(bytes), "last commit": lastCommit(total) ?? "never" }
  const lines = Object.entries(rows).map(([name, value]) => `${name.padEnd(14)} ${value}`)
  if (stores.length === 1) return [...stores.map(({ description }) => description), ...lines]
  return [
    ...lines,
    "",
    ...aligned([
      ["WORKER", "SESSIONS", "DELIVERIES", "SIZE", "STORE"],
      ...stores.map(({ counts, description, worker }) => [
        String(worker),
        String(counts.sessions),
        String(counts.deliveries),
        megabytes(counts.bytes),
        description
      ])
    ])
  ]
}

export const prepareForJoin = Effect.fnUntraced(function* (settings: Settings, flags: JoinFlags) {
  if (!flags.dryRun && (yield* isBrokerRunning(settings))) {
    const { dataDir } = settings.node
    return yield* exitWith(ExitCode.Refused, [
      `emqttd: a broker runs with the data directory ${dataDir}. Nothing was changed. ${
        hints[installationOf(dataDir)].stop
      }`
    ])
  }
  if (!flags.dryRun) yield* prepared(settings)
  const archive = path.join(settings.node.dataDir, `before-join-${yield* suffix}.ndjson`)
  yield* Console.log((yield* runJob(prepareJoin(settings, flags, archive, log))).join("\n"))
})

export const exportTo = Effect.fnUntraced(function* (settings: Settings, file: string = standardStream) {
  const name = file === standardStream ? "stdout" : file
  const damaged = yield* runJob(Effect.scoped(Effect.gen(function* () {
    const stores = yield* openAllReaders(settings)
    const handle = file === standardStream ? standardOutput : yield* Effect.acquireRelease(
      onFile("create", file, () => fs.openSync(file, "wx", 0o600)),
      (opened, exit) =>
        Effect.sync(() => {
          fs.closeSync(opened)
          // An incomplete export looks like a complete one, and it may fill the disk.
          if (Exit.isFailure(exit)) fs.rmSync(file, { force: true })
        })
    )
    const room = yield* attempt(name, () => roomOfOutput(settings.store.engine === "sqlite" ? stores : [], handle))
    const write = (lines: ReadonlyArray<Line>) =>
      onFile("write", name, () => {
        const bytes = Buffer.from(lines.map((line) => `${JSON.stringify(line)}\n`).join(""))
        room.take(bytes.length)
        writeAll(handle, bytes)
      })
    const found: Array<string> = []
    for (const { reader, worker } of stores) {
      yield* exportStore(reader, write, stores.map((store) => store.worker))
      const errors = yield* reader.errors
      const losses = errors.length === 0 ? reader.newLosses : [...reader.newLosses, newLoss("log", [])]
      yield* write(losses.map((loss) => recordLine(writeLoss(loss))))
      for (const row of [...reader.damaged, ...errors.map((error) => `unknown rows (${error})`)]) {
        found.push(stores.length > 1 ? `${row} of worker ${worker}` : row)
      }
    }
    return found
  })))
  if (damaged.length === 0) return
  return yield* exitWith(
    ExitCode.InputOutput,
    damaged.map((row) => `emqttd: not exported, because it is damaged: ${row}`)
  )
})

export const importFrom = Effect.fnUntraced(function* (settings: Settings, file: string) {
  yield* prepared(settings)
  const { lines, stores } = yield* runJob(Effect.scoped(Effect.gen(function* () {
    const handle = file === standardStream ? standardInput : yield* Effect.acquireRelease(
      onFile("read", file, () => fs.openSync(file, "r")),
      (opened) => Effect.sync(() => fs.closeSync(opened))
    )
    return yield* importNode(settings, linesOf(handle), log)
  })))
  yield* Console.log(`${stores.join(", ")}: ${lines} lines imported`)
})

/**
 * Each store of the export goes to the worker with the same number. If the node has no such worker, its next start
 * takes the store over.
 */
export const importNode = Effect.fnUntraced(function* (settings: Settings, texts: Iterable<string>, log: LogSink) {
  const opened: Array<{ readonly engine: Engine; readonly name: string }> = []
  const open = Effect.fnUntraced(function* (worker: number, workers: ReadonlyArray<number>) {
    const hasWorkers = worker > 1 || workers.length > 1 || settings.node.workers > 1
    const member = hasWorkers ? settingsOfWorker(settings, worker) : settings
    const engine = yield* openEmpty(member, log)
    opened.push({ engine, name: nodeNameOf(member) })
    return engine
  })
  const lines = yield* importStores(open, texts, yield* Clock.currentTimeMillis)
  for (const { engine, name } of opened) {
    const outdated = yield* enterOwners(engine, name)
    if (outdated > 0) {
      yield* Console.error(`emqttd: ${outdated} clients of ${name} have a later session, which stays in force`)
    }
  }
  return { lines, stores: opened.map(({ engine }) => engine.description) }
}, Effect.scoped)

const openEmpty = Effect.fnUntraced(function* (member: Settings, log: LogSink) {
  const store = yield* memberStore(member)
  // The engine would migrate a store that is not empty. The reader fails if there is no store yet.
  yield* Effect.scoped(Effect.flatMap(openReader(store), requireEmpty)).pipe(
    Effect.catchTag("StoreFailure", () => Effect.void)
  )
  const { dataDir } = member.node
  yield* onFile("create", dataDir, () => createDataFolder(dataDir))
  return yield* openKeepingFormat(member, log)
})

/** It never holds the whole file in memory. */
function* linesOf(handle: number): Generator<string, void> {
  const decoder = new StringDecoder("utf8")
  let rest = ""
  for (const chunk of chunksOf(handle)) {
    const lines = (rest + decoder.write(chunk)).split("\n")
    rest = lines.pop() ?? ""
    yield* lines
  }
  rest += decoder.end()
  if (rest !== "") yield rest
}
