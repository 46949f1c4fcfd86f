// Lists and takes the scheduled backups of one node, and makes a backup for a download.
// Invariant: no response has a byte of a scheduled backup, because those have secrets.
import { Effect, Semaphore } from "effect"
import { HttpServerResponse } from "effect/http"
import * as fs from "node:fs/promises"
import * as path from "node:path"
import { errorMessage } from "../../base/std/errors.ts"
import { asRefused, refuse } from "../../manage/errors.ts"
import { awaitDisk, changedNothing, type Handlers, logChange } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { findStores } from "../../store/workers/workerStores.ts"
import type { BackupsApi } from "./api.ts"
import { pieceBytes } from "./copy/backupFile.ts"
import { backUpInBackground } from "./copy/backUpInBackground.ts"
import { removeStale, temporaryPath } from "./copy/temporaryPath.ts"
import { manifestOf, wholeNodeName, withoutSecretFiles } from "./Manifest.ts"
import { redactionOf } from "./Redaction.ts"
import { seriesOf } from "./schedule/BackupCatalog.ts"
import { ScheduledBackups } from "./schedule/BackupStatus.ts"
import { scheduledName } from "./schedule/scheduledName.ts"

export type NodeNeeds = Parts<
  | "auditLog"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "journal"
  | "log"
  | "nodeSettings"
  | "recordKinds"
  | "scheduler"
>

type OfNode = Pick<ReturnType<Handlers<typeof BackupsApi, unknown>>, "download" | "list" | "take">

const whyImpossible = ({ currentSettings, engine }: NodeNeeds): string | undefined =>
  currentSettings.store.engine === "postgres"
    ? "the store is in PostgreSQL. Use pg_dump"
    : engine === undefined
    ? "the node keeps its data only in memory"
    : undefined

export const handlersOfNode = (node: NodeNeeds): OfNode => {
  const isFirstWorker = node.currentSettings.node.worker <= 1
  const copying = Semaphore.makeUnsafe(1)
  return {
    list: Effect.fnUntraced(function* () {
      if (!isFirstWorker) return { nodes: [] }
      const schedule = yield* node.extensions.get(ScheduledBackups)?.describe ?? Effect.undefined
      const impossible = whyImpossible(node)
      return {
        nodes: [{
          node: wholeNodeName(node.currentSettings),
          ...impossible && { impossible },
          ...schedule && { schedule }
        }]
      }
    }),
    take: Effect.fnUntraced(function* () {
      if (!isFirstWorker) return yield* changedNothing
      if (node.extensions.get(ScheduledBackups)?.takeNow() !== true) {
        return yield* refuse("set backup.directory in the config file first")
      }
      yield* logChange(node, "backup: ordered by the administrator", {})
    }),
    download: () =>
      Effect.flatMap(
        copying.withPermitsIfAvailable(1)(download(node)),
        (made) => made._tag === "Some" ? Effect.succeed(made.value) : refuse("another backup is under way")
      )
  }
}

/** The file has lost its name when the response begins, so it vanishes with the download. */
const download = Effect.fnUntraced(function* (node: NodeNeeds) {
  const impossible = whyImpossible(node)
  if (impossible !== undefined) return yield* refuse(`no backup: ${impossible}`)
  const { currentSettings: settings, nodeSettings, scheduler: { clock } } = node
  const dataDir = path.resolve(settings.node.dataDir, settings.node.worker > 1 ? ".." : ".")
  const attempt = <A>(work: () => Promise<A>) =>
    Effect.tryPromise({ try: work, catch: (error) => refuse(`no backup: ${errorMessage(error)}`) })
  // A store that takes no commits needs a backup all the more.
  yield* Effect.ignore(awaitDisk(node))
  const manifest = yield* attempt(async () => {
    removeStale(dataDir)
    return withoutSecretFiles(manifestOf(nodeSettings.inForce.base, clock.toSystemTime(clock.now()), seriesOf(dataDir)))
  })
  const to = yield* Effect.mapError(temporaryPath(dataDir), asRefused)
  yield* findStores({ ...settings, node: { ...settings.node, dataDir } }).pipe(
    Effect.flatMap((found) =>
      backUpInBackground({
        stores: found.map(({ file, worker }) => ({ file, worker })),
        isSynced: settings.store.durability === "fsync",
        to,
        manifest,
        verifiesRows: true,
        redaction: redactionOf(node.recordKinds)
      })
    ),
    Effect.mapError(({ message }) => refuse(`no backup: ${message}`))
  )
  yield* logChange(node, "backup: downloaded without secrets", {})
  const [{ size }, file] = yield* attempt(async () => [await fs.stat(to), await fs.open(to)] as const)
  const bytes = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const { buffer, bytesRead } = await file.read(new Uint8Array(pieceBytes)).catch((error) =>
        file.close().then(() => Promise.reject(error))
      )
      if (bytesRead > 0) return controller.enqueue(buffer.subarray(0, bytesRead))
      await file.close()
      controller.close()
    },
    cancel: () => file.close()
  })
  const name = scheduledName(manifest).replace(/(?=\.sqlite$)/, "-without-secrets")
  return HttpServerResponse.raw(
    new Response(bytes, {
      headers: {
        "content-type": "application/octet-stream",
        "content-length": String(size),
        "content-disposition": `attachment; filename="${name}"`
      }
    })
  )
}, Effect.scoped)
