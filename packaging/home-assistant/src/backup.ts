// Prepares /data for a backup by the Supervisor, and starts from the snapshot if such a backup was restored.
// The Supervisor's archive fails if a file shrinks or vanishes meanwhile, and config.yaml can only exclude fixed names.
// A stopped app runs no hook, so the usual name of the broker's directory cannot be excluded. Instead, `backup_pre` makes
// a snapshot, and moves the directory to an excluded name. A link takes its place, so the broker notices nothing.
// Invariant: a snapshot replaces the store only if the marker is missing, which every backup excludes. So a crash during
// a backup rolls nothing back.
import { dlopen } from "bun:ffi"
import * as fs from "node:fs"
import { basename } from "node:path"
import { type Container, filesOf, replaceFile, runEmqttd } from "./Container.ts"
import { log, messageOf, StartRefused } from "./log.ts"

const [AT_FDCWD, RENAME_EXCHANGE] = [-100, 2]

/** Swaps two names in one step. The broker stops if it does not find its store, even for a moment. */
const exchange = (a: string, b: string): void => {
  const libc = dlopen("libc.so.6", { renameat2: { args: ["i32", "ptr", "i32", "ptr", "u32"], returns: "i32" } })
  const result = libc.symbols.renameat2(
    AT_FDCWD,
    Buffer.from(`${a}\0`),
    AT_FDCWD,
    Buffer.from(`${b}\0`),
    RENAME_EXCHANGE
  )
  libc.close()
  if (result !== 0) throw new Error(`the file system cannot exchange ${a} and ${b}`)
}

const isDirectory = (path: string): boolean => fs.lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true

const putLink = (link: string, target: string): void => {
  fs.rmSync(link, { force: true })
  fs.symlinkSync(basename(target), link)
}

/** Hard links need no space, and stay when the broker replaces or deletes a file. The snapshot has the store. */
const linkFiles = (from: string, to: string): void => {
  fs.mkdirSync(to, { mode: 0o700 })
  for (const entry of fs.readdirSync(from, { withFileTypes: true })) {
    const [source, target] = [`${from}/${entry.name}`, `${to}/${entry.name}`]
    try {
      if (entry.isDirectory()) linkFiles(source, target)
      else if (entry.isFile() && !/^store\.(?:sqlite|alive)/.test(entry.name)) fs.linkSync(source, target)
    } catch (error) {
      // The broker has deleted it meanwhile.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error
    }
  }
}

/** The hook `backup_post`. An outdated snapshot must not get into the backup of a stopped app. */
export const endBackup = (container: Container): void => {
  const { broker, brokerInBackup, snapshot, snapshotFiles } = filesOf(container)
  if (isDirectory(brokerInBackup)) {
    exchange(broker, brokerInBackup)
    // The broker may have resolved a path during the backup.
    putLink(brokerInBackup, broker)
  }
  for (const path of [snapshot, snapshotFiles]) fs.rmSync(path, { force: true, recursive: true })
}

/** The hook `backup_pre`. */
export const beginBackup = async (container: Container): Promise<void> => {
  const { broker, brokerInBackup, liveMarker, snapshot, snapshotFiles } = filesOf(container)
  if (!fs.existsSync(liveMarker)) throw new Error("the app is still starting")
  endBackup(container)
  linkFiles(broker, snapshotFiles)
  if (!await runEmqttd(container, ["store", "backup", snapshot])) {
    // The Supervisor runs no `backup_post` after a failure.
    endBackup(container)
    throw new Error("cannot make a snapshot of the store")
  }
  try {
    // The link points to itself until the exchange.
    putLink(brokerInBackup, brokerInBackup)
    exchange(broker, brokerInBackup)
  } catch (error) {
    log("warning", `the backup has the live store too, and fails if that shrinks: ${messageOf(error)}`)
  }
}

export const restoreBackup = async (container: Container): Promise<void> => {
  const { broker, liveMarker, snapshot, snapshotFiles } = filesOf(container)
  if (!fs.existsSync(liveMarker)) {
    if (fs.existsSync(snapshot)) {
      log("info", "restoring the store from the snapshot in Home Assistant's backup")
      if (!isDirectory(broker)) {
        fs.rmSync(broker, { force: true })
        if (isDirectory(snapshotFiles)) fs.renameSync(snapshotFiles, broker)
      }
      // A backup of an earlier release has a copy of the live store, which may be torn.
      for (const end of ["", "-wal", "-shm"]) fs.rmSync(`${broker}/store.sqlite${end}`, { force: true })
      if (!await runEmqttd(container, ["store", "restore", snapshot])) {
        throw new StartRefused("cannot restore the store. Correct the error above, or restore another backup")
      }
    }
    replaceFile(liveMarker, "")
  }
  endBackup(container)
  process.once("exit", () => endBackup(container))
}
