// The revisions of the stored settings that this node knows. They are records of the store, and the cluster copies them
// like users. Each node works out for itself which revision is the latest, and merges the others into it after a split.
// Invariants: `latest` only moves on to a revision that wins over it, in whatever order the records arrive. A revision
// is not deleted before it is merged.
import { Effect } from "effect"
import { Signal } from "../../../base/std/hooks.ts"
import type { Catalog } from "../../../config/Catalog.ts"
import { tomlValue } from "../../../config/renderSettings.ts"
import { isMerge, type IsValid, mergeRevisions } from "../../../config/stored/mergeRevisions.ts"
import {
  noRevision,
  recordOf,
  type Revision,
  revisionAfter,
  revisionOf,
  winnerFirst,
  withLineage
} from "../../../config/stored/Revision.ts"
import { shownValue, withoutSecrets } from "../../../config/stored/shownValues.ts"
import { eachRecord } from "../../../store/eachRecord.ts"
import type { Engine, RecordRow, StoreFailure } from "../../../store/Engine.ts"
import { type Merge, mergeByKey, type RecordKind } from "../../../store/RecordKind.ts"
import { type RecordJournal, ReplicatedRecords } from "../../../store/ReplicatedRecords.ts"
import { loader } from "../../../store/StoredState.ts"

/** The length of the history. The store has one more revision, from which the oldest difference starts. */
export const maxRevisions = 100

const latestValuesIn = (rows: ReadonlyArray<RecordRow>): Revision["values"] =>
  (rows.flatMap(({ key, value }) => revisionOf(key, value) ?? []).sort(winnerFirst)[0] ?? noRevision).values

/** Makes the only revision of a node that brings its settings into a cluster. */
const joining = (values: Revision["values"], merge: Merge): ReadonlyArray<RecordRow> => {
  const made = revisionAfter(noRevision, { ...merge, author: "emqttd store prepare-join", settles: [], values })
  // Edits with the number 0 lose against each edit of the cluster.
  const revision = { ...withLineage({ ...made, number: 0 }, noRevision), number: 1 }
  return values.size === 0 ? [] : [{ kind: revisionKindName, key: revision.id, value: recordOf(revision) }]
}

export const revisionKindName = "settings_revision"

/** The key is the id of the revision. The catalog says which values are secrets. */
export const revisionKindOf = (catalog: Catalog) => ({
  name: revisionKindName,
  title: "revisions of stored settings",
  codec: { decode: revisionOf, encode: recordOf },
  limit: () => maxRevisions + 1,
  share: { by: "operator" },
  join: {
    ...mergeByKey,
    kept: (rows, merge): ReadonlyArray<RecordRow> => merge ? joining(latestValuesIn(rows), merge) : [],
    describe: (rows) =>
      [...latestValuesIn(rows)].map(([key, value]) => `${key} = ${tomlValue(shownValue(catalog, key, value))}`)
  },
  // Only old revisions are deleted. One that comes back loses against the latest.
  deletion: "expires",
  damage: "lock",
  // A secret becomes ********, which no node applies. So a restored node names the missing secrets.
  backup: { withoutSecrets: (revision) => ({ ...revision, values: withoutSecrets(catalog, revision.values) }) },
  state: "settings"
} satisfies RecordKind<Revision>)

/** Reads the store without a broker. The winner comes first. */
export const readRevisions = Effect.fnUntraced(function* (reader: Pick<Engine, "readRecords">) {
  const revisions: Array<Revision> = []
  yield* eachRecord(reader, revisionKindName, loader(revisionOf, (revision) => revisions.push(revision)))
  return revisions.sort(winnerFirst)
})

export const readLatestRevision = (reader: Pick<Engine, "readRecords">): Effect.Effect<Revision, StoreFailure> =>
  Effect.map(readRevisions(reader), ([latest = noRevision]) => latest)

export class Revisions extends ReplicatedRecords<Revision> {
  readonly catalog: Catalog
  latest = noRevision
  readonly onAdded = new Signal()

  /** `stored` are the revisions that the store has. */
  constructor(catalog: Catalog, journal: RecordJournal, stored: ReadonlyArray<Revision>) {
    const kind = revisionKindOf(catalog)
    super(journal, kind, kind.limit)
    this.catalog = catalog
    for (const revision of stored) this.restore(revision.id, revision)
  }

