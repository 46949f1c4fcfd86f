// Asks `onSubscribe` of the plugins about the subscriptions of a session that another client resumes. Otherwise a client
// could read what a plugin refuses it, by taking the client id of somebody who may read it.
// Invariant: the plugins get a few filters at a time, so a large session does not hold up other clients.
import { aclFilter, type Subscription } from "../../router/Subscription.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"
import { type ClientIdentity, isSameClient } from "./ClientIdentity.ts"

const filtersAtOnce = 128
const none: ReadonlyArray<string> = []

interface Check {
  readonly left: Iterator<Subscription>
  readonly refused: Array<string>
}

interface Resumed {
  readonly checkedFor: ClientIdentity | null
  readonly subscriptions: Subscriptions | null
}

const checks = new WeakMap<ClientConnection, Check>()

/** Returns the refused filters, or undefined if results are missing. Then `goOn` says when to call this again. */
export const refusedByPlugins = (
  { checkedFor, subscriptions }: Resumed,
  connection: ClientConnection,
  goOn: () => void
): ReadonlyArray<string> | undefined => {
  if (subscriptions === null || (checkedFor !== null && isSameClient(checkedFor, connection))) return none
  const { subscribing } = connection.services.clientHooks
  if (subscribing === null) return none
  const check = checks.get(connection) ?? { left: subscriptions.values()[Symbol.iterator](), refused: [] }
  checks.set(connection, check)
  const asked: Array<Subscription> = []
  for (let next = check.left.next(); next.done !== true; next = check.left.next()) {
    if (asked.push(next.value) === filtersAtOnce) break
  }
  if (asked.length === 0) return check.refused
  const requests = asked.map((one) => ({ qos: one.qos, topicFilter: aclFilter(one) }))
  subscribing(connection.subject, requests, (refused) => {
    check.refused.push(...asked.filter((_, index) => refused.has(index)).map(({ topicFilter }) => topicFilter))
    goOn()
  })
  return undefined
}
