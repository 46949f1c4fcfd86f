// Applies the binding access rules to the requests of a tenant that read or delete messages. Reading counts as
// "subscribe", and deleting as "publish". Requests that publish or open a stream pass `Permissions` instead.
import { Effect } from "effect"
import { bindingDenial, subscriptionDenial } from "../access/rules/BindingRules.ts"
import type { Action } from "../access/rules/Rule.ts"
import { refuse, type Refused } from "./errors.ts"
import type { Scope } from "./Scope.ts"
import type { Parts } from "./server/NodeParts.ts"

const rulesFor = ({ rules }: Parts<"rules">, { isConfined, tenant }: Scope) =>
  rules.authorization.bindingRulesFor(isConfined ? tenant : undefined)

/** Returns a test for topics and filters with their mount point. */
export const reservedTopics = (node: Parts<"rules">, scope: Scope, action: Action): (topic: string) => boolean => {
  const rules = rulesFor(node, scope)
  return (topic) => rules.length > 0 && bindingDenial(rules, action, scope.shownTopic(topic)) !== undefined
}

/** Takes a topic or a filter as the request has it. */
export const requireUnreserved = (
  node: Parts<"rules">,
  scope: Scope,
  action: Action,
  shown: string
): Effect.Effect<void, Refused> => {
  const rules = rulesFor(node, scope)
  const denial = action === "subscribe" ? subscriptionDenial(rules, shown) : bindingDenial(rules, action, shown)
  return denial === undefined ? Effect.void : refuse(`${shown} matches a topic that the operator has reserved`)
}
