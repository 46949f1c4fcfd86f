// Finds the data directory and the sockets of a local node for `emqttd ctl`, even if other settings have errors.
// A typing error in the file does not affect a running broker, so it must not break a health check either.
import { Effect, Result } from "effect"
import { existsSync } from "node:fs"
import { decodeSettings } from "../../app/settings/catalog.ts"
import { readDataFile } from "../../base/platform/dataFiles.ts"
import { hasPrivateSockets } from "../../base/platform/unixSocket.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { environmentSource, processEnvironment } from "../../config/environment.ts"
import { parseSettings } from "../../config/parseSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import { settingsFiles } from "../../config/settingsFiles.ts"
import {
  type Assignment,
  assignmentSource,
  type Path,
  type SettingsSource,
  valueAt
} from "../../config/SettingsSource.ts"
import { maxWorkers, workerDirectory, workersFile } from "../../config/workerSettings.ts"
import { adminSocketPath } from "../../manage/server/socket.ts"

const needed: ReadonlyArray<Path> = [["node", "data_dir"], ["admin", "socket"]]

const withNeeded = (source: SettingsSource): SettingsSource =>
  assignmentSource(needed.flatMap((path): ReadonlyArray<Assignment> => {
    const value = valueAt(source.tree, path)
    return value === undefined ? [] : [{ path, value, origin: source.originOf(path) ?? "" }]
  }))

const maxBadLines = 10

/** Parses the file without the lines that have syntax errors. Returns undefined if there are too many of them. */
const readableSource = (name: string, text: string): SettingsSource | undefined => {
  const lines = text.split("\n")
  for (let removed = 0; removed <= maxBadLines; removed++) {
    const parsed = parseSettings(name, lines.join("\n"))
    if (Result.isSuccess(parsed)) return parsed.success
    const line = Number(/:(\d+)$/.exec(parsed.failure.origin ?? "")?.[1] ?? 0)
    if (line === 0 || line > lines.length) return undefined
    lines[line - 1] = ""
  }
  return undefined
}

/** Returns undefined if the data directory or the socket themselves have invalid values. */
export const locateNode = Effect.fnUntraced(function* (file: string | undefined, flags: ReadonlyArray<Assignment>) {
  const environment = processEnvironment()
  const { files } = yield* settingsFiles(file, environment)
  const readable = files.flatMap(({ name, text }) => readableSource(name, text) ?? [])
  const sources = [...readable, environmentSource(environment), assignmentSource(flags)]
  const settings: Settings | undefined = Result.getOrElse(decodeSettings(sources.map(withNeeded)), () => undefined)
  return settings
})

const workersIn = (dataDir: string, socketOf: (worker: number) => string | undefined): number => {
  try {
    const text = readDataFile(workersFile(dataDir))
    if (text !== "") return Math.min(Number(text ?? 1), maxWorkers)
    // The node has started on a full disk.
    return Array.from({ length: maxWorkers }).findLastIndex((_, at) => existsSync(socketOf(at + 1) ?? "")) + 1
  } catch {
    // If this fails, the socket of the first worker is not readable either, and that error names the reason.
    return 1
  }
}

/** Returns the socket of each worker. A node without workers has one. */
export const socketsOf = Effect.fnUntraced(function* (settings: Settings) {
  const { dataDir } = settings.node
  const socketOf = (worker: number) =>
    adminSocketPath({ ...settings, node: { ...settings.node, dataDir: workerDirectory(dataDir, worker) } })
  const [first, ...others] = Array.from({ length: Math.max(1, workersIn(dataDir, socketOf) || 1) }).flatMap((_, at) =>
    socketOf(at + 1) ?? []
  )
  if (first !== undefined) return [first, ...others] as const
  return yield* exitWith(ExitCode.Unavailable, [
    `emqttd: this node has no management socket, because ${
      hasPrivateSockets ? "admin.socket is empty" : "it needs Bun on Windows"
    }`
  ])
})
