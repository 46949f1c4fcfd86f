// Counts the messages of a session that wait because of the access rules in force. It changes nothing, and asks no
// service, no database and no plugin.
import { KnownPermissions } from "../../../access/rules/Permissions.ts"
import { type Denial, verdictOn } from "./denials.ts"
import { clientOf, type SessionOfClient } from "./lastClient.ts"
import { ReadAuthorizer } from "./ReadAuthorizer.ts"

/** For an absent client, only the messages in memory count. */
export const countWithheld = (session: SessionOfClient): number => {
  const { lazyOutgoing: outgoing, services: { rules }, subscriptions } = session
  if (outgoing === null || outgoing.acl === null) return 0
  if (session.client !== null) return outgoing.withheldCount
  const client = clientOf(session)
  if (client === undefined) return 0
  // The authorizer of an absent client may be from former access rules.
  const permissions = new KnownPermissions(rules, client.subject, client.hasOnlyNames)
  const denials = new Map<string, Denial>()
  for (const one of subscriptions?.values() ?? []) {
    const result = verdictOn(one, client, permissions, rules)
    const former = outgoing.acl.rights.denials.get(one.topicFilter)?.verdict
    const stays = result === "awaited" || result === "unknown" || former?._tag === "RefusedByPlugin"
    const verdict = stays ? former : result
    if (typeof verdict === "object") denials.set(one.topicFilter, { verdict, since: 0, dropped: 0 })
  }
  const acl = new ReadAuthorizer(session, { client, denials, checksAll: permissions.checksMessages }, null)
  const held = [...outgoing.queuedInMemory(), ...outgoing.inflight.unordered()]
  return held.filter(({ message, route }) => message && route && !acl.allows(message, route)).length
}
