// The kinds of state in the store, and the contract of each. docs/durability.md has what they do in each event.
import type { Effect } from "effect"
import type { Engine, StoreFailure } from "./Engine.ts"

export const stateKinds = [
  "sessions",
  "retained",
  "group_queues",
  "bridge_queues",
  "rule_queues",
  "outboxes",
  "streams",
  "delayed",
  "settings",
  "access"
] as const

export type StateKind = (typeof stateKinds)[number]

/** The part of the contract that the budget for disk space uses. */
export interface SpaceUser {
  /** Approximate size in the store. */
  readonly bytes: number
  /** Deletes about `bytes` of the oldest data, but keeps `keepBytes`. Returns the bytes that the next commit deletes. */
  freeSpace(bytes: number, keepBytes: number): number
}

export interface StoredState extends SpaceUser {
  restore(engine: Engine): Effect.Effect<void, StoreFailure>
}
