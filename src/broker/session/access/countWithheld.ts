// Says what access rules withhold from a session, or would withhold if they came into force. It changes nothing, and
// asks no service, no database and no plugin.
import type { InForce } from "../../../access/rules/Authorization.ts"
import { KnownPermissions } from "../../../access/rules/Permissions.ts"
import { type Denial, verdictOn } from "./denials.ts"
import { clientOf, type SessionOfClient } from "./lastClient.ts"
import { ReadAuthorizer } from "./ReadAuthorizer.ts"

export interface SilencedSubscription {
  readonly topicFilter: string
  /** The rule or the source that denies it. */
  readonly by: string
  /** True if a deny rule matches only some of its topics, and it still delivers the others. */
  readonly isPartial: boolean
  /** False if it is denied already. */
  readonly isNew: boolean
}

export interface Withholding {
  readonly subscriptions: ReadonlyArray<SilencedSubscription>
  /** The waiting messages that the client may not read. Only those in memory are counted. */
  readonly messages: number
  /** The waiting messages that are only on disk, if any message is denied. Each of them may be withheld too. */
  readonly unread: number
}

/** Undefined: the client of the session is away, and the broker does not know its rights (lastClient.ts). */
export const foreseeWithheld = (session: SessionOfClient, inForce: InForce): Withholding | undefined => {
  const client = clientOf(session)
  if (client === undefined) return undefined
  const { lazyOutgoing: outgoing, pending, subscriptions } = session
  const present = outgoing?.acl?.rights.denials
  const permissions = new KnownPermissions(inForce, client.subject, client.hasOnlyNames)
  const denials = new Map<string, Denial>()
  for (const one of subscriptions?.values() ?? []) {
    const result = verdictOn(one, client, permissions, inForce)
    const former = present?.get(one.topicFilter)?.verdict
    const stays = result === "awaited" || result === "unknown" || former?._tag === "RefusedByPlugin"
    const verdict = stays ? former : result
    if (typeof verdict === "object") denials.set(one.topicFilter, { verdict, since: 0, dropped: 0 })
  }
  const acl = new ReadAuthorizer(session, { client, denials, checksAll: permissions.checksMessages }, null, { inForce })
  const held = outgoing === null ? [] : [...outgoing.queuedInMemory(), ...outgoing.inflight.unordered()]
  const messages = held.filter(({ message, route }) => message && route && !acl.allows(message, route)).length
  return {
    subscriptions: Array.from(denials, ([topicFilter, { verdict: { _tag, by } }]) => ({
      topicFilter,
      by,
      isPartial: _tag === "Overlaps",
      isNew: present?.has(topicFilter) !== true
    })),
    messages,
    unread: acl.isNeeded ? outgoing?.onDisk.messages ?? pending : 0
  }
}

/** How many messages wait because of the access rules in force. For an absent client, only those in memory count. */
export const countWithheld = (session: SessionOfClient): number => {
  const { client, lazyOutgoing, services } = session
  if (lazyOutgoing === null || lazyOutgoing.acl === null) return 0
  return client === null ? foreseeWithheld(session, services.rules)?.messages ?? 0 : lazyOutgoing.withheldCount
}
