// Starts from the snapshot if Home Assistant has restored a backup.
// A backup copies /data while the broker writes, so the store in it may be torn. `backup_pre` adds a consistent
// snapshot. A stopped app runs no `backup_pre`, so the backup cannot leave the store out. It leaves out only a marker.
// Invariant: a snapshot replaces the store only if that marker is missing. A crash during a backup rolls nothing back.
import * as fs from "node:fs"
import { type Container, filesOf, replaceFile, runEmqttd } from "./Container.ts"
import { log, StartRefused } from "./log.ts"

export const restoreBackup = async (container: Container): Promise<void> => {
  const { broker, liveMarker, snapshot } = filesOf(container)
  if (!fs.existsSync(liveMarker)) {
    if (fs.existsSync(snapshot)) {
      log("info", "restoring the store from the snapshot in Home Assistant's backup")
      for (const end of ["", "-wal", "-shm"]) fs.rmSync(`${broker}/store.sqlite${end}`, { force: true })
      if (!await runEmqttd(container, "store", "restore", snapshot)) {
        throw new StartRefused("cannot restore the store. Correct the error above, or restore another backup")
      }
    }
    replaceFile(liveMarker, "")
  }
  // An outdated snapshot must not get into the backup of a stopped app.
  const removeSnapshot = () => fs.rmSync(snapshot, { force: true })
  removeSnapshot()
  process.once("exit", removeSnapshot)
}
