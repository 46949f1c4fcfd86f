// What each owner makes this process hold, and its quotas. Plain state. The part that holds a resource charges it here.
// Invariant: a quota refuses only what is new. Restored and handed-over state is always charged.
import { noOwner, type Owner } from "./Owner.ts"
import { Tally } from "./Tally.ts"

const makeTallies = () => ({
  connections: new Tally(),
  sessions: new Tally(),
  subscriptions: new Tally(),
  /** Packets that wait in sessions and group queues, in memory or on disk. */
  queued_bytes: new Tally(),
  stream_readers: new Tally(),
  retained_messages: new Tally(),
  retained_bytes: new Tally(),
  delayed_messages: new Tally(),
  delayed_bytes: new Tally(),
  birth_bytes: new Tally()
})

export type Resource = keyof ReturnType<typeof makeTallies>

export class Ledger {
  readonly held = makeTallies()
  /** The part of a quota that holds in this process. Infinity: there is none. */
  quotaOf: (resource: Resource, owner: Owner) => number = () => Infinity

  /** Returns the name of the quota that `amount` more would exceed, for the log. */
  exceededQuota(resource: Resource, owner: Owner, amount: number): string | undefined {
    if (amount <= 0 || owner === noOwner) return undefined
    return this.held[resource].of(owner) + amount > this.quotaOf(resource, owner) ? `quotas.${resource}` : undefined
  }
}
