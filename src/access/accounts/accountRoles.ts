/** The roles that open the dashboard. */
export const accountRoles = ["administrator", "viewer"] as const
export type AccountRole = (typeof accountRoles)[number]
