// The stores of a node that take part when its number of workers has changed. cli/workers/fitStoresToWorkers.ts chooses
// them.

export interface StoreOwner {
  readonly worker: number
  /** The name under which other stores keep messages for this one. */
  readonly name: string
  /** The name that the settings give to this worker now. */
  readonly nextName: string
}

export interface Regrouping {
  /** These stores give their content away, in this order. */
  readonly leaving: ReadonlyArray<StoreOwner>
  /** These stores get it. There is at least one. */
  readonly staying: ReadonlyArray<StoreOwner>
}
