// Finds out which other users can change a directory, from its owner, its permissions and the links in it. Used for the
// data directory. A broker that runs as root in another user's directory is often an old installation that must keep
// working. So such a broker only gets a warning. Symbolic links of that user are dangerous: they can make root write to
// other files.
import * as fs from "node:fs"
import * as path from "node:path"
import { runtime } from "./runtimeName.ts"

export interface DirectoryInfo {
  /** The user id of the directory's owner. */
  readonly owner: number
  readonly mode: number
  /** The user id that owns new files of this process. */
  readonly self: number
  /**
   * Symbolic links with their owners. The list has the links in the directory, and the directory itself if it is a
   * link.
   */
  readonly links: ReadonlyArray<{ readonly path: string; readonly owner: number }>
}

export interface ProcessInfo {
  /** The user id of the user who called sudo. */
  readonly sudoUser: number | undefined
  /** True in a container, where the machine's other users have no access. */
  readonly isContainer: boolean
}

export interface DirectoryConcern {
  readonly isDangerous: boolean
  /** Says what is unusual and what to do. */
  readonly reason: string
}

/**
 * `probe` is a file that this process has just created in the directory with mode 0600. Its owner is this process's
 * user in that file system. Returns undefined if the file system has no owners and permissions.
 */
export const directoryInfo = (directory: string, probe: Pick<fs.Stats, "mode" | "uid">): DirectoryInfo | undefined => {
  if (process.platform === "win32" || (probe.mode & 0o777) !== 0o600) return undefined
  const { mode, uid: owner } = fs.statSync(directory)
  const names = fs.readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isSymbolicLink())
  const links = [directory, ...names.map(({ name }) => path.join(directory, name))].flatMap((file) => {
    const found = fs.lstatSync(file, { throwIfNoEntry: false })
    return found?.isSymbolicLink() === true ? [{ path: file, owner: found.uid }] : []
  })
  return { owner, mode, self: probe.uid, links }
}

export const directoryConcern = (
  { links, mode, owner, self }: DirectoryInfo,
  { isContainer, sudoUser }: ProcessInfo
): DirectoryConcern | undefined => {
  const isOther = (user: number) => user !== self && user !== 0 && user !== sudoUser
  const link = links.find((one) => isOther(one.owner))
  if (link !== undefined && self === 0) {
    const reason = `${link.path} is a symbolic link of user ${link.owner}, and emqttd runs as root: remove the link`
    return { isDangerous: !isContainer, reason }
  }
  if (isOther(owner)) {
    const remedy = self === 0 ? `start emqttd as that user, or run "chown root" on it` : "that user can change the data"
    return {
      isDangerous: false,
      reason: `it belongs to user ${owner}, and emqttd runs as user ${self}: ${remedy}`
    }
  }
  if ((mode & 0o002) === 0) return undefined
  return { isDangerous: false, reason: `every user of this machine can change the data: run "chmod o-w" on it` }
}

/** Throws if this process may not create files in the directory. Deno would refuse root and groups, so it is not asked. */
export const requireWritable = (directory: string): void => {
  if (runtime !== "deno") fs.accessSync(directory, fs.constants.W_OK | fs.constants.X_OK)
}
