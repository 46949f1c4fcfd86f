// Lets several parts follow the events of a broker: the message rules, and the program around the library. The code that
// causes an event knows only one follower. Invariant: that one is null while no part follows.
import type { Counters } from "./Counters.ts"
import type { EventFollower } from "./EventFollower.ts"

export class EventFollowers {
  private readonly counters: Pick<Counters, "follower">
  private readonly byOwner = new Map<object, EventFollower>()

  constructor(counters: Pick<Counters, "follower">) {
    this.counters = counters
  }

  /** Replaces the former follower of this owner. Null removes it. */
  set(owner: object, follower: EventFollower | null): void {
    if (follower === null) this.byOwner.delete(owner)
    else this.byOwner.set(owner, follower)
    const all = [...this.byOwner.values()]
    this.counters.follower = all.length > 1 ? together(all) : all[0] ?? null
  }
}

const together = (all: ReadonlyArray<EventFollower>): EventFollower => ({
  connected: (...event) => all.forEach((one) => one.connected(...event)),
  disconnected: (...event) => all.forEach((one) => one.disconnected(...event)),
  subscribed: (...event) => all.forEach((one) => one.subscribed(...event)),
  unsubscribed: (...event) => all.forEach((one) => one.unsubscribed(...event)),
  delivered: (...event) => all.forEach((one) => one.delivered(...event)),
  acknowledged: (...event) => all.forEach((one) => one.acknowledged(...event)),
  deliveryDropped: (...event) => all.forEach((one) => one.deliveryDropped(...event)),
  withoutReceiver: (...event) => all.forEach((one) => one.withoutReceiver(...event))
})
