// Reads a store, even while a broker writes to it. It returns everything that was committed when the store was opened,
// and perhaps newer changes.
import type { Effect, Scope } from "effect"
import type { Engine, StoreFailure } from "./Engine.ts"
import type { Loss } from "./Loss.ts"

/** The read interface of both an engine and a reader. */
export type ReadableStore = Pick<
  Engine,
  | "description"
  | "highest"
  | "readSessions"
  | "readDeliveries"
  | "readRetained"
  | "readRecords"
  | "recordKinds"
  | "stats"
>

export interface StoreReader extends ReadableStore {
  /** Rows with a wrong checksum found so far, by table and key. They are not changed. */
  readonly damaged: ReadonlySet<string>
  /** The losses of these rows. The store has no records of them yet, so a copy of it has to add them. */
  readonly newLosses: ReadonlyArray<Loss>
  /** Errors that the engine itself finds in its file, one line each. */
  readonly errors: Effect.Effect<ReadonlyArray<string>, StoreFailure>
}

export type OpenReader = Effect.Effect<StoreReader, StoreFailure, Scope.Scope>