  /** The winner comes first. */
  get all(): ReadonlyArray<Revision> {
    return [...this.entries.values()].sort(winnerFirst)
  }

  get(id: string): Revision | undefined {
    return id === noRevision.id ? noRevision : this.entries.get(id)
  }

  /** Takes an id, or the number of the latest revision or of one that led to it. */
  find(name: number | string): Revision | undefined {
    return this.get(String(name)) ?? this.line.find(({ number }) => String(number) === String(name))
  }

  /** The revisions of which a change has lost after a split. */
  get lost(): ReadonlyArray<Revision> {
    const { all } = this
    const losers = new Set(all.flatMap((one) => one.lineage.lost.map(({ id }) => id)))
    return all.filter((one) => losers.has(one.id))
  }

  /** The losers that no later author has seen, with their lost keys. */
  get unsettled(): ReadonlyMap<Revision, ReadonlyArray<string>> {
    const { latest } = this
    const found = new Map<Revision, ReadonlyArray<string>>()
    for (const { id, key, side } of latest.lineage.lost) {
      const loser = this.get(id) ?? this.get(side) ?? latest
      found.set(loser, [...found.get(loser) ?? [], key])
    }
    return found
  }

  /** The ids for `settles` of the next change. */
  get toSettle(): ReadonlyArray<string> {
    return [...new Set(this.latest.lineage.lost.map(({ side }) => side))]
  }

  get unmerged(): ReadonlyArray<Revision> {
    return this.heads(this.latest)
  }

  /** Returns the revisions that merge all sides into the latest one, in their order. It stores nothing. */
  merged(validator: (sides: readonly [Revision, Revision]) => Effect.Effect<IsValid>) {
    return Effect.gen({ self: this }, function* () {
      const made: Array<Revision> = []
      const { latest, unmerged } = this
      for (const head of unmerged) {
        const into = made.at(-1) ?? latest
        if (!this.heads(into).includes(head)) continue
        made.push(yield* mergeRevisions(this.catalog, into, head, yield* validator([into, head])))
      }
      return made
    })
  }

  /** Stores a new revision, and deletes the oldest ones. Returns the batch of the journal. */
  add(revision: Revision): number {
    const batch = this.write(revision.id, revision)
    this.remove(this.all.slice(maxRevisions + 1))
    return batch
  }

  protected override restore(id: string, revision: Revision): void {
    super.restore(id, revision)
    if (winnerFirst(revision, this.latest) < 0) this.latest = revision
    this.onAdded.emit()
  }

  protected override accept(id: string, revision: Revision, record: Uint8Array): boolean {
    this.write(id, revision, record.slice())
    return true
  }

  protected override acceptRemoval(id: string): boolean {
    const known = this.entries.get(id)
    if (known !== undefined) this.remove([known])
    return !this.entries.has(id)
  }

  /** A known revision keeps its object, because revisions are compared by identity. */
  protected override write(id: string, revision: Revision, record?: Uint8Array): number {
    const known = this.entries.get(id)
    const batch = super.write(id, known ?? revision, record ?? recordOf(revision))
    if (known === undefined) this.restore(id, revision)
    return batch
  }

  /** A node that was away for long may hear of a deletion before it gets the later revisions. So it keeps some. */
  private remove(revisions: ReadonlyArray<Revision>): void {
    if (revisions.length === 0) return
    const needed = [this.latest, ...this.unmerged, ...this.unsettled.keys()]
    for (const { id } of revisions.filter((one) => !needed.includes(one))) this.erase(id)
  }

  /** The last revision of each other side that has an author's change which `revision` does not include. */
  private heads(revision: Revision): ReadonlyArray<Revision> {
    const { all } = this
    const included = new Set([noRevision.id, ...revision.lineage.includes])
    const isNew = (id: string) => !included.has(id) && !isMerge(id)
    return all.filter(({ id, lineage }) =>
      !included.has(id) && lineage.includes.some(isNew) && !all.some(({ parent }) => parent === id)
    )
  }

  /** The latest revision and those that led to it, as far as they are known. */
  private get line(): ReadonlyArray<Revision> {
    const line: Array<Revision> = []
    let at: Revision | undefined = this.latest
    for (; at !== undefined && line.length <= this.entries.size; at = this.get(at.parent)) line.push(at)
    return line
  }
}
