// Chooses the alert for a client that has reached its own limit. An anonymous client on the internet could be anybody,
// so it must not page the operator. The quota of a tenant has its own alert, whose subject is the log's field `owner`.
import { isPrivate } from "../../base/platform/addresses.ts"
import type { AlertKind } from "../AlertKind.ts"
import type { Alerts } from "../Alerts.ts"
import { clientLimit, harmlessLimit, tenantQuota } from "../generalAlerts.ts"
import { isTenant, type Owner, shownOwner } from "./Owner.ts"

/** The names of `Ledger.nameOf`. */
const quotaName = /^(?:quotas\.|tenant_quotas\.|tenant quota )/

const isTenantQuota = (owner: Owner, limit: string): boolean => isTenant(owner) && quotaName.test(limit)

export const limitAlertOf = (owner: Owner, limit: string): AlertKind =>
  quotaAlertOr(
    owner.startsWith("address ") && !isPrivate(owner.slice("address ".length)) ? harmlessLimit : clientLimit,
    owner,
    limit
  )

export const quotaAlertOr = (other: AlertKind, owner: Owner, limit: string): AlertKind =>
  isTenantQuota(owner, limit) ? tenantQuota : other

/** For an event that also raises an alert about lost messages. */
export const reportTenantQuota = (alerts: Alerts, owner: Owner, limit: string, event: string): void => {
  if (isTenantQuota(owner, limit)) alerts.report(tenantQuota, shownOwner(owner), `${event}: ${limit}`)
}
