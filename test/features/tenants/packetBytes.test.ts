// Topics and properties count for the usage and the quotas, and a tenant sees its use of these.
import { expect, it, onTestFinished } from "vitest"
import { until } from "../../cluster/BrokerCluster.ts"
import { fromToml } from "../../support/fromToml.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { stopClock } from "../../support/stopClock.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { addTenant, loginOf } from "./support.ts"
import { ask, ok } from "./walkApi.ts"

const start = async (toml: string) => {
  const node = await startHttpBroker(
    fromToml(`access.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]\n${toml}`)
  )
  onTestFinished(node.stop)
  for (const name of ["acme", "zeta"]) await addTenant(node, name, ["a"])
  await until("the recorder", () => node.broker.services.ledger.traffic.recorder.value !== undefined)
  const { secret } = await ok(node, node.as.administrator, "POST /keys", { name: "k", tenant: "acme" })
  return { node, key: basic(`acme/k:${secret}`), device: await node.connect(5, loginOf("acme", "a")) }
}

/** With a topic and a payload of one byte each, the packet has 1,017 bytes. */
const large = { userProperties: { k: "x".repeat(1_000) } }

const isTaken = async (client: TestClient, topic: string, properties: object = large, retain = false) => {
  client.send({ cmd: "publish", topic, payload: "x", qos: 1, messageId: 1, dup: false, retain, properties })
  return (await client.receive("puback")).reasonCode !== 0x97
}

it("the usage counts whole packets without the mount point", async () => {
  const { device, key, node } = await start("")
  const reader = await node.connect(5, { clientId: "reader", ...loginOf("acme", "a") })
  await reader.subscribe("t", 1)
  await isTaken(device, "t")
  await reader.receivePublishes(1)
  await ok(node, key, "POST /publish", { topic: "other", payload: "x", qos: 0 })
  expect((await ok(node, key, "GET /usage?from=2000-01-01")).usage[0])
    .toMatchObject({ bytes_in: 2, bytes_out: 1, packet_bytes_in: 1_017 + 11, packet_bytes_out: 1_017 })
})

it("a tenant has one byte rate for MQTT and HTTP", async () => {
  const { device, key, node } = await start(`tenant_quotas.byte_rate = "2000B"`)
  const other = await node.connect(5, loginOf("zeta", "a"))
  const body = JSON.stringify({ topic: "t".repeat(1_000), payload: "", qos: 0 })
  const post = () => ask(node, key, { method: "POST", path: "/api/v1/publish", body })
  stopClock(node.broker)
  expect((await post()).status).toBeLessThan(300)
  expect([await isTaken(device, "t"), await isTaken(device, "t"), await isTaken(other, "t")])
    .toEqual([true, false, true])
  expect(await post()).toMatchObject({ status: 429, text: expect.stringContaining("tenant_quotas.byte_rate") })
  const { ownerRates, scheduler: { now } } = node.broker.services
  expect([1_000, 2_000].map((later) => ownerRates.rateOf("byte_rate", "tenant acme@1", now + later)))
    .toEqual([1_006 + 1_017, 0])
})

it("a topic alias does not hide the topic from a quota", async () => {
  const { node } = await start(`quotas.retained_bytes = "1500B"`)
  const client = await node.connect(5, {})
  await isTaken(client, "t".repeat(1_000), { topicAlias: 1 })
  expect(await isTaken(client, "", { ...large, topicAlias: 1 }, true)).toBe(false)
  expect(await isTaken(client, "", { topicAlias: 1 }, true)).toBe(true)
})

it("a tenant sees its own quotas, and each size counts properties", async () => {
  const { device, key, node } = await start(
    `tenant_quotas.sessions = 8\nstreams.all = { filters = ["#"], per_tenant = true }`
  )
  await node.connect(5, loginOf("zeta", "a"))
  const properties = { sessionExpiryInterval: 99 }
  const away = await node.connect(5, { clientId: "away", ...loginOf("acme", "a"), properties })
  await away.subscribe("t", 1)
  await away.disconnect()
  await isTaken(device, "t", large, true)
  const { quotas } = await ok(node, key, "GET /quotas")
  expect(quotas).toContainEqual({ name: "sessions", limit: 8, used: 2, quota_used: 0.25 })
  expect(quotas).toContainEqual({ name: "byte_rate", limit: null, used: null, quota_used: 0 })
  expect(quotas.find(({ name }) => name === "users")).toMatchObject({ limit: 10_000, used: 1 })
  expect(quotas.filter(({ name, used }) => name !== "record_bytes" && used > 1_000).map(({ name }) => name))
    .toEqual(["queued_bytes", "retained_bytes", "history_bytes"])
  expect((await ask(node, key, { method: "GET", path: "/api/v1/quotas?tenant=zeta" })).status).toBe(404)
})
