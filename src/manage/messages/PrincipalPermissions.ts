// Caches the permissions of the principals that publish over HTTP.
import { Permissions } from "../../access/rules/Permissions.ts"
import type { Subject } from "../../access/rules/Rule.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import { sessionIdOfClaim } from "../../config/sessionIds.ts"
import type { Principal } from "../Principal.ts"

const keptAtMost = 1_000

/**
 * Keeps the permissions of principals of the HTTP API between their requests. Permissions hold results of the access
 * rules, which would otherwise be fetched for every request.
 * Invariants: two requests at the same time never share permissions. The number of kept permissions is limited.
 */
export class PrincipalPermissions {
  private readonly services: Pick<SessionServices, "rules" | "settings">
  private readonly idle = new BoundedMap<string, Permissions>(keptAtMost, (_, { subject }) => subject.tenant)

  constructor(services: Pick<SessionServices, "rules" | "settings">) {
    this.services = services
  }

  take(subject: Subject): Permissions {
    const key = keyOf(subject)
    const kept = key === undefined ? undefined : this.idle.get(key)
    if (key !== undefined && kept !== undefined) {
      this.idle.delete(key)
      return kept
    }
    const { rules, settings } = this.services
    return new Permissions(rules, subject, settings.authorization.cacheSize)
  }

  giveBack(subject: Subject, permissions: Permissions): void {
    const key = keyOf(subject)
    if (key !== undefined) this.idle.set(key, permissions)
  }
}

/** Undefined if making the permissions again costs nothing, or if the principal has rules of its own. */
const keyOf = (
  { address, by, claims, clientId, leakEpoch, listener, rules, source, superuser, tenant, userName }: Subject
): string | undefined =>
  superuser || rules !== undefined
    ? undefined
    : JSON.stringify([clientId, userName, address, listener, by, claims, tenant, leakEpoch, source])

export const sessionIdOfPrincipal = ({ subject, tenant }: Principal): string =>
  sessionIdOfClaim(subject.clientId, tenant ?? subject.tenant)
