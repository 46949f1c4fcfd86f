// Brokers and checks for the tests of the sources of a tenant.
import { assert, onTestFinished } from "@effect/vitest"
import { randomUUID } from "node:crypto"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { basic } from "../../support/httpBroker.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import type { ConnectOptions } from "../../support/TestClient.ts"
import { addTenant } from "./support.ts"

/** The broker has these tenants, and stops with the test. */
export const startWith = async (toml = "", tenants: ReadonlyArray<string> = ["acme", "beta"]): Promise<InnerBroker> => {
  const node = await startInnerBroker(fromToml(`listeners.ws.enabled = false\n${toml}`))
  onTestFinished(node.stop)
  for (const name of tenants) await addTenant(node, name)
  return node
}

export const as = (username: string, password = "secret") => ({ username, password: Buffer.from(password) })

/** Returns the mount point and the user name of the client, or the reason code of its refusal. */
export const placeOf = async (node: InnerBroker, options: ConnectOptions): Promise<string | number> => {
  const client = await node.open(5)
  const { clientId = randomUUID() } = options
  client.sendConnect({ clientId, ...options })
  const { reasonCode = 0 } = await client.receive("connack")
  if (reasonCode !== 0) return reasonCode
  const { mountpoint, subject } = node.connection(clientId)
  await client.disconnect()
  return `${mountpoint} ${subject.userName}`
}

/** Publishes a retained message over HTTP. Returns its topic within the broker, or the status of the refusal. */
export const placeOverHttp = async ({ broker }: InnerBroker, name: string, password = "secret") => {
  const topic = randomUUID()
  const response = await fetch(`http://127.0.0.1:${broker.httpAddresses[0]?.port}/api/v1/publish`, {
    method: "POST",
    headers: { ...basic(`${name}:${password}`), "content-type": "application/json" },
    body: JSON.stringify({ topic, payload: "x", qos: 1, retain: true })
  })
  await response.text()
  if (!response.ok) return response.status
  return [...broker.services.retainer.topics()].find((one) => one.endsWith(topic))?.replace(topic, "")
}

export const done = async (node: Pick<InnerBroker, "broker">, method: string, path: string, body?: unknown) => {
  const response = await adminCall(node, method, `/api/v1${path}`, body)
  assert.isBelow(response.status, 300, JSON.stringify(response.body))
  return response.body
}

export const setSettings = (node: InnerBroker, set: object) =>
  done(node, "PATCH", "/config", { revision: node.broker.nodeSettings.revisions.latest.number, set })
