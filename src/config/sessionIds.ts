// Makes the ids of sessions, and tells their kinds apart. The registry, the cluster's index, the event history and
// the `publisher` of a message all use these ids. Pure.
//
//   bridge   "bridge:cloud"
//   rule     "rule:history:NODE". Its messages have the publisher "rule:history"
//            After the name, both may have a generation such as ":~1a2b3c4d" (broker/session/KeptQueues.ts)
//   client   its client id. If that begins with "bridge:" or "rule:", U+001F stands in place of this colon.
//            With a tenant: "tenant" U+001F KEY U+001F CLIENT-ID
//
// Invariant: a client id from outside passes `sessionIdOf`, so it never names a session of another kind or tenant.
import { type TenantKey, tenantNameOf } from "./tenantNames.ts"

export type SessionKind = "client" | "bridge" | "rule"

/** MQTT lets a server refuse this control character. It has one byte, so the id keeps its length. */
const substitute = "\u001f"

const kindBefore = (separator: string) => {
  const bridge = `bridge${separator}`
  const rule = `rule${separator}`
  const code = separator.charCodeAt(0)
  return (id: string): SessionKind => {
    // Each client passes here a dozen times, and hardly any id has the separator at one of these positions.
    if (id.length < rule.length || (id.charCodeAt(4) !== code && (id.length < 7 || id.charCodeAt(6) !== code))) {
      return "client"
    }
    return id.startsWith(bridge) ? "bridge" : id.startsWith(rule) ? "rule" : "client"
  }
}

/** Takes the id of a session, the publisher of a message, or a zone. */
export const kindOf = kindBefore(":")

export const isOfClient = (sessionId: string): boolean => kindOf(sessionId) === "client"

const imitatedKind = kindBefore(substitute)

const tenantPrefix = `tenant${substitute}`

/** Takes the id of a session, or the publisher of a message. */
export const isOfTenant = (sessionId: string): boolean =>
  sessionId.length > tenantPrefix.length && sessionId.charCodeAt(6) === 0x1f && sessionId.startsWith(tenantPrefix)

/** No client may have such a client id, because it is the session id of another client. */
export const isReservedClientId = (clientId: string): boolean =>
  imitatedKind(clientId) !== "client" || isOfTenant(clientId)

/** The id of this client's session, and the publisher of its messages. A second call without a tenant changes nothing. */
export const sessionIdOf = (clientId: string, tenant?: TenantKey): string => {
  if (tenant !== undefined) return `${tenantPrefix}${tenant}${substitute}${clientId}`
  return isOfClient(clientId) ? clientId : clientId.replace(":", substitute)
}

/** The position of the separator behind the tenant's key, or -1. */
const endOfTenant = (sessionId: string): number =>
  isOfTenant(sessionId) ? sessionId.indexOf(substitute, tenantPrefix.length) : -1

/** The key of the tenant that a session or a publisher belongs to. */
export const tenantOfSession = (sessionId: string): TenantKey | undefined => {
  const end = endOfTenant(sessionId)
  return end < 0 ? undefined : sessionId.slice(tenantPrefix.length, end) as TenantKey
}

/**
 * The name that operators, rules and plugins see for a session or a publisher. Two tenants can have the same one, so it
 * is no key. A second call changes nothing.
 */
export const shownId = (sessionId: string): string => {
  const end = endOfTenant(sessionId)
  if (end >= 0) return sessionId.slice(end + 1)
  return imitatedKind(sessionId) === "client" ? sessionId : sessionId.replace(substitute, ":")
}

/** The field that outputs have beside `shownId`. Empty without a tenant. */
export const shownTenant = (sessionId: string): { readonly tenant?: string } => {
  const tenant = tenantOfSession(sessionId)
  return tenant === undefined ? noTenant : { tenant: tenantNameOf(tenant) }
}

const noTenant = Object.freeze({})

/** Splits a result of `shownClient` into the id and the suffix about its tenant, which may be empty. */
export const splitShownClient = (shown: string): readonly [id: string, suffix: string] => {
  const suffix = shown.endsWith(")") && / \((?:tenant [^()]+|no tenant)\)$/.exec(shown.slice(-100))?.[0]
  return suffix ? [shown.slice(0, -suffix.length), suffix] : [shown, ""]
}

