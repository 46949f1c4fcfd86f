// Applies the rule of the ledger (Tally.admits) to the limits that all principals of the HTTP API have in common. Pure.
// Administrators have a further reserve, so they get in even if many principals have used everything up.
import type { TenantKey } from "../../config/tenantNames.ts"
import { reserveOf, type Tally } from "../../metrics/ledger/Tally.ts"

export interface LimitedPrincipal {
  /** The owner, such as "key backend" or "user ann". The operator's "ctl" and "login link" count like owners. */
  readonly name: string
  readonly role: string
}

/** All principals of a tenant have one share, and none of the administrators' reserve. */
export const shareOf = (
  { name, role, tenant }: LimitedPrincipal & { readonly tenant?: TenantKey | undefined }
): LimitedPrincipal => tenant === undefined ? { name, role } : { name: `tenant ${tenant}`, role: "viewer" }

export interface Wanted {
  readonly limit: number
  readonly amount?: number
  /** The largest amount of one request. */
  readonly unit?: number
}

const admitsAdministrator = (
  tally: Tally<string>,
  { name, role }: LimitedPrincipal,
  { amount = 1, limit, unit = 1 }: Wanted,
  maxOfOthers: number
): boolean => {
  const reserve = Math.min(limit, Math.max(2 * unit, reserveOf(limit)))
  return role === "administrator" && tally.of(name) + amount <= reserve && tally.total + amount <= maxOfOthers + reserve
}

/** For one more stream, dashboard or trace. One principal may use the whole limit. */
export const admitsPrincipal = (tally: Tally<string>, principal: LimitedPrincipal, limit: number): boolean =>
  tally.admits(principal.name, 1, limit) || admitsAdministrator(tally, principal, { limit }, limit + reserveOf(limit))

/** For a limit that guards open files or memory. The reserve for modest principals is a part of it. */
export const admitsWithin = (tally: Tally<string>, principal: LimitedPrincipal, wanted: Wanted): boolean => {
  const { amount = 1, limit, unit = 1 } = wanted
  const reserve = Math.max(unit, reserveOf(limit))
  const isFair = tally.of(principal.name) + amount <= unit ||
    tally.admits(principal.name, amount, limit - reserve, reserve)
  return (isFair && tally.total + amount <= limit) || admitsAdministrator(tally, principal, wanted, limit)
}

/** Strangers get only half of what the others have left, so they cannot push known principals into the reserve. */
export const admitsStrangers = (tally: Tally<string>, group: string, { amount = 1, limit, unit = 1 }: Wanted) => {
  const left = limit - tally.total + tally.of(group)
  return tally.of(group) + amount <= Math.min(left, Math.max(unit, Math.ceil(left / 2)))
}
