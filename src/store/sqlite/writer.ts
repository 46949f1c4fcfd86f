// The thread that uses the database. SQLite waits for the disk here and never on the event loop. This file is an entry
// point of the build. It responds to every request once, in the order of arrival.
import { parentPort } from "node:worker_threads"
import { CompilerPacer } from "../../base/platform/compiler.ts"
import { heapLimiter } from "../../base/platform/heapLimiter.ts"
import type { Space } from "../Space.ts"
import { StoreError, storeError } from "./failures.ts"
import {
  type Ask,
  diskWatchMillis,
  type FromWriter,
  type OpenOptions,
  type StoreResult,
  type ToWriter
} from "./protocol.ts"
import { StoreFile } from "./StoreFile.ts"

const idleWatchMillis = 60_000

let opened: OpenOptions | undefined
let store: StoreFile | undefined
let idle: ReturnType<typeof setTimeout> | undefined
let quiet: ReturnType<typeof setTimeout> | undefined
let watching: ReturnType<typeof setTimeout> | undefined
let watchAt = Infinity
let committedAt = performance.now()
let reported: Space | undefined
let isDisplaced = false
let compiler: CompilerPacer | undefined
let limitHeap: (() => void) | undefined

/** A page or a batch of this size is part of a bulk transfer, such as the move of a long queue. */
const bulkBytes = 256 * 1024
/** Its buffers would otherwise pile up to several times the size of the log. */
const limitHeapInBulk = heapLimiter(8 * 2 ** 20)

const say = (message: FromWriter, transfer: ReadonlyArray<ArrayBuffer> = []): void =>
  parentPort?.postMessage(message, [...transfer])

const open = (options: OpenOptions): StoreFile =>
  new StoreFile(options, (...line) => say({ _tag: "Notice", line }), (loss) => say({ _tag: "Loss", loss }))

const reportSpace = (): void => {
  if (store === undefined || store.space === reported) return
  reported = store.space
  say({ _tag: "Space", space: reported, usedBytes: store.usedBytes })
}

const reportDisplacement = (): void => {
  const wasDisplaced = isDisplaced
  isDisplaced = store?.displacement !== undefined
  if (isDisplaced && !wasDisplaced) say({ _tag: "Displaced" })
}

const watchDisk = (): void => {
  store?.watchDisk()
  reportSpace()
  reportDisplacement()
  watchAt = Infinity
  watchLater()
}

/** Plans the next look at the disk, unless one comes earlier. The looks back off while there are no commits. */
const watchLater = (): void => {
  if (opened?.storesOnDisk === undefined) return
  const [now, least] = [performance.now(), opened.watchMillis ?? diskWatchMillis]
  const backOff = store?.needsWatching === true ? 0 : Math.min(3 * (now - committedAt), idleWatchMillis)
  const at = now + Math.max(least, backOff)
  if (at >= watchAt) return
  clearTimeout(watching)
  watchAt = at
  watching = setTimeout(watchDisk, at - now)
}

const resultOf = (ask: Ask): StoreResult => {
  if (ask._tag === "Open") {
    opened = ask.options
    limitHeap = opened.savesMemory === true ? heapLimiter(opened.cacheBytes ?? Infinity) : undefined
    if (opened.savesMemory === true) compiler ??= new CompilerPacer()
    isDisplaced = false
    watchLater()
    store = open(opened)
    return { highest: store.highest(), version: store.version, lastBatch: store.lastBatch() }
  }
  // If a new thread could not open the store after a crash, this tries again.
  if (store === undefined && opened !== undefined && ask._tag !== "Close") store = open(opened)
  if (store === undefined) throw new StoreError("failing", "the store is not open")
  switch (ask._tag) {
    case "Commit":
      committedAt = performance.now()
      watchLater()
      return store.commit(new Uint8Array(ask.batch, 0, ask.length))
    case "Tidy":
      return store.tidy()
    case "SetVersion":
      store.setVersion(ask.version)
      return null
    case "MigrationStep":
      return store.migrationStep()
    case "CheckFiles":
      store.checkFiles()
      reportDisplacement()
      if (store.displacement !== undefined) throw store.displacement
      return null
    case "Close":
      clearTimeout(idle)
      clearTimeout(quiet)
      clearTimeout(watching)
      watchAt = Infinity
      store.close()
      store =
        opened =
        idle =
        watching =
          undefined
      return null
    default:
      return store.read(ask)
  }
}

/** Without a sync at each commit, the WAL checkpoint is the moment at which changes reach the disk. */
const checkpointWalSoon = (): void => {
  idle ??= setTimeout(() => {
    idle = undefined
    store?.checkpointWal()
  }, 1_000)
}

const claimSpaceWhenQuiet = (millis = 100): void => {
  clearTimeout(quiet)
  quiet = setTimeout(() => store?.claimSpace() === true && claimSpaceWhenQuiet(1_000), millis)
}

parentPort?.on("message", ({ ask, id }: ToWriter) => {
  compiler?.look()
  let bytes = ask._tag === "Commit" ? ask.length : ask._tag === "MigrationStep" ? bulkBytes : 0
  try {
    const result = resultOf(ask)
    if (result instanceof Uint8Array) bytes = result.length
    reportSpace()
    if (!(result instanceof Uint8Array)) say({ _tag: "Done", id, result })
    else say({ _tag: "Page", id, page: result.buffer, length: result.length }, [result.buffer])
  } catch (error) {
    const { kind, message } = storeError(opened?.name ?? "", error)
    return say({ _tag: "Failed", id, kind, message })
  }
  if (ask._tag === "Commit") {
    store?.afterCommit()
    claimSpaceWhenQuiet()
    if (opened?.sync === false) checkpointWalSoon()
  }
  if (limitHeap !== undefined) limitHeap()
  else if (bytes >= bulkBytes) limitHeapInBulk()
})
