// The record of an adopted SQLite store, which all nodes share. It is made before the recovery broker starts, and stays
// afterwards. So it fences the store: no copy of it gets a link again (app/cluster/adoption/StoreGate.ts).
import { type Effect, Schema, Struct } from "effect"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import type { Refused } from "../errors.ts"
import { Recoverable } from "./Recoverable.ts"

export const Adoption = Schema.Struct({
  /** Identifies the store (`storeIdOf`). */
  name: Schema.String,
  ...Struct.omit(Recoverable.fields, ["store"]),
  /** `StoredMember.since`, and the number of the last commit in the adopted copy. */
  since: Schema.Finite,
  commit: Schema.Finite,
  /** Identifies the copy of the store that is adopted. Only that copy can continue the adoption. */
  copy: Schema.String,
  /** Where the host has this copy. Missing for a replica. */
  directory: Schema.optionalKey(Schema.String),
  state: Schema.Literals(["running", "done", "failed"]),
  /** What a running adoption waits for, or why it has failed. */
  problem: Schema.String,
  /** The highest epoch of the member and its recovery brokers. */
  epoch: Schema.Finite,
  /** In ms since 1970. */
  began: Schema.Finite
})
export type Adoption = typeof Adoption.Type

export const recoverableOf = (adoption: Adoption): Recoverable => ({
  ...Struct.pick(adoption, ["member", "host", "sessions", "queued_messages", "last_commit", "currency"]),
  store: adoption.name
})

export const adoptionKind: RecordKind<Adoption> = {
  name: "cluster_adoption",
  title: "adopted stores",
  codec: jsonCodec(Adoption),
  limit: () => 10_000,
  share: { by: "operator" },
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "expires",
  damage: "report",
  backup: "whole",
  isExpendable: true
}

/** The question of a host to the other members. */
export interface Proposal extends Pick<Adoption, "copy" | "member" | "name"> {
  readonly since: number
  readonly isDryRun: boolean
}

export interface Consent {
  /** Missing if the member agrees. */
  readonly obstacle?: string
  /** The latest start of the dead member that the asked one knows. */
  readonly epoch: number
}

/** The adoptions go on in the background. Their records show the outcome. */
export interface Adopter {
  /** Takes the data directory of a dead node on this machine. */
  adoptDirectory(directory: string, isDryRun: boolean): Effect.Effect<ReadonlyArray<Recoverable>, Refused>
  /** Leaves out the members without a replica. It refuses if an absent member may hold one. */
  adoptReplicas(members: ReadonlyArray<string>, isDryRun: boolean): Effect.Effect<ReadonlyArray<Recoverable>, Refused>
  discardReplicas(members: ReadonlyArray<string>): Effect.Effect<void, Refused>
}
