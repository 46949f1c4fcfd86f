// A running sweep (Sweep.ts), as an extension sees it.
import { Effect } from "effect"
import type { StoreFailure } from "../../store/Engine.ts"
import type { Item } from "./items.ts"
import type { Target } from "./Target.ts"

export interface Sweeping {
  readonly target: Target
  /** False if it only counts. */
  readonly deletes: boolean
  count(item: Item, count?: number): void
  /**
   * Calls `take` for each match. `take` has to check that it is still current. Undefined is a step without an entry.
   */
  each<A>(
    all: Iterable<A | undefined>,
    matches: (one: A) => boolean,
    take: (one: A) => void
  ): Effect.Effect<void, StoreFailure>
}
