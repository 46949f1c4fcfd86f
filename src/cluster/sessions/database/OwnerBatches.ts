// Sends the changes of owners to the database in batches, and repeats a batch until it gets a response. The fiber `run`
// makes the calls. Changes are added, and their responses handled, in the cluster's turns.
// Invariant: the changes of one client id reach the database in their order.
import { Effect } from "effect"
import type { StoreFailure } from "../../../store/Engine.ts"
import type { OwnerChange, OwnerRow, OwnerTable } from "../../../store/shared/OwnerTable.ts"
import type { PostingContext } from "../ClusterContext.ts"

export interface OwnerBatchesOptions extends PostingContext {
  readonly table: OwnerTable
  /** Called for the first failure in a row, and with undefined for the next response. */
  readonly onFailure: (failure: StoreFailure | undefined) => void
  /** Gets the response to a change that was withdrawn too late, so that it has taken effect. */
  readonly onWithdrawn: (change: OwnerChange, row: OwnerRow | undefined) => void
  readonly counts: { cluster_owner_batches_total: number; cluster_owner_changes_total: number }
}

interface Waiting {
  readonly change: OwnerChange
  readonly done: (row: OwnerRow | undefined) => void
  /** True if nobody needs the change any more. Then `done` is not called. */
  readonly isWithdrawn: (() => boolean) | undefined
}

export const maxChanges = 1_000
/** The limit for the client ids of one batch, in characters. */
const maxLength = 256 * 1024
const retryMillis = 100

export class OwnerBatches {
  /** When a call has failed last, in ms. */
  failedAt = -Infinity

  private readonly options: OwnerBatchesOptions
  private waiting: Array<Waiting> = []
  private wake: (() => void) | undefined
  private askingSince = Infinity
  private hasFailed = false

  constructor(options: OwnerBatchesOptions) {
    this.options = options
  }

  /** How long this node has been waiting for a response of the database, in ms. */
  get silentMillis(): number {
    return Math.max(0, this.options.now() - this.askingSince)
  }

  add(change: OwnerChange, done: Waiting["done"], isWithdrawn?: () => boolean): void {
    this.waiting.push({ change, done, isWithdrawn })
    const { wake } = this
    this.wake = undefined
    wake?.()
  }

  /** The pause lets the changes of one turn of the event loop gather. */
  readonly run: Effect.Effect<never> = Effect.callback<void>((resume) => {
    if (this.waiting.length > 0) resume(Effect.void)
    else this.wake = () => resume(Effect.void)
  }).pipe(Effect.andThen(Effect.yieldNow), Effect.andThen(() => this.send(this.nextBatch())), Effect.forever)

  private nextBatch(): ReadonlyArray<Waiting> {
    const batch = new Map<string, Waiting>()
    let length = 0
    this.waiting = this.waiting.filter((one) => {
      const { clientId } = one.change
      if (one.isWithdrawn?.() === true) return false
      if (batch.size >= maxChanges || length >= maxLength || batch.has(clientId)) return true
      batch.set(clientId, one)
      length += clientId.length
      return false
    })
    return [...batch.values()]
  }

  private send(batch: ReadonlyArray<Waiting>): Effect.Effect<void> {
    const { clock, now, table } = this.options
    this.askingSince = batch.length === 0 ? Infinity : Math.min(this.askingSince, now())
    if (batch.length === 0) return Effect.void
    return table.change(batch.map(({ change }) => change), clock.next()).pipe(
      Effect.onError(() => Effect.sync(() => (this.waiting = [...batch, ...this.waiting]))),
      Effect.matchEffect({
        onSuccess: (rows) => Effect.sync(() => this.onResponse(batch, rows)),
        onFailure: (failure) => Effect.andThen(Effect.sync(() => this.report(failure)), Effect.sleep(retryMillis))
      })
    )
  }

  private onResponse(batch: ReadonlyArray<Waiting>, rows: ReadonlyArray<OwnerRow | undefined>): void {
    const { clock, counts, onWithdrawn, post } = this.options
    this.askingSince = Infinity
    this.report(undefined)
    counts.cluster_owner_batches_total++
    counts.cluster_owner_changes_total += batch.length
    batch.forEach(({ change, done, isWithdrawn }, index) => {
      const row = rows[index]
      if (row !== undefined) clock.observe(row.token)
      post(() => isWithdrawn?.() === true ? onWithdrawn(change, row) : done(row))
    })
  }

  private report(failure: StoreFailure | undefined): void {
    if (this.hasFailed !== (failure !== undefined)) this.options.onFailure(failure)
    this.hasFailed = failure !== undefined
    if (this.hasFailed) this.failedAt = this.options.now()
  }
}
