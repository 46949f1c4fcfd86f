// The table that says which node owns a session in a cluster with PostgreSQL. All nodes share it.
// cluster/sessions/database/ uses it. test/support/changedRow.ts has each change as plain code.
// Invariants: only a node that has the lease of its store changes a row. No token is given twice, and later ones are
// greater, also after a row was deleted.
import type { Effect } from "effect"
import type { StoreFailure } from "../Engine.ts"

export interface OwnerRow {
  /** The node whose store has the session that the client may resume. Copies on other nodes are outdated. */
  readonly node: string
  /** The token of the latest claim. Only that claim can take the session. */
  readonly token: number
  /** Sessions of this client id with a smaller token have ended. */
  readonly began: number
}

export type OwnerChange =
  /** Changes nothing. */
  | { readonly _tag: "Read"; readonly clientId: string }
  /** Gives the row a new token. Without a row, this node becomes the owner. */
  | { readonly _tag: "Claim"; readonly clientId: string }
  /**
   * This node becomes the owner, if the row still has this token and names `from`. With `begins`, all former sessions
   * end.
   */
  | {
    readonly _tag: "Take"
    readonly clientId: string
    readonly token: number
    readonly from: string
    readonly begins: boolean
  }
  /** Enters a session that got its token without the table. The greater token wins. */
  | { readonly _tag: "Enter"; readonly clientId: string; readonly token: number; readonly begins: boolean }
  /** Deletes the row of this node, unless a claim has followed. */
  | { readonly _tag: "Release"; readonly clientId: string; readonly token: number }

/** The steps in which a member goes over from gossip to the table (cluster/sessions/database/DatabaseOwnership.ts). */
export const Stage = { Registered: 0, Paused: 1, Entered: 2 } as const
export type Stage = (typeof Stage)[keyof typeof Stage]

/** The table as one node sees it. A failed call may have taken effect, or may still do so. Only one call runs at a time. */
export interface OwnerTable {
  /**
   * Applies all changes in one transaction, and returns each row after its change. A client id occurs once at most. The new
   * token is the same for all changes. It is at least `minToken`, and greater than all tokens of earlier calls.
   */
  change(
    changes: ReadonlyArray<OwnerChange>,
    minToken: number
  ): Effect.Effect<ReadonlyArray<OwnerRow | undefined>, StoreFailure>
  /** The rows of this node with a client id above `after`, ascending by UTF-8 bytes. Start with "". */
  readOwn(
    after: string,
    limit: number
  ): Effect.Effect<ReadonlyArray<{ readonly clientId: string; readonly token: number }>, StoreFailure>
  /** Raises the stage of this node to `stage` at least. Returns the stages of all members by their names. */
  reach(stage: Stage): Effect.Effect<ReadonlyMap<string, Stage>, StoreFailure>
}
