// Checks many topic filters of one client in several turns, so that other clients are served in between. Used for the
// subscriptions of a session and for the filters of one SUBSCRIBE. All filters of one check go through the same access
// rules.
import type { Authorization } from "./Authorization.ts"

/** Most filters take microseconds. A filter with wildcards takes up to 2 ms if there are 10,000 deny rules. */
const filtersPerTurn = 128
const millisPerTurn = 1

interface Begun<Filter, Result> {
  readonly authorization: Authorization
  readonly filters: ReadonlyArray<Filter>
  readonly results: Array<Result>
}

export class LongCheck<Key extends WeakKey, Filter, Result> {
  private readonly unfinished = new WeakMap<Key, Begun<Filter, Result>>()

  /**
   * Returns a result for each filter. Undefined: there is more to do, so the caller has to call again in a later turn.
   * If the rules have changed, the check starts again.
   */
  resume(
    key: Key,
    authorization: Authorization,
    list: () => ReadonlyArray<Filter>,
    authorize: (filter: Filter) => Result
  ): ReadonlyArray<Result> | undefined {
    const begun = this.unfinished.get(key)
    const { filters, results }: Begun<Filter, Result> = begun?.authorization === authorization
      ? begun
      : { authorization, filters: list(), results: [] }
    const last = Math.min(filters.length, results.length + filtersPerTurn)
    const end = filters.length > 1 ? performance.now() + millisPerTurn : Infinity
    while (results.length < last) {
      if (results.push(authorize(filters[results.length] as Filter)) < last && performance.now() >= end) break
    }
    if (results.length < filters.length) return void this.unfinished.set(key, { authorization, filters, results })
    if (begun !== undefined) this.unfinished.delete(key)
    return results
  }
}
