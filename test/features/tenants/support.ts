// Tenants and their users for tests with a broker in this process, such as that of `startHttpBroker`.
import { assert } from "@effect/vitest"
import { adminCall } from "../../support/adminCall.ts"
import type { InnerBroker } from "../../support/innerBroker.ts"

type Node = Pick<InnerBroker, "broker">

export const password = "secret"

/** Adds a tenant with these users. The broker needs "users" in `authentication.links`. */
export const addTenant = async (node: Node, name: string, users: ReadonlyArray<string> = [], quotas = {}) => {
  const added = await adminCall(node, "POST", "/api/v1/tenants/", { name, quotas })
  assert.strictEqual(added.status, 200, JSON.stringify(added.body))
  for (const user of users) await addTenantUser(node, name, user)
}

export const addTenantUser = async (node: Node, tenant: string, name: string, more = {}) => {
  const added = await adminCall(node, "POST", "/api/v1/users/", { name, password, tenant, ...more })
  assert.isBelow(added.status, 300, JSON.stringify(added.body))
}

/** The fields of CONNECT for a user of `addTenant`. */
export const loginOf = (tenant: string, user: string) => ({
  username: `${tenant}/${user}`,
  password: Buffer.from(password)
})