/**
 * The id and the tenant in one text, for sentences and the subjects of alerts. An id that imitates this form gets
 * "(no tenant)", so that it cannot pass for the client of a tenant.
 */
export const shownClient = (sessionId: string): string => {
  const [id, { tenant }] = [shownId(sessionId), shownTenant(sessionId)]
  if (tenant !== undefined) return `${id} (tenant ${tenant})`
  return splitShownClient(id)[1] === "" ? id : `${id} (no tenant)`
}

/**
 * The key of a client among events and alerts: its client id, or with a tenant the id of its session. `sessionIdOf`,
 * `shownId` and `shownTenant` take it too.
 */
export const clientKeyOf = (sessionId: string): string => isOfTenant(sessionId) ? sessionId : shownId(sessionId)

/** For a client id that no check has passed yet. A reserved one must not appear as the client whose id it imitates. */
export const sessionIdOfClaim = (clientId: string, tenant?: TenantKey): string =>
  sessionIdOf(isOfTenant(clientId) ? clientId.replace(substitute, "\ufffd") : clientId, tenant)

/**
 * The id of a session from the store. The row of a client that is called "bridge:x" may have the id of that bridge.
 * Only the zone tells their sessions apart.
 */
export const sessionIdOfRow = (
  { clientId, zone = "" }: { readonly clientId: string; readonly zone?: string }
): string => kindOf(zone) === kindOf(clientId) ? clientId : sessionIdOf(clientId)

/** True for the id that a client without one gets. An MQTT 5 client may return with it, so only its form tells. */
export const isAssignedClientId = (clientId: string): boolean =>
  clientId.length === 43 && /^emqttd-[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/.test(clientId)

/** Each bridge has its own zone. Its name cannot clash with any [zones.<name>]. */
export const bridgeZone = (bridge: string): string => `bridge:${bridge}`

export const isBridgeZone = (zone: string): boolean => kindOf(zone) === "bridge"

/** The beginning of the ids of a generation of sessions. The first generation is "". */
export const withGeneration = (zone: string, generation: string): string =>
  generation === "" ? zone : `${zone}:~${generation}`

/** Takes the id of a session of a bridge or a message rule. */
export const generationOf = (sessionId: string): string => /^\w+:[^:]+:~([\da-f]{8})(?::|$)/.exec(sessionId)?.[1] ?? ""

/** The name of the queue that this session of a bridge or a message rule is a part of, such as "rule:hot". */
export const queueNameOf = (session: { readonly clientId: string; readonly services: { readonly zone: string } }) =>
  withGeneration(session.services.zone, generationOf(session.clientId))

/** Limit of the setting `connections`. */
export const maxBridgeConnections = 64

/** The client id of a session of this bridge. Each of its connections has one. The first connection has the number 0. */
export const bridgeClientId = (bridge: string, connection: number, generation: string): string =>
  withGeneration(bridgeZone(bridge), generation) + (connection === 0 ? "" : `:${connection + 1}`)

/** The client id at the remote broker if the settings have none. `identity` is the name of the broker or cluster. */
export const remoteClientId = (identity: string, bridge: string): string => `emqttd-${identity}-${bridge}`

/** Takes the id of a session or the publisher of a message, and never a client id from outside. */
export const isOfAnyBridge = (clientId: string): boolean => kindOf(clientId) === "bridge"

export const isOfBridge = (clientId: string, bridge: string): boolean =>
  isOfAnyBridge(clientId) && (clientId === `bridge:${bridge}` || clientId.startsWith(`bridge:${bridge}:`))

/** Each message rule has its own zone. Its name cannot clash with any [zones.<name>]. */
export const ruleZone = (rule: string): string => `rule:${rule}`

export const isRuleZone = (zone: string): boolean => kindOf(zone) === "rule"

/** The client id contains `node`, because each node has its own session. */
export const ruleClientId = (rule: string, isKept: boolean, node: string, generation: string): string =>
  `${withGeneration(ruleZone(rule), generation)}:${isKept ? "" : "unkept:"}${node}`

/**
 * The publisher of the channel "mqtt". It has the form of a rule, so no client can have it. Its messages raise no alert
 * and no further notification, which would be such a message again.
 */
export const notificationPublisher = "rule:$notification"
