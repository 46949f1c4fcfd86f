// The records in which a replicated store numbers its commits. A replica has only the position.
// Invariant: two stores with the same position have the same content. So a commit without a number, as of a command
// that changes a stopped store, ends the term: the next start then needs a new snapshot.
import { Effect } from "effect"
import type { Changes, Engine, RecordRow, StoreFailure } from "../Engine.ts"

export const replicationKind = "replication"
export const backlogKind = "replication_backlog"

/** These records describe one file. No copy or export has them. */
export const isOfReplication = (kind: string): boolean => kind === replicationKind || kind === backlogKind

/** `run` is a random number of the process that has made the commit. The commits of all runs are numbered in a row. */
export interface Position {
  readonly run: number
  readonly commit: number
}

export interface History {
  /** The first commit of each of the last runs, ascending. */
  readonly starts: ReadonlyArray<Position>
  readonly commit: number
}

/** The slots from `deleted` to before `next` have a record. The last one has the commit `last`. */
export interface StoredBacklog {
  readonly deleted: number
  readonly next: number
  readonly last: number
  /** Only the commits after this one are needed. */
  readonly after: number
  readonly bytes: number
}

export const maxStarts = 64

/** True if the store with this history has made that commit. */
export const hasMade = ({ commit, starts }: History, position: Position): boolean =>
  position.commit <= commit && starts.findLast((start) => start.commit <= position.commit)?.run === position.run

/** Like `hasMade`, for a replica of the same member. It may be older than the history reaches. */
export const continues = (history: History, position: Position): boolean =>
  hasMade(history, position) ||
  (history.starts.length === maxStarts && position.commit < (history.starts[0]?.commit ?? 0))

const record = (key: string, text: string): RecordRow => ({ kind: replicationKind, key, value: Buffer.from(text) })

export const positionRecord = ({ commit, run }: Position, now: number) => record("position", `${run} ${commit} ${now}`)
export const startsRecord = (starts: History["starts"]) =>
  record("starts", starts.map(({ commit, run }) => `${run} ${commit}`).join(" "))
export const termRecord = (holder: string) => record("term", holder)
export const backlogRecord = ({ after, bytes, deleted, last, next }: StoredBacklog) =>
  record("backlog", [deleted, next, last, after, bytes].join(" "))

export const slotKey = (slot: number): string => String(slot).padStart(16, "0")

export const slotDeletions = (from: number, to: number): Changes["records"] =>
  Array.from({ length: to - from }, (_, index) => ({ kind: backlogKind, key: slotKey(from + index), value: null }))

export const readReplication = Effect.fnUntraced(function* (store: Pick<Engine, "readRecords">) {
  const rows = yield* store.readRecords(replicationKind, "", 8)
  const texts = new Map(rows.map(({ key, value }) => [key, Buffer.from(value).toString()]))
  const numbers = (key: string) => texts.get(key)?.split(" ").map(Number) ?? []
  const [run = 0, commit = 0, committedAt = 0] = numbers("position")
  const [deleted = 0, next = 0, last = 0, after = 0, bytes = 0] = numbers("backlog")
  const pairs = numbers("starts")
  const starts = Array.from(
    { length: pairs.length >> 1 },
    (_, index): Position => ({ run: pairs[2 * index] ?? 0, commit: pairs[2 * index + 1] ?? 0 })
  )
  const backlog: StoredBacklog = { deleted, next, last, after, bytes }
  /** `holder` is "" if there is none, and undefined if the term has ended. */
  return { position: { run, commit }, committedAt, starts, backlog, holder: texts.get("term") }
})

/** The deletions that end the term, if there is one. */
export const endOfTerm = (store: Pick<Engine, "readRecords">): Effect.Effect<Changes["records"], StoreFailure> =>
  Effect.map(readReplication(store), ({ backlog, holder }) =>
    holder === undefined ? [] : [
      ...["term", "backlog"].map((key) => ({ kind: replicationKind, key, value: null })),
      ...slotDeletions(backlog.deleted, backlog.next)
    ])

/** An engine passes its first commit through this. */
export const endingTerm = (
  store: Pick<Engine, "readRecords">,
  changes: Changes
): Effect.Effect<Changes, StoreFailure> =>
  changes.records.some(({ kind }) => kind === replicationKind)
    ? Effect.succeed(changes)
    : Effect.map(endOfTerm(store), (ended) => ({ ...changes, records: [...changes.records, ...ended] }))
