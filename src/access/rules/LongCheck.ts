// Checks many topic filters of one client in several turns, so that other clients are served in between. Used for the
// subscriptions of a session and for the filters of one SUBSCRIBE.
// Invariant: all filters of one check are judged by the same access rules.
import type { Authorization } from "./Authorization.ts"
import type { Steps } from "./steps.ts"

/** Most filters take microseconds. A filter with wildcards takes up to 2 ms if there are 10,000 deny rules. */
const filtersATurn = 128
const millisATurn = 1

export class LongCheck<Key extends WeakKey, A extends object> {
  private readonly unfinished = new WeakMap<Key, { readonly authorization: Authorization; readonly steps: Steps<A> }>()

  /**
   * Returns undefined if there is more to do, so the caller has to call again in a later turn. If the rules have
   * changed, the check starts again.
   */
  goOn(key: Key, authorization: Authorization, begin: () => Steps<A>): A | undefined {
    const begun = this.unfinished.get(key)
    const steps = begun?.authorization === authorization ? begun.steps : begin()
    const end = performance.now() + millisATurn
    for (let filter = 0; filter <= filtersATurn && performance.now() < end; filter++) {
      const { done, value } = steps.next()
      if (done !== true) continue
      if (begun !== undefined) this.unfinished.delete(key)
      return value
    }
    if (begun?.steps !== steps) this.unfinished.set(key, { authorization, steps })
    return undefined
  }
}
