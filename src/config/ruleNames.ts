// The names under which the sessions of message rules are known within the broker. Pure.
import { kindOf } from "./sessionIds.ts"

/** Each message rule has its own zone. Its name cannot clash with any [zones.<name>]. */
export const ruleZone = (rule: string): string => `rule:${rule}`

export const isRuleZone = (zone: string): boolean => kindOf(zone) === "rule"

/** The client id contains `node`, because each node has its own session. */
export const ruleClientId = (rule: string, isKept: boolean, node: string): string =>
  `rule:${rule}:${isKept ? "" : "unkept:"}${node}`
