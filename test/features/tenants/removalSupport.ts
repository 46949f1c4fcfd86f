// Settings and requests for the tests of tenants' history and removal.
import { assert } from "@effect/vitest"
import type { Broker } from "../../../src/app/Broker.ts"
import { streamDefaults } from "../../../src/config/sections/streams.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { tenantMountpoint } from "../../../src/config/tenantNames.ts"
import { ctlPrincipal } from "../../../src/manage/Principal.ts"
import { allNodes } from "../../../src/manage/server/allNodes.ts"
import { lazyApi } from "../../../src/manage/server/lazyApi.ts"
import type { ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { loginOf, password } from "./support.ts"

export interface Node {
  readonly broker: Broker
  readonly connect: (version: 5, options?: ConnectOptions) => Promise<TestClient>
}

/** Each tenant has 1 MiB in "history". The operator's stream "all" keeps their topics too. */
export const withHistory = (settings: Settings): Settings => ({
  ...settings,
  authentication: { ...settings.authentication, links: ["users"] },
  streams: [
    { ...streamDefaults, name: "history", filters: ["#"], isPerTenant: true, maxBytes: 1024 * 1024 },
    { ...streamDefaults, name: "all", filters: ["tenants/+/t/#"] }
  ]
})

/** A single node gets no peers. Its first client would wait 3 s for them after each start. */
export const withNodes = (count: number, settings: Settings): Settings =>
  count > 1 ? settings : { ...settings, cluster: { ...settings.cluster, peers: [] } }

const apis = new WeakMap<Broker, ReturnType<typeof lazyApi>>()

/** A request of the operator, or of an administrator of this tenant. */
export const call = async ({ broker }: Node, line: string, body?: object, name?: string) => {
  const [method = "", path = ""] = line.split(" ")
  const api = apis.get(broker) ?? allNodes(broker.api.handler, broker)
  apis.set(broker, api)
  const tenant = name === undefined ? undefined : broker.services.tenants.keyOf(name)
  const principal = name === undefined
    ? ctlPrincipal
    : { ...ctlPrincipal, name: "key own", tenant, mountpoint: tenantMountpoint(name) }
  const sent = body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
  const response = await api(new Request(`http://localhost/api/v1${path}`, { method, ...sent }), principal)
  const text = await response.text()
  return { status: response.status, body: text === "" ? undefined : JSON.parse(text) }
}

export const ok = async (...request: Parameters<typeof call>) => {
  const { body, status } = await call(...request)
  assert.isBelow(status, 300, JSON.stringify(body))
  return body
}

/** Adds a tenant with the user "dev". */
export const addCustomer = async (node: Node, name: string, quotas = {}) => {
  await ok(node, "POST /tenants/", { name, quotas })
  await ok(node, "POST /users/", { name: "dev", password, tenant: name })
}

export const addOperator = (node: Node, name = "ops") => ok(node, "POST /users/", { name, password })

const durable = { clean: false, properties: { sessionExpiryInterval: 1000 } }

export const device = (node: Node, tenant: string, clientId: string, more: ConnectOptions = {}) =>
  node.connect(5, { clientId, ...durable, ...loginOf(tenant, "dev"), ...more })

export const service = (node: Node, clientId: string, more: ConnectOptions = {}) =>
  node.connect(5, { clientId, ...durable, username: "ops", password: Buffer.from(password), ...more })

export const historyOf = async (node: Node, path: string, tenant?: string): Promise<ReadonlyArray<string>> =>
  (await ok(node, `GET /streams/${path}`, undefined, tenant)).messages
    .map(({ payload, topic }: { payload: string; topic: string }) => `${topic} ${payload.slice(0, 20)}`)
