// The revisions of the stored settings that this node knows. They are records of the store, and the cluster copies them
// like users. Each node works out for itself which revision is the latest, and which ones have lost after a split.
// Invariant: `latest` only moves on to a revision that wins over it, in whatever order the records arrive.
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import {
  noRevision,
  recordOf,
  type Revision,
  revisionKind,
  revisionOf,
  winnerFirst
} from "../../config/stored/Revision.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { loader } from "../../store/StoredState.ts"

/** The length of the history. The store has one more revision, from which the oldest difference starts. */
export const mostRevisions = 100

/** For commands, which read the store without a broker. */
export const readLatestRevision = Effect.fnUntraced(function* (
  reader: Pick<Engine, "readRecords">
): Effect.fn.Return<Revision, StoreFailure> {
  const revisions: Array<Revision> = []
  yield* eachRecord(reader, revisionKind, loader(revisionOf, (revision) => revisions.push(revision)))
  return revisions.sort(winnerFirst)[0] ?? noRevision
})

export class Revisions {
  latest = noRevision
  /** Called when `latest` has changed. */
  onLatest: () => void = () => {}
  private readonly byId = new Map<string, Revision>()
  private readonly journal: Pick<Journal, "deleteRecord" | "putRecord">

  /** `stored` are the revisions that the store has. */
  constructor(journal: Revisions["journal"], stored: ReadonlyArray<Revision>) {
    this.journal = journal
    for (const revision of stored) this.keep(revision)
  }

  /** The winner comes first. */
  get all(): ReadonlyArray<Revision> {
    return [...this.byId.values()].sort(winnerFirst)
  }

  get(id: string): Revision | undefined {
    return id === noRevision.id ? noRevision : this.byId.get(id)
  }

  /** Takes an id, or the number of the latest revision or of one that led to it. */
  find(name: number | string): Revision | undefined {
    return this.get(String(name)) ?? this.line.find(({ number }) => String(number) === String(name))
  }

  /** The revisions that were made beside those that led to the latest one. */
  get lost(): ReadonlyArray<Revision> {
    const { line } = this
    const oldest = line.at(-1)?.number ?? 0
    return this.all.filter((one) => one.number >= oldest && !line.includes(one))
  }

  /** The last revision of each side that has lost, unless it has made no difference or a later author has seen it. */
  get unsettled(): ReadonlyArray<Revision> {
    const { line, lost } = this
    const isSettled = ({ id, values }: Revision) =>
      lost.some(({ parent }) => parent === id) ||
      line.some((one) => one.settles.includes(id) || isDeepStrictEqual(one.values, values))
    return lost.filter((one) => !isSettled(one))
  }

  /** Stores a new revision, and deletes the oldest ones. Returns the batch of the journal. */
  add(revision: Revision): number {
    for (const { id } of this.all.slice(mostRevisions)) this.take(id, null)
    const batch = this.journal.putRecord(revisionKind, revision.id, recordOf(revision))
    this.keep(revision)
    return batch
  }

  /** Takes a record of another node. Null means that it was deleted there. Returns false if it is not taken. */
  take(id: string, record: Uint8Array | null): boolean {
    if (record === null) {
      // A node that was away for long may hear of this deletion before it gets the later revisions.
      if (id === this.latest.id) return false
      if (this.byId.delete(id)) this.journal.deleteRecord(revisionKind, id)
      return true
    }
    const revision = revisionOf(id, record)
    if (revision === undefined) return false
    this.journal.putRecord(revisionKind, id, record.slice())
    this.keep(revision)
    return true
  }

  /** The latest revision and those that led to it, as far as they are known. */
  private get line(): ReadonlyArray<Revision> {
    const line: Array<Revision> = []
    let at: Revision | undefined = this.latest
    for (; at !== undefined && line.length <= this.byId.size; at = this.get(at.parent)) line.push(at)
    return line
  }

  private keep(revision: Revision): void {
    if (this.byId.has(revision.id)) return
    this.byId.set(revision.id, revision)
    if (winnerFirst(revision, this.latest) >= 0) return
    this.latest = revision
    this.onLatest()
  }
}
