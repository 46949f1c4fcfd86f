// Finds the records that name a tenant or a user, and do not carry its generation: access rules, bans and silences, and
// the credentials of a user. Only the node that gets the request changes them, in the batch of the marker. A node that
// did so later could hit the records of a successor.
import { Effect } from "effect"
import { ownRules } from "../../access/rules/ownRules.ts"
import type { Who } from "../../access/rules/Rule.ts"
import { InputError } from "../../base/std/InputError.ts"
import { qualifiedUserName, type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import { logRule } from "../accessRules/handlers.ts"
import { silenceKind } from "../health/Silence.ts"
import { Author } from "../Principal.ts"
import { logChange } from "../server/Handlers.ts"
import { type Parts, selectInSlices } from "../server/NodeParts.ts"
import { atMost } from "../server/pageResponse.ts"
import type { Item } from "./items.ts"
import { tenantIn } from "./recordsOfTenants.ts"

export interface NamedChange {
  readonly item: Item
  /** Makes the change at once, and returns its entry for the audit log if it has one. */
  readonly apply: () => Effect.Effect<void> | undefined
}

const userNamesIn = (who: Who): ReadonlyArray<string> =>
  who._tag === "And"
    ? who.all.flatMap(userNamesIn)
    : who._tag === "Or"
    ? who.any.flatMap(userNamesIn)
    : who._tag === "User"
    ? [who.name]
    : who._tag === "CertificateName"
    ? [who.commonName]
    : []

const ruleChanges = (
  node: Parts<"auditLog" | "builtIn" | "log" | "services">,
  own: Omit<Parameters<typeof ownRules>[1], "clientId">
) => {
  const { rules } = node.builtIn
  // No client id has U+0000.
  return ownRules(rules.list, { ...own, clientId: "\0" }).map(({ number, rest }): NamedChange => ({
    item: "access_rules",
    apply: () => {
      if (rest === undefined) {
        const entry = logRule(node, "removed", number)
        rules.remove(number)
        return entry
      }
      const changed = rules.change(number, rest, undefined)
      return changed instanceof InputError
        ? logChange(node, "access rule still names a removed user", { rule: number, reason: changed.reason })
        : changed && logRule(node, "edited", changed.number)
    }
  }))
}

const banChanges = Effect.fnUntraced(
  function* (node: Parts<"scheduler" | "services">, isOwn: (userName: string) => boolean) {
    const [{ bans }, by] = [node.services, yield* Author]
    const all = atMost(bans.list.size, bans.list.values())
    const found = yield* selectInSlices(node, all, (ban) => ban.kind === "user_name" && isOwn(ban.value))
    return found.map(({ kind, value }): NamedChange => ({
      item: "bans",
      apply: () => void bans.remove(kind, value, by)
    }))
  }
)

export const namingTenant = Effect.fnUntraced(
  function* (node: Parts<"auditLog" | "builtIn" | "log" | "scheduler" | "services">, key: TenantKey) {
    const { records, rules, users } = node.builtIn
    const name = tenantNameOf(key)
    // The operator may have a user with such a name.
    const isOwn = (userName: string) =>
      userName.startsWith(qualifiedUserName(name, "")) && (users.find(userName) ?? { tenant: key }).tenant !== undefined
    const silences = records.of(silenceKind)
    const isSilenced = (subject: string) =>
      subject === `tenant ${name}` || subject.endsWith(` (tenant ${name})`) ||
      (subject.startsWith(`${name}/`) && subject.includes("*"))
    const bans = yield* banChanges(node, isOwn)
    return [
      ...bans,
      ...ruleChanges(node, {
        names: rules.list.flatMap(({ rule }) => userNamesIn(rule.who)).filter(isOwn),
        tenants: [name],
        isLockedOut: true
      }),
      ...[...silences.all()].filter(({ subject }) => isSilenced(subject ?? "")).map((silence): NamedChange => ({
        item: "silences",
        apply: () => void silences.remove(silence.name)
      }))
    ]
  }
)

/** `hasOperatorRecords` adds the access rules and bans. */
export const namingUser = Effect.fnUntraced(
  function* (
    node: Parts<"auditLog" | "builtIn" | "log" | "scheduler" | "services">,
    name: string,
    tenant: TenantKey | undefined,
    hasOperatorRecords: boolean
  ) {
    const { builtIn: { clientCertificates, users }, services: { scheduler: { clock } } } = node
    const issued = yield* selectInSlices(
      node,
      atMost(clientCertificates.size, clientCertificates.values()),
      (one) => one.revoked_at === null && tenantIn(one) === tenant && one.name === name
    )
    const bans = hasOperatorRecords ? yield* banChanges(node, (one) => one === name) : []
    // Without a stored user, another authenticator may still accept the name. Its denials and bans then stay.
    const isLockedOut = users.find(name) !== undefined
    const removeUser = () => void users.remove(name)
    return [
      ...isLockedOut ? [{ item: "users", apply: removeUser } as const, ...bans] : [],
      ...issued.map((one): NamedChange => ({
        item: "certificates",
        apply: () => {
          clientCertificates.put({ ...one, revoked_at: clock.toSystemTime(clock.now()) })
          return logChange(node, "client certificate revoked", { name: one.name, serial: one.serial })
        }
      })),
      ...hasOperatorRecords ? ruleChanges(node, { names: [name], isLockedOut }) : []
    ]
  }
)
