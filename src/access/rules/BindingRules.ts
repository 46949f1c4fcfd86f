// The access rules with `binding = true`, by which the operator reserves topics inside tenants. They come before all
// other rights of a tenant's clients and principals. They only deny, so their order does not matter.
// Invariant: a decision depends only on the tenant, the action and the topic. A tenant can choose all else itself.
import { getOrInsert } from "../../base/std/collections.ts"
import { type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import { parseSharedFilter } from "../../mqtt/Topic.ts"
import { overlaps } from "../../mqtt/topicRelations.ts"
import type { Action, Decision, Rule, Who } from "./Rule.ts"

export interface BindingRule {
  readonly rule: Rule
  readonly decision: Decision
}

export const noBindingRules: ReadonlyArray<BindingRule> = []

const tenantsIn = (who: Who): ReadonlyArray<string> =>
  who._tag === "Or" ? who.any.flatMap(tenantsIn) : who._tag === "Tenant" ? [who.name] : []

/** The binding rules of one RuleSet. */
export class BindingRules {
  /** The keys are the name of a tenant or "*", and then the rank. */
  private readonly byTenant = new Map<string, Map<number, BindingRule>>()

  get isEmpty(): boolean {
    return this.byTenant.size === 0
  }

  put(rule: Rule, rank: number, decision: Decision): void {
    for (const name of tenantsIn(rule.who)) {
      getOrInsert(this.byTenant, name, () => new Map()).set(rank, { rule, decision })
    }
  }

  drop(rule: Rule, rank: number): void {
    for (const name of tenantsIn(rule.who)) {
      const rules = this.byTenant.get(name)
      rules?.delete(rank)
      if (rules?.size === 0) this.byTenant.delete(name)
    }
  }

  for(tenant: TenantKey): ReadonlyArray<BindingRule> {
    return ["*", tenantNameOf(tenant)].flatMap((name) => [...this.byTenant.get(name)?.values() ?? []])
  }
}

/** Takes a topic or a plain filter, without the mount point. A filter is denied if it matches any reserved topic. */
export const bindingDenial = (rules: ReadonlyArray<BindingRule>, action: Action, asked: string): Decision | undefined =>
  rules.find(({ rule }) =>
    (rule.action === action || rule.action === "pubsub") &&
    (rule.topics?.some(({ filter }) => overlaps(filter, asked)) ?? true)
  )?.decision

/** Takes the filter as the client wrote it. A rule for "$share/billing/#" reserves the name of that group. */
export const subscriptionDenial = (rules: ReadonlyArray<BindingRule>, written: string): Decision | undefined => {
  const { filter = written, group } = parseSharedFilter(written) ?? {}
  const denial = (asked: string) => bindingDenial(rules, "subscribe", asked)
  if (group === undefined) return denial(filter)
  return denial(filter) ?? denial(`$share/${group}/${filter}`) ??
    (group === "$queue" ? denial(`$queue/${filter}`) : undefined)
}
