// API keys name their creators, and can go with them.
import { expect, it } from "@effect/vitest"
import { decoyHash } from "../../src/access/accounts/Account.ts"
import { keyOf, storedKey } from "../../src/access/keys/ApiKey.ts"
import { ctlPrincipal, inTenant } from "../../src/manage/Principal.ts"
import { startWith } from "../features/tenants/loginSupport.ts"

await import("../../src/manage/server/webHandler.ts")

const start = async () => {
  const { broker } = await startWith()
  const { accounts, keys } = broker.builtIn
  for (const name of ["ann", "bob"]) accounts.put({ name, passwordHash: decoyHash(), role: "administrator", since: 0 })
  const api = broker.api.handler
  const call = async (name: string, method: string, path: string, body?: object) => {
    const principal = { ...ctlPrincipal, name, keyName: /^key (.+)/.exec(name)?.[1] }
    const sent = body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
    const request = new Request(`http://localhost/api/v1/${path}`, { method, ...sent })
    const response = await api(request, inTenant(principal, name.includes("acme/") ? "acme@1" : undefined))
    return response.status === 204 ? undefined : response.json()
  }
  const make = (by: string, name: string, tenant?: string) => call(by, "POST", "keys", { name, tenant })
  return { call, keys, make, names: () => [...keys.all()].map(({ name }) => name) }
}

it("an account takes its keys along on request, also after a long chain of replaced keys", async () => {
  const { call, keys, make, names } = await start()
  await make("account bob", "other")
  await make("account ann", "k0")
  for (let at = 0; at < 10; at++) {
    await make(`key k${at}`, `k${at + 1}`)
    await call("ctl", "DELETE", `keys/k${at}`)
  }
  expect(keyOf("k10", storedKey(keys.find("k10")))?.creators).toHaveLength(8)
  expect((await call("ctl", "GET", "keys?created_by=account ann")).keys).toMatchObject([{ name: "k10" }])
  await call("ctl", "DELETE", "accounts/bob")
  await call("ctl", "DELETE", "accounts/ann?keys=delete")
  for (const by of ["account ann", "key k10"]) expect((await make(by, "late")).message).toBe(`${by} was deleted`)
  expect(names()).toEqual(["other"])
})

it("a tenant neither sees nor finds the operator's creators, and deletes only its own keys", async () => {
  const { call, make, names } = await start()
  await make("person zoe", "own")
  await make("key own", "first", "acme")
  const tenant = "key acme/first"
  expect((await make(tenant, "second")).key.created_by).toEqual([tenant, "the operator"])
  expect((await call(tenant, "GET", "keys?created_by=person zoe")).total).toBe(0)
  expect((await call(tenant, "DELETE", "keys/created-by/the operator")).deleted).toEqual(["acme/first", "acme/second"])
  expect((await call("ctl", "DELETE", "keys/created-by/person zoe")).deleted).toEqual(["own"])
  expect(names()).toEqual([])
})
