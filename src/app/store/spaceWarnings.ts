// Finds limits that cannot fit into the store or onto its disk. `emqttd check` and the start show these warnings.
import { Result } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { sumOf } from "../../base/std/collections.ts"
import { catching } from "../../base/std/errors.ts"
import { bytesText } from "../../base/std/text.ts"
import type { Settings } from "../../config/Settings.ts"
import { freeBytesAt, highWatermarkOf, reservePartOf, reserveParts } from "../../store/Space.ts"
import { possibleStores } from "../../store/workers/WorkerStore.ts"
import { keepsNothing } from "../../store/workers/workerStores.ts"

export const spaceWarnings = (settings: Settings): ReadonlyArray<string> =>
  keepsNothing(settings) || settings.node.worker > 1
    ? []
    : [...permissionWarnings(settings), ...limitWarnings(settings)]

const permissionWarnings = ({ node, store }: Settings): ReadonlyArray<string> => {
  if (store.engine === "postgres") return []
  const disk = catching(Error, () => fs.statfsSync(node.dataDir))
  if (!(disk instanceof Error) || disk.name !== "NotCapable") return []
  return [
    "Deno does not let the broker read the free disk space, so the store and backups can fill the disk. " +
    "Add statfs to --allow-sys"
  ]
}

const limitWarnings = (settings: Settings): ReadonlyArray<string> => {
  const { node, store: { engine, maxBytes }, streams } = settings
  if (maxBytes === 0 && streams.length === 0) return []
  if (engine === "postgres") return []
  const stores = Math.max(1, node.workers)
  const share = reachableBytes(settings) / stores
  const diskBytes = Math.max(0, share - reserveParts * reservePartOf(share))
  const historyBytes = stores * highWatermarkOf(Math.min(maxBytes || Infinity, diskBytes))
  const wanted = sumOf(streams, (stream) => stream.maxBytes)
  const limit = maxBytes > 0 && maxBytes <= diskBytes ? "store.max_size" : "the disk"
  return [
    maxBytes > diskBytes &&
    `store.max_size is ${bytesText(maxBytes)}, but the disk has room for ${bytesText(diskBytes)}` +
      `${stores > 1 ? " for each worker" : ""}. The broker will refuse messages earlier`,
    wanted > historyBytes &&
    `the streams may keep ${bytesText(wanted)} (max_bytes), but ${limit} has room for ${bytesText(historyBytes)}. ` +
      "They will delete their oldest messages earlier"
  ].filter((warning) => warning !== false)
}

/** The free space, and what the stores have already. Infinity if this user may not see them. */
const reachableBytes = (settings: Settings): number => {
  let folder = path.resolve(settings.node.dataDir)
  while (!fs.existsSync(folder) && folder !== path.dirname(folder)) folder = path.dirname(folder)
  const files = possibleStores(settings).flatMap(({ file }) => [file, `${file}-wal`, `${file}.reserve`])
  const taken = Result.try(() => sumOf(files, (file) => (fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0)))
  return freeBytesAt(folder) + Result.getOrElse(taken, () => Infinity)
}
