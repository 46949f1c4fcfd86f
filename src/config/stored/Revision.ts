// One revision of the stored settings, and its record in the store. Pure.
// Invariants: a revision never changes, and it has all stored values. So one record is enough to apply it, and a kill
// leaves either the old or the new settings. All nodes order revisions in the same way.
import { Option, Schema } from "effect"
import { randomBytes } from "node:crypto"
import { readJson } from "../../platform/json/readJson.ts"

/** The kind of the records. The key is the id of the revision. */
export const revisionKind = "settings_revision"

/** Values as in the file, by keys such as "listeners.tls.port". They contain the secrets. */
export type StoredValues = ReadonlyMap<string, Schema.Json>

export interface Revision {
  /** Unique in the cluster, such as "7-3fa9c1d2". During a split, two revisions can get the same number. */
  readonly id: string
  readonly number: number
  /** The id of the revision that was changed. */
  readonly parent: string
  readonly author: string
  readonly node: string
  /** In ms since 1970. */
  readonly time: number
  /** The ids of lost revisions that the author could see. They need no attention any more. */
  readonly settles: ReadonlyArray<string>
  readonly values: StoredValues
}

/** Stands for the time before the first change. */
export const noRevision: Revision = {
  id: "0",
  number: 0,
  parent: "",
  author: "",
  node: "",
  time: 0,
  settles: [],
  values: new Map()
}

export const revisionAfter = (parent: Revision, made: Omit<Revision, "id" | "number" | "parent">): Revision => ({
  ...made,
  id: `${parent.number + 1}-${randomBytes(4).toString("hex")}`,
  number: parent.number + 1,
  parent: parent.id
})

/** Sorts the winner first: the revision with the higher number, and among equal numbers the one that was made first. */
export const winnerFirst = (one: Revision, other: Revision): number =>
  other.number - one.number || one.time - other.time || (one.id < other.id ? -1 : Number(one.id > other.id))

/** The values as a list of pairs, for JSON. */
export const ValuePairs = Schema.Array(Schema.Tuple([Schema.String, Schema.Json]))

const decodeRecord = Schema.decodeUnknownOption(Schema.Struct({
  number: Schema.Int,
  parent: Schema.String,
  author: Schema.String,
  node: Schema.String,
  time: Schema.Finite,
  settles: Schema.Array(Schema.String),
  values: ValuePairs
}))

export const recordOf = ({ author, node, number, parent, settles, time, values }: Revision): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ number, parent, author, node, time, settles, values: [...values] }))

/** Returns undefined if the record is damaged. */
export const revisionOf = (id: string, record: Uint8Array): Revision | undefined => {
  const read = Option.getOrUndefined(decodeRecord(readJson(new TextDecoder().decode(record))))
  return read && { ...read, id, values: new Map(read.values) }
}
