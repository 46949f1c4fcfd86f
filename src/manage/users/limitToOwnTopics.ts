// Limits users to some topics, such as those below their name, with ordinary access rules that concern nobody else.
// These outlast a user, because its clients may still be connected, and its wills may still be published.
import type { KeptRule, RuleEdits, RuleTable } from "../../access/rules/RuleDatabase.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { InputError } from "../../base/std/InputError.ts"
import { shortUserName, type TenantKey, tenantsRoot } from "../../config/tenantNames.ts"
import { isPlainLevel } from "../../mqtt/topicRelations.ts"
import type { Parts } from "../server/NodeParts.ts"

export interface Limit {
  readonly name: string
  /** Without a topic, the user has no limit. */
  readonly topics: ReadonlyArray<string>
  /** The access rules of a new user get a new place. Those that a former user of its name has left are removed. */
  readonly isNew: boolean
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
  node: Parts<"builtIn">,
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
  const limit = { name, topics: [`${ruleWords(node).own}/#`], isNew: true }
  return node.builtIn.rules.edit(new UserLimits(node).editsFor([limit]))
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

const listOf = (value: RuleTable[string] | undefined) => value === undefined ? [] : [value].flat()

/**
 * The limits that users have at present. A limit is an access rule that allows topics, and a later one that denies the
 * rest. Both have only the keys that `editsFor` gives them. `emqttd ctl acl add` and the dashboard also give an action.
 */
export class UserLimits {
  private readonly node: Parts<"builtIn">
  private readonly key: string
  private readonly byName = new Map<unknown, Array<KeptRule>>()

  constructor(node: Parts<"builtIn">) {
    this.node = node
    const key = this.key = ruleWords(node).key
    for (const one of node.builtIn.rules.list) {
      const keys = one.rule.effect === "allow" ? ["effect", key, "topics"] : ["effect", key]
      if (Object.keys(one.table).length !== keys.length || !keys.every((name) => name in one.table)) continue
      for (const name of listOf(one.table[key])) getOrInsert(this.byName, name, () => []).push(one)
    }
  }

  differs({ isNew, name, topics }: Limit): boolean {
    if (isNew) return topics.length > 0 || this.byName.has(name)
    const present = listOf(this.rulesOf(name)[0]?.table["topics"])
    return present.length !== topics.length || !topics.every((topic) => present.includes(topic))
  }

  /** A user that has a limit keeps its place among the access rules, so that later rules of the operator still hold. */
  editsFor(limits: ReadonlyArray<Limit>): Required<RuleEdits> {
    const leaving = new Map<KeptRule, Set<unknown>>()
    const grants = new Map<string, { names: Array<string>; topics: Limit["topics"]; before: number | undefined }>()
    const unplaced: Array<string> = []
    for (const { isNew, name, topics } of limits.filter((one) => this.differs(one))) {
      const own = isNew ? this.byName.get(name) ?? [] : this.rulesOf(name)
      const [grant, denial] = isNew || topics.length === 0 ? [] : own
      for (const one of own) if (one !== denial) getOrInsert(leaving, one, () => new Set()).add(name)
      if (topics.length === 0) continue
      if (grant === undefined) unplaced.push(name)
      const before = grant?.number
      getOrInsert(grants, JSON.stringify([before, topics]), () => ({ names: [], topics, before })).names.push(name)
    }
    const who = (names: ReadonlyArray<RuleTable[string]>) => ({
      [this.key]: names.length === 1 ? names[0] ?? "" : names
    })
    const place = unplaced.length === 0 ? undefined : placeOfLimits(this.node, unplaced).next?.number
    return {
      added: [
        ...[...grants.values()].map(({ before = place, names, topics }) => (
          { table: { effect: "allow", ...who(names), topics }, before }
        )),
        ...unplaced.length === 0 ? [] : [{ table: { effect: "deny", ...who(unplaced) }, before: place }]
      ],
      changed: [...leaving].map(([{ number, table }, names]) => {
        const staying = listOf(table[this.key]).filter((name) => !names.has(name))
        return { number, table: staying.length === 0 ? null : { ...table, ...who(staying) } }
      })
    }
  }

  /** The rule that allows the user's topics, its denial, and then the limits behind that, which never apply. */
  private rulesOf(name: string): ReadonlyArray<KeptRule> {
    const all = this.byName.get(name) ?? []
    const allows = (at: number) => all[at]?.rule.effect === "allow"
    const denial = all.findIndex((_, at) => !allows(at) && allows(at - 1))
    return denial < 0 ? [] : all.filter((_, at) => at >= denial - 1 && (allows(at) || allows(at - 1)))
  }
}
