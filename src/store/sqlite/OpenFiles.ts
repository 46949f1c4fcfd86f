// Remembers the inodes of an open store, and finds out whether their paths still lead to them. SQLite goes on writing to
// a file that was deleted, replaced or hidden by a mount, and the next start would not find these commits.
import * as fs from "node:fs"
import { isWindows } from "../../base/platform/windows/isWindows.ts"
import { errorCode } from "../../base/std/errors.ts"

export interface DisplacedFile {
  readonly file: string
  readonly isMissing: boolean
}

/** Null if there is no such file. Undefined if the system does not tell; SQLite reports such errors itself. */
const inodeAt = (file: string): string | null | undefined => {
  try {
    const { dev, ino } = fs.statSync(file, { bigint: true })
    return `${dev} ${ino}`
  } catch (error) {
    return ["ENOENT", "ENOTDIR"].includes(errorCode(error)) ? null : undefined
  }
}

export class OpenFiles {
  private readonly inodes = new Map<string, string>()

  /** Leaves out the files that do not exist. Windows does not let go of an open file. */
  constructor(files: ReadonlyArray<string>) {
    for (const file of isWindows ? [] : files) {
      const inode = inodeAt(file)
      if (typeof inode === "string") this.inodes.set(file, inode)
    }
  }

  /** Returns the first file that is not in its place. It only reads. */
  findDisplaced(): DisplacedFile | undefined {
    for (const [file, inode] of this.inodes) {
      const found = inodeAt(file)
      if (found !== undefined && found !== inode) return { file, isMissing: found === null }
    }
    return undefined
  }
}
