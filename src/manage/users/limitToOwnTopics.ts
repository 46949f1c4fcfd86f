// Limits users to some topics, such as those below their name, with ordinary access rules that concern nobody else.
// These outlast a user, because its clients may still be connected, and its wills may still be published.
import type { KeptRule, RuleTable } from "../../access/rules/RuleDatabase.ts"
import { InputError } from "../../base/std/InputError.ts"
import { shortUserName, type TenantKey, tenantsRoot } from "../../config/tenantNames.ts"
import { isPlainLevel } from "../../mqtt/topicRelations.ts"
import type { Parts } from "../server/NodeParts.ts"

export interface Grant {
  readonly names: ReadonlyArray<string>
  readonly topics: ReadonlyArray<string>
}

/** The key of an access rule that names a stored user, and the placeholder for that name. */
export const ruleWords = ({ builtIn }: Parts<"builtIn">) =>
  builtIn.settings().auth_users.key === "client_id" ? { key: "client", own: "%c" } : { key: "user", own: "%u" }

export const fitsPlaceholder = (name: string): boolean => isPlainLevel(name) && !name.startsWith("$")

/** The source "jwt" has no access rules for the users of the store. */
export const asksStoreFirst = ({ builtIn }: Parts<"builtIn">): boolean =>
  builtIn.settings().authorization.sources.find(({ type }) => type !== "jwt")?.type === "built_in"

/** Returns the numbers of the new access rules. After an error nothing has changed. */
export const limitToOwnTopics = (
  node: Parts<"builtIn" | "clusteredNode">,
  name: string,
  tenant?: TenantKey
): ReadonlyArray<number> | InputError => {
  if (tenant === undefined && `${name}/` === tenantsRoot) {
    return new InputError(`the own topics of a user "${name}" would be those of all tenants. Choose another name`)
  }
  if (!fitsPlaceholder(ruleWords(node).key === "user" ? shortUserName(name, tenant) : name)) {
    return new InputError(`a user with own topics needs a name without "/", "+" and "#", and without "$" at its start`)
  }
  if (!asksStoreFirst(node)) {
    return new InputError(`own topics need { type = "built_in" } as the first of authorization.sources`)
  }
  return limitToTopics(node, [{ names: [name], topics: [`${ruleWords(node).own}/#`] }])
}

/** Splits the access rules that may concern these users into those before the new ones, and the first one after them. */
export const placeOfLimits = (node: Parts<"builtIn">, names: ReadonlyArray<string>) => {
  const { key } = ruleWords(node)
  const named = new Set<unknown>(names)
  const concerning = node.builtIn.rules.list.filter(({ table }) =>
    table[key] === undefined || [table[key]].flat().some((name) => named.has(name))
  )
  // The denials at the top still hold, except one that denies everything to everybody, or to one of these users.
  const mustFollow = ({ rule, table }: KeptRule): boolean =>
    rule.effect === "allow" || (rule.topics === undefined && rule.who._tag === "All") ||
    (named.has(table[key]) && Object.keys(table).length === 2)
  const at = concerning.findIndex(mustFollow)
  return { earlier: at < 0 ? concerning : concerning.slice(0, at), next: concerning[at] }
}

/** Adds one access rule for each grant, and one that denies the rest. Returns the same as `limitToOwnTopics`. */
export const limitToTopics = (
  node: Parts<"builtIn" | "clusteredNode">,
  grants: ReadonlyArray<Grant>
): ReadonlyArray<number> | InputError => {
  const { rules } = node.builtIn
  const { list } = rules
  const { key } = ruleWords(node)
  const who = (names: ReadonlyArray<string>) => ({ [key]: names.length === 1 ? names[0] ?? "" : names })
  const all = grants.flatMap(({ names }) => names)
  const deny = { effect: "deny", ...who(all) }
  const allows = grants.map(({ names, topics }): RuleTable => ({ effect: "allow", ...who(names), topics }))
  const denial = rules.add(deny, placeOfLimits(node, all).next?.number)
  if (denial instanceof InputError) return denial
  const added: Array<number> = []
  for (const allow of allows) {
    const grant = rules.add(allow, denial.number)
    if (grant instanceof InputError) {
      for (const number of [...added, denial.number]) rules.remove(number)
      return grant
    }
    added.push(grant.number)
  }
  // Former users of these names have left the same rules.
  const textOf = (table: RuleTable): string => JSON.stringify(Object.keys(table).sort().map((one) => [one, table[one]]))
  const texts = new Set([deny, ...allows].map(textOf))
  const named = new Set<unknown>(all)
  for (const { number, table } of list) {
    if (named.has([table[key]].flat()[0]) && texts.has(textOf(table))) rules.remove(number)
  }
  return [...added, denial.number]
}
