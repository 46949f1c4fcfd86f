// Decides the kind of a session from its id. The registry, the cluster's directory, the event history and the
// `publisher` of a message all use these ids. Pure.
//
//   bridge   "bridge:cloud"          bridgeNames.ts
//   rule     "rule:history:NODE"     ruleNames.ts; its messages have the publisher "rule:history"
//   client   its client id. If that begins with "bridge:" or "rule:", U+001F stands in place of this colon.
//
// Invariant: a client id from outside passes `sessionIdOf`, so it never names a session of another kind.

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

/** No client may have such a client id, because it is the session id of another client. */
export const isReservedClientId = (clientId: string): boolean => imitatedKind(clientId) !== "client"

/** The id of this client's session, and the publisher of its messages. A second call changes nothing. */
export const sessionIdOf = (clientId: string): string =>
  isOfClient(clientId) ? clientId : clientId.replace(":", substitute)

/** The name that operators, rules and plugins see for a session or a publisher. A second call changes nothing. */
export const shownId = (sessionId: string): string =>
  isReservedClientId(sessionId) ? sessionId.replace(substitute, ":") : sessionId

/**
 * The id of a session from the store or from another node. Earlier versions gave a client that is called "bridge:x" the
 * id of that bridge. Only the zone tells their sessions apart.
 */
export const sessionIdOfRow = (
  { clientId, zone = "" }: { readonly clientId: string; readonly zone?: string }
): string => kindOf(zone) === kindOf(clientId) ? clientId : sessionIdOf(clientId)
