// Says whether logins can name a tenant. Pure.
import type { Settings } from "../../config/Settings.ts"

/** True if the settings have a source of tenants, or let logins create them. */
export const namesTenants = (settings: Settings): boolean => {
  const { auth_http, auth_jwt, auth_ldap, auth_mysql, auth_postgres, auth_redis, jwt_issuers, tenants } = settings
  return tenants.createsAtLogin || tenants.fromPlugins.length > 0 ||
    settings.listeners.some(({ certificateTenant }) => certificateTenant !== "none") ||
    [
      ...[auth_jwt, ...jwt_issuers].flatMap(({ claimTenant, tenant }) => [claimTenant, tenant]),
      auth_http.tenantField,
      auth_ldap.tenantAttribute,
      auth_mysql.tenantColumn,
      auth_postgres.tenantColumn,
      auth_redis.tenantCmd
    ].some((source) => source !== "")
}
