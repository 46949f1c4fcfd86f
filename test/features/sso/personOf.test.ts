import { assert, it } from "vitest"
import { personOf } from "../../../src/features/sso/personOf.ts"

it("an email address gives no role if any token calls it unverified", () => {
  const email = "boss@example.org"
  const mapping = {
    administrators: [email],
    tenantAdministrators: [],
    tenantViewers: [],
    viewers: [],
    allowedTenants: [],
    claimName: "",
    claimRoles: ["email"]
  }
  const roleWith = (email_verified: boolean) => personOf(mapping, { email, email_verified }, { email }).role
  assert.deepStrictEqual([roleWith(true), roleWith(false)], ["administrator", undefined])
})
