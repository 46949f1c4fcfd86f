// Notices that another program has overwritten the open database in place, as `cp` does. The inode stays, so OpenFiles.ts
// cannot see that. Only a WAL checkpoint writes to this file. So a new modification time at any other moment is suspect,
// and the content decides: `touch`, and a WAL checkpoint of a tool such as sqlite3, leave a state of our own history.
import * as fs from "node:fs"
import { pathToFileURL } from "node:url"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { tryOr } from "../../base/std/errors.ts"
import { storeError } from "./failures.ts"

/** How far the file alone has come, without its write-ahead log. */
interface Position {
  /** The time of the last commit that a checkpoint of the LogStore has covered. */
  readonly checkpointedAt: number
  /** The last row of the log. */
  readonly batch: number
  readonly pages: number
}

const noStore: Position = { checkpointedAt: -1, batch: 0, pages: 0 }

const stampOf = (file: string): string | undefined =>
  tryOr(() => {
    const { mtimeNs, size } = fs.statSync(file, { bigint: true })
    return `${mtimeNs} ${size}`
  }, undefined)

/** Undefined if the system cannot tell now. SQLite reads it, because closing a plain handle would release its locks. */
const positionOf = (file: string): Position | undefined => {
  try {
    const database = newDatabase(new URL("?immutable=1", pathToFileURL(file)), { readOnly: true })
    try {
      const { at, batch, pages } = database.prepare(
        "SELECT committed_at AS at, (SELECT max(batch) FROM log) AS batch, page_count AS pages " +
          "FROM highest, pragma_page_count"
      ).get() ?? {}
      return { checkpointedAt: Number(at ?? -1), batch: Number(batch), pages: Number(pages) }
    } finally {
      database.close()
    }
  } catch (error) {
    return ["damaged", "other"].includes(storeError(file, error).kind) ? noStore : undefined
  }
}

export class OverwriteWatch {
  private readonly file: string
  private readonly tables: { readonly checkpointedAt: number }
  private stamp: string | undefined
  private known: Position | undefined
  private verdict = false

  constructor(file: string, tables: OverwriteWatch["tables"]) {
    this.file = file
    this.tables = tables
    this.remember()
  }

  /** Call this after each WAL checkpoint, even a failed one. */
  remember(): void {
    this.stamp = stampOf(this.file)
    this.known = positionOf(this.file)
  }

  /** It costs one `stat` while the file is unchanged. */
  get isOverwritten(): boolean {
    const { file, known } = this
    const stamp = stampOf(file)
    const found = stamp === this.stamp ? undefined : positionOf(file)
    if (found === undefined || known === undefined) return this.verdict
    this.stamp = stamp
    const isOurs = found.checkpointedAt === known.checkpointedAt
      ? found.batch > known.batch || (found.batch === known.batch && found.pages === known.pages)
      : found.checkpointedAt === this.tables.checkpointedAt
    return this.verdict = !isOurs
  }
}
