// The names under which the sessions of message rules are known within the broker. Pure.

/** Each message rule has a zone of its own, whose name no [zones.<name>] can have. */
export const ruleZone = (rule: string): string => `rule:${rule}`

export const isRuleZone = (zone: string): boolean => zone.startsWith("rule:")

/** `node`: each node has a session of its own. */
export const ruleClientId = (rule: string, isKept: boolean, node: string): string =>
  `rule:${rule}:${isKept ? "" : "unkept:"}${node}`

export const isOfRule = (clientId: string, rule: string): boolean => clientId.startsWith(`rule:${rule}:`)
