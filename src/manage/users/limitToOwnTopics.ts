// Limits a new user to the topics below its name, with two ordinary access rules that concern nobody else.
// They outlast the user, because its clients may still be connected, and its wills may still be published.
import { isDeepStrictEqual } from "node:util"
import type { KeptRule } from "../../access/rules/RuleDatabase.ts"
import { isPlainLevel } from "../../mqtt/topicRelations.ts"
import { InputError } from "../../std/InputError.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"

/** Returns the numbers of the new access rules. After an error nothing has changed. */
export const limitToOwnTopics = ({ builtIn }: ManagedNode, name: string): ReadonlyArray<number> | InputError => {
  const { auth_users, authorization } = builtIn.settings()
  if (!isPlainLevel(name) || name.startsWith("$")) {
    return new InputError(`a user with own topics needs a name without "/", "+" and "#", and without "$" at its start`)
  }
  // The source "jwt" has no access rules for the users of the store.
  if (authorization.sources.find(({ type }) => type !== "jwt")?.type !== "built_in") {
    return new InputError(`own topics need { type = "built_in" } as the first of authorization.sources`)
  }
  const [key, filter] = auth_users.key === "client_id" ? ["client", "%c/#"] : ["user", "%u/#"]
  const allow = { effect: "allow", [key]: name, topics: [filter] }
  const deny = { effect: "deny", [key]: name }
  const { rules } = builtIn
  const { list } = rules
  // The denials at the top still hold for this user, except one that denies everything to everybody.
  const mustFollow = ({ rule, table }: KeptRule): boolean =>
    (table[key] === undefined || [table[key]].flat().includes(name)) &&
    (rule.effect === "allow" || (rule.topics === undefined && rule.who._tag === "All") ||
      isDeepStrictEqual(table, deny))
  const denial = rules.add(deny, list.find(mustFollow)?.number)
  if (denial instanceof InputError) return denial
  const grant = rules.add(allow, denial.number)
  if (grant instanceof InputError) {
    rules.remove(denial.number)
    return grant
  }
  // A former user of this name has left the same two.
  for (const { number, table } of list) {
    if (isDeepStrictEqual(table, allow) || isDeepStrictEqual(table, deny)) rules.remove(number)
  }
  return [grant.number, denial.number]
}
