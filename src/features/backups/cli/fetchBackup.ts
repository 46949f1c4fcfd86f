// Carries out `emqttd ctl cluster backup`: begins a backup, and fetches the store of each member through the node that
// `ctl` talks to. The stores of one node and its workers go into one file, which `emqttd store restore` takes.
// The directory appears only when it is complete.
import { Array, Console, Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { syncFolder } from "../../../base/platform/dataFiles.ts"
import { ExitCode, exitWith, failIfInterrupted } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import { plain } from "../../../base/terminal/render.ts"
import { standardStream } from "../../../base/terminal/standardStreams.ts"
import { ask, wrongUsage } from "../../../manage/ctl/subcommand.ts"
import type { BackupStore } from "../api.ts"
import { beginBundle } from "../copy/backupFile.ts"
import type { Manifest } from "../Manifest.ts"

export const fetchBackup = Effect.fnUntraced(
  function* (given: string) {
    if (given === standardStream) return yield* wrongUsage("a cluster backup is a directory, so it cannot go to stdout")
    const directory = path.resolve(given)
    const cannotCreate = (reason: string) =>
      exitWith(ExitCode.InputOutput, [`emqttd: cannot create ${given}: ${reason}`])
    const attempt = <A>(work: () => A) => Effect.catch(Effect.try({ try: work, catch: fileErrorReason }), cannotCreate)
    if (fs.existsSync(directory)) return yield* cannotCreate("it exists already")
    const unfinished = yield* Effect.acquireRelease(
      attempt(() => fs.mkdtempSync(`${directory}.unfinished-`)),
      (made) => Effect.sync(() => fs.rmSync(made, { recursive: true, force: true }))
    )
    const { id, left_out, stores } = yield* Effect.acquireRelease(
      ask((api) => api.backups.begin()),
      // If this fails, the members end the backup by themselves.
      ({ id }) => Effect.ignore(ask((api) => api.backups.end({ params: { id } })))
    )
    // All stores are fetched at the same time, because a member drops a copy for which nobody asks.
    const nodes = yield* Effect.forEach(
      Object.entries(Array.groupBy(stores, ({ node }) => node)),
      Effect.fnUntraced(function* ([node, workers]) {
        const name = `${encodeURIComponent(node).replaceAll("%40", "@")}.sqlite`
        const bytes = yield* fetchNode(id, workers, path.join(unfinished, name))
        return { node, workers: workers.length, file: path.join(given, name), bytes }
      }),
      { concurrency: "unbounded" }
    )
    yield* attempt(() => fs.renameSync(unfinished, directory))
    yield* attempt(() => syncFolder(path.dirname(directory)))
    if (left_out !== undefined) yield* Console.error(withoutSecrets(left_out))
    return nodes
  },
  Effect.scoped,
  failIfInterrupted
)

const withoutSecrets = (names: ReadonlyArray<string>): string =>
  `warning: a backup over the network lacks these secrets and keys: ${plain(names.join(", "))}. ` +
  "For a complete one, run the command on the machine of a node, without --url."

/** Returns the size of the file. */
const fetchNode = Effect.fnUntraced(
  function* (id: string, workers: ReadonlyArray<BackupStore>, file: string) {
    const bundle = yield* beginBundle(file)
    let manifest: Manifest | undefined
    const fetchStore = Effect.fnUntraced(function* ({ member, worker }: BackupStore) {
      for (let position = 0, size = Infinity; position < size;) {
        const piece = yield* ask((api) => api.backups.read({ params: { id, member }, query: { position } }))
        if (piece.size === null) continue
        if (worker === 1) manifest ??= piece.manifest
        const bytes = Buffer.from(piece.bytes, "base64")
        if (bytes.length === 0) {
          return yield* exitWith(ExitCode.Refused, [`emqttd: the copy of ${member} is incomplete`])
        }
        yield* bundle.add(worker, position, bytes)
        position += bytes.length
        size = piece.size
      }
    })
    yield* Effect.forEach(workers, fetchStore, { concurrency: "unbounded", discard: true })
    yield* bundle.finish(true, manifest)
    return fs.statSync(file).size
  },
  Effect.scoped,
  Effect.catchTag("StoreFailure", ({ message }) => exitWith(ExitCode.InputOutput, [`emqttd: ${message}`]))
)
