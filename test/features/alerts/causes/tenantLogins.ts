import { grantMissing, tenantNotCreated, tenantsCreated } from "../../../../src/access/alerts.ts"
import { onlyTokens, startProvider } from "../../../access/authentication/provider.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { as, placeOf, setSettings } from "../../tenants/loginSupport.ts"
import { addTenant } from "../../tenants/support.ts"
import type { Cause } from "../Cause.ts"

const firstLogin = (limit: number, message: RegExp): Cause["cause"] => async ({ start }) => {
  const provider = await startProvider()
  const creating = `tenants.create_at_login = true\ntenants.create_up_to = ${limit}\n`
  const inner = await start(fromToml(onlyTokens + creating + provider.toml(`tenant = "acme"`)))
  await placeOf(inner, as("x", await provider.token()))
  return { message }
}

export const causes: ReadonlyArray<Cause> = [
  {
    kind: grantMissing,
    cause: async ({ start }) => {
      const inner = await start(fromToml(onlyTokens + (await startProvider()).toml()))
      await addTenant(inner, "acme")
      const end = () => setSettings(inner, { "auth_jwt.allowed_tenants": ["(none)"] })
      return { subject: "auth_jwt", message: /auth_jwt.allowed_tenants = \["\(operator\)"]/, end }
    }
  },
  { kind: tenantsCreated, cause: firstLogin(1, /acme/) },
  { kind: tenantNotCreated, cause: firstLogin(0, /tenants\.create_up_to/) }
]
