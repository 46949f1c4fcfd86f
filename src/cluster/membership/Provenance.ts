// Says where the replicated records of a node come from, and decides whether two nodes may share them. A node keeps its
// provenance in its store and shows it in each handshake. Pure.
import { Option, Schema } from "effect"
import { createHmac } from "node:crypto"
import { readJson } from "../../base/platform/json/readJson.ts"
import type { RecordRow } from "../../store/Engine.ts"
import { provenanceKind } from "../../store/workers/storedMember.ts"

const fields = {
  /** Identifies data that a node got outside any cluster. All nodes that take this data inherit it. "" if none. */
  origin: Schema.String,
  /** The clusters that the data belongs to (`markOf`), the latest last. None if the node was never a member. */
  marks: Schema.Array(Schema.String),
  /**
   * Holds until the next link to another node. "members": the store was in a cluster, but does not say in which.
   * "all": the operator has asked for a merge.
   */
  accepts: Schema.optionalKey(Schema.Literals(["members", "all"])),
  /** The newest permanent tombstone that the cluster has dropped (replicas/RecordReplica.ts). */
  horizon: Schema.optionalKey(Schema.Struct({ time: Schema.Finite, node: Schema.String }))
}
const Provenance = Schema.Struct(fields)
export type Provenance = typeof Provenance.Type

export const Standing = Schema.Struct({
  ...fields,
  /** True if the node has records, or tombstones of records, that a cluster takes only with consent. */
  hasData: Schema.Boolean,
  /** The workers of one node have one of these texts in common. */
  family: Schema.Array(Schema.String)
})
/** The provenance as a running node shows it to others. */
export type Standing = typeof Standing.Type

export const noProvenance: Provenance = { origin: "", marks: [] }

/** Each change of the secret adds a mark. */
const maxMarks = 16

/** Nodes that are configured for one cluster have the same mark, also before they have met. */
export const markOf = (clusterName: string, secret: string): string =>
  createHmac("sha256", secret).update(`emqttd cluster mark\0${clusterName}`).digest().toString("hex", 0, 4)

/** At the limit, a mark of a peer displaces none. Otherwise two nodes could send each other marks for ever. */
export const withMarks = (own: ReadonlyArray<string>, ofPeer: ReadonlyArray<string>, current: ReadonlyArray<string>) =>
  [...new Set([...ofPeer.filter((mark) => !own.includes(mark) && !current.includes(mark)), ...own, ...current])]
    .slice(-maxMarks)

export const overlap = (one: ReadonlyArray<string>, other: ReadonlyArray<string>): boolean =>
  one.some((text) => other.includes(text))

/** A node with an origin counts as filled, because the data may still be on its way. */
export const isEmpty = ({ hasData, origin }: Standing): boolean => !hasData && origin === ""

export const wasMember = ({ accepts, marks }: Provenance): boolean => marks.length > 0 || accepts === "members"

/** True if a link would mix the data of two brokers. The order of the two nodes does not matter. */
export const areForeign = (one: Standing, other: Standing): boolean => {
  const both = [one, other]
  if (overlap(one.family, other.family)) return false
  if (both.some((node) => isEmpty(node) || node.accepts === "all")) return false
  if (both.every(({ origin }) => origin !== "")) return one.origin !== other.origin
  if (both.some(({ accepts }) => accepts === "members")) return !both.every(wasMember)
  return !overlap(one.marks, other.marks)
}

const decodeStanding = Schema.decodeUnknownSync(Standing)

/** The workers of a single node send "". They may have data. Throws for an invalid text. */
export const standingOf = (text: string): Standing =>
  text === "" ? { ...noProvenance, accepts: "members", hasData: true, family: [] } : decodeStanding(readJson(text))

export const provenanceRecord = (provenance: Provenance): RecordRow => ({
  kind: provenanceKind,
  key: "own",
  value: Buffer.from(JSON.stringify(provenance))
})

const decodeRecord = Schema.decodeUnknownOption(Provenance)

/** Returns undefined if the record is damaged. */
export const provenanceOf = (value: Uint8Array): Provenance | undefined =>
  Option.getOrUndefined(decodeRecord(readJson(Buffer.from(value).toString())))
