// The record of an adopted SQLite store, which all nodes share. It is made before the recovery broker starts, and stays
// afterwards. So it fences the store: no copy of it gets a link again (app/cluster/adoption/StoreGate.ts).
import { type Effect, Schema } from "effect"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import type { Refused } from "../errors.ts"

export const Adoption = Schema.Struct({
  /** Identifies the store (`storeIdOf`). */
  name: Schema.String,
  member: Schema.String,
  /** The member that runs the recovery broker. */
  host: Schema.String,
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

/** What an adoption recovers from one copy of a member's store. */
export const Recoverable = Schema.Struct({
  member: Schema.String,
  /** The `name` of its adoption. */
  store: Schema.String,
  /** The member that has the copy. */
  host: Schema.String,
  /** The sessions of clients. */
  sessions: Schema.Int,
  /** The messages in the queues of sessions, shared groups, bridges and message rules. */
  queued_messages: Schema.Int,
  /** In ms since 1970. */
  last_commit: Schema.Finite,
  /** "behind": the member has made later commits. "unproven": it may have. */
  currency: Schema.Literals(["current", "unproven", "behind"])
})
export type Recoverable = typeof Recoverable.Type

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
}
