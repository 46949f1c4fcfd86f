// Finds the stored access rules that go with a device, a user or a tenant.
import type { Who } from "./Rule.ts"
import type { KeptRule, RuleTable } from "./RuleDatabase.ts"

interface RuleOwner {
  readonly clientId: string
  readonly names: ReadonlyArray<string>
  /** Only for the removal of a whole tenant. */
  readonly tenants?: ReadonlyArray<string>
  readonly isLockedOut: boolean
}

/**
 * Selects the stored access rules that name the device. `rest` is what stays of one that names others too.
 * Without its denials a device that can still log in would gain rights. So they go only if it `isLockedOut`.
 */
export const ownRules = (
  rules: ReadonlyArray<KeptRule>,
  { clientId, isLockedOut, names, tenants = [] }: RuleOwner
): ReadonlyArray<{ readonly number: number; readonly rest?: RuleTable }> => {
  const isOwn = (who: Who): boolean => {
    if (who._tag === "And") return who.all.some(isOwn)
    if (who._tag === "Or") return who.any.length > 0 && who.any.every(isOwn)
    if (who._tag === "Client") return who.clientId === clientId
    if (who._tag === "Tenant") return tenants.includes(who.name)
    if (who._tag === "User") return names.includes(who.name)
    return who._tag === "CertificateName" && names.includes(who.commonName)
  }
  const ownOf = Object.entries({ client: [clientId], user: names, certificate_cn: names, tenant: tenants })
  return rules.filter(({ rule }) => isLockedOut || rule.effect === "allow").flatMap(({ number, rule, table }) => {
    if (isOwn(rule.who)) return { number }
    const shortened = ownOf.flatMap(([key, own]) => {
      const listed = table[key]
      if (!Array.isArray(listed) || !own.some((name) => listed.includes(name))) return []
      return [[key, listed.filter((name) => !own.includes(name))] as const]
    })
    return shortened.length === 0 ? [] : { number, rest: { ...table, ...Object.fromEntries(shortened) } }
  })
}
