// The database that all nodes of a cluster with PostgreSQL share. It has a row for each member, with the lease
// of that member's store. It decides nothing: LeaseWatch.ts says when a lease is lost, and openMemberStore.ts takes it.
// Invariant: a lease has one holder. After `take`, the former holder changes no owner row. After `openStore`, it commits
// nothing.
import type { Effect, Scope } from "effect"
import type { OpenEngine, StoreFailure } from "../Engine.ts"
import type { OwnerTable, Stage } from "./OwnerTable.ts"

export interface MemberRow {
  readonly name: string
  /** Each holder of the lease gets a greater token, also after the row was removed. */
  readonly token: number
  /** The holder raises this number with each renewal. */
  readonly beats: number
  /** The member raises this number while it starts and waits for its store. */
  readonly calls: number
  /** The epoch under which the holder takes part in the cluster. */
  readonly epoch: number
  /** The node that runs the holder as a recovery broker. "" if the member itself is the holder. */
  readonly host: string
  /**
   * "connected" and "disconnected" say whether the server has a connection of the holder. Behind a pooler, this is
   * "unknown". "released" means that the holder has stopped in order.
   */
  readonly holder: "connected" | "disconnected" | "unknown" | "released"
  readonly stage: Stage
}

export interface Roster {
  /** Changes when the reader has connected again, or the server has restarted. */
  readonly contact: string
  readonly members: ReadonlyArray<MemberRow>
}

export interface CalledRoster extends Roster {
  /** The highest epoch of all members that were removed. */
  readonly removedEpoch: number
}

export interface LeaseRequest extends Pick<MemberRow, "name" | "host" | "epoch"> {
  /** The row as the caller has seen it. Undefined registers a new member, with an empty store. */
  readonly seen: Pick<MemberRow, "token" | "beats"> | undefined
}

/** The lease of one member's store, as its holder uses it. */
export interface Tenure {
  /** Where the store is. In PostgreSQL, this is the name of its schema. */
  readonly schema: string
  readonly owners: OwnerTable
  /** Raises `beats`, and reads all rows. Returns undefined if this holder has lost the lease. */
  readonly renew: Effect.Effect<Roster | undefined, StoreFailure>
  readonly openStore: OpenEngine
  /** Removes the member with its owner rows and its store. It does nothing if this holder has lost the lease. */
  readonly remove: Effect.Effect<void, StoreFailure>
}

/** A call that fails may have taken effect. No call hangs for more than some seconds. */
export interface SharedDatabase {
  /** A random text. Nodes compare it, because different addresses may lead to the same database. */
  readonly id: string
  /** Raises `calls` of this member, if it has a row. Then it reads all rows. */
  call(name: string): Effect.Effect<CalledRoster, StoreFailure>
  /**
   * Takes a lease, unless the row differs from `seen`. Then it returns undefined. The stage of the row stays. The end of
   * the scope releases the lease, if the database responds.
   */
  take(request: LeaseRequest): Effect.Effect<Tenure | undefined, StoreFailure, Scope.Scope>
}
