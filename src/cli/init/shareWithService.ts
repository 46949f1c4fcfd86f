// Lets the service's user open what `sudo emqttd init` makes, whatever the umask is. Files in the data directory get
// its owner anyway (platform/dataFiles.ts).
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { serviceUserFor } from "../../base/platform/installation.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../base/terminal/fileErrorReason.ts"

const attempt = (file: string, change: () => void) =>
  Effect.catch(
    Effect.try(change),
    ({ cause }) =>
      exitWith(ExitCode.InputOutput, [`emqttd: cannot give ${file} to the user emqttd: ${fileErrorReason(cause)}`])
  )

/** Changes the file through a handle, because the service's user could replace a path in its folder with a link. */
const withHandle = (file: string, change: (handle: number, found: fs.Stats) => void): void => {
  const handle = fs.openSync(file, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK)
  try {
    change(handle, fs.fstatSync(handle))
  } finally {
    fs.closeSync(handle)
  }
}

/** For a file that the command has just written. */
export const shareFile = (file: string, dataDir: string) =>
  attempt(file, () => {
    const user = serviceUserFor(file, dataDir)
    if (user === undefined) return
    withHandle(file, (handle, { mode }) => {
      fs.fchownSync(handle, 0, user.gid)
      fs.fchmodSync(handle, mode & 0o777 | 0o040)
    })
  })

/** Makes a missing data directory. One that has files or another owner than root stays as it is. */
export const shareDataDirectory = (file: string, dataDir: string) =>
  attempt(dataDir, () => {
    const user = serviceUserFor(file, dataDir)
    if (user === undefined) return
    if (!fs.existsSync(dataDir)) {
      const mask = process.umask(0o022)
      fs.mkdirSync(path.dirname(dataDir), { recursive: true })
      process.umask(mask)
      fs.mkdirSync(dataDir, { mode: 0o700 })
    }
    if (fs.readdirSync(dataDir).some((name) => name !== "lost+found")) return
    withHandle(fs.realpathSync(dataDir), (handle, { uid }) => uid === 0 && fs.fchownSync(handle, user.uid, user.gid))
  })
