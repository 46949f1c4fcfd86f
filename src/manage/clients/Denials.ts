// Finds the connected clients that the access rules keep from their work. It follows the events of clients.
// Invariant: the table is bounded, and strangers take no room in it.
import { isStranger } from "../../access/isStranger.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { EventInfo } from "../../metrics/ClientEvents.ts"
import { crowd, maxRefused } from "./Lockouts.ts"

const recentMillis = 5 * 60_000
/** A person who tries a topic needs fewer. */
const manyMessages = 5

/** The times are those of the broker's clock. */
export interface Denied {
  readonly clientId: string
  readonly firstAt: number
  lastAt: number
  messages: number
  /** Its last denial. */
  info: EventInfo
}

export class Denials {
  private readonly denied = new BoundedMap<string, Denied>(maxRefused, tenantOfSession)
  private readonly sessions: Pick<Sessions, "ofClient">

  constructor(sessions: Pick<Sessions, "ofClient">) {
    this.sessions = sessions
  }

  /** A repeat allocates nothing. */
  add(clientId: string, info: EventInfo, now: number): void {
    let one = this.denied.get(clientId)
    if (one === undefined) {
      const subject = this.sessions.ofClient(clientId)?.client?.subject
      if (subject === undefined || isStranger(subject)) return
      this.denied.set(clientId, one = { clientId, firstAt: now, lastAt: now, messages: 0, info })
    }
    if (info.event === "publish_denied") one.messages++
    one.lastAt = now
    one.info = info
  }

  /** Many tools ask for `#` or `$SYS/#` and do without. So a subscriber counts only while it has no subscription. */
  current(now: number): ReadonlyArray<Denied> {
    const all: Array<Denied> = []
    for (const one of this.denied.values()) {
      const session = this.sessions.ofClient(one.clientId)
      const isDeaf = one.info.event === "subscription_denied" && session !== undefined && session.client !== null &&
        (session.subscriptions?.size ?? 0) === 0
      if (isDeaf || (one.messages > 0 && now - one.lastAt < recentMillis)) all.push(one)
      else this.denied.delete(one.clientId)
    }
    return all.length >= crowd ? all : all.filter(({ messages }) => messages >= manyMessages)
  }
}
