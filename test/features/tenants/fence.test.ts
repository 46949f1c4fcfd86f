// A login without a grant neither reads the data of tenants outside of their topics, nor destroys a queue of them.
import { assert, it, onTestFinished } from "@effect/vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { startProvider } from "../../access/authentication/provider.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { publishesOf } from "../../support/bridgedBrokers.ts"
import { fromToml } from "../../support/fromToml.ts"
import type { InnerBroker } from "../../support/innerBroker.ts"
import { type ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { as, done, placeOf, setSettings, startWith } from "./loginSupport.ts"
import { addTenant, addTenantUser, loginOf, password } from "./support.ts"

type Node = Pick<InnerBroker, "broker">

const durable = { clean: false, properties: { sessionExpiryInterval: 1000 } }
const publish = (node: Node, topic: string) => done(node, "POST", "/publish", { topic, payload: "x", qos: 1 })

const isRefused = async ({ broker }: Node, options: ConnectOptions) => {
  for (const start of [durable, { clean: true }]) {
    const client = await TestClient.open(broker.addresses[0]?.port ?? 0, 5)
    client.sendConnect({ ...options, ...start })
    await client.receive("connack", { reasonCode: 0x85 })
  }
}

const startPartner = async () => {
  const partner = await startProvider()
  const toml = `authentication.links = ["jwt", "users", "anonymous"]\n${partner.toml("", "jwt_issuers.partner")}`
  return { toml, login: as("x", await partner.token({ sub: "backend" })) }
}

it("a partner with the name of the operator's user gets only its own session, on each node", async () => {
  const { login, toml } = await startPartner()
  const cluster = new BrokerCluster((settings) => {
    const loaded = fromToml(toml)(settings)
    const { authentication, jwt_issuers } = "settings" in loaded ? loaded.settings : loaded
    return { ...settings, authentication, jwt_issuers, admin: defaultSettings.admin }
  })
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  await until("the nodes take clients", () => [a, b].every(({ broker }) => broker.catchUp.closedBecause === undefined))
  await addTenant(a, "acme")
  await done(a, "POST", "/users/", { name: "backend", password })
  await until("b knows the user", () => b.broker.builtIn.users.size === 1)
  const intrude = async () => {
    for (const node of [a, b]) for (const who of [login, {}]) await isRefused(node, { clientId: "backend", ...who })
  }
  const backend = await a.durable("backend", as("backend"))
  await intrude()
  await backend.subscribe("#", 1)
  await backend.disconnect()
  await publish(a, "tenants/acme/kept")
  await intrude()
  await (await b.durable("backend", as("backend"))).receive("publish", { topic: "tenants/acme/kept" })

  await (await a.durable("own", login)).subscribe("#", 1)
  assert.isTrue((await b.durable("own", login)).connack.sessionPresent)
})

it("the session of a service waits for a forgotten grant", async () => {
  const { login, toml } = await startPartner()
  const node = await startWith(toml, [])
  const options = { clientId: "service", ...login, ...durable }
  const service = await node.connect(5, options)
  await service.subscribe("tenants/+/data", 1)
  await addTenant(node, "acme")
  await service.receive("disconnect", { reasonCode: 0x87 })
  await publish(node, "tenants/acme/data")
  await isRefused(node, options)
  await setSettings(node, { "jwt_issuers.partner.allowed_tenants": ["(operator)"] })
  await (await node.connect(5, options)).receive("publish", { topic: "tenants/acme/data" })
})

it("alarms, and the dead letters, presence events and history of tenants are behind the fence", async () => {
  const node = await startWith(`authentication.links = ["users", "anonymous"]
    access.anonymous = "loopback"
    authorization.sources = []
    shared.groups = [{ name = "g", dead_letter_topic = "dead" }]
    streams.all.filters = ["#"]`)
  await addTenantUser(node, "acme", "dev")
  await done(node, "POST", "/users/", { name: "backend", password })
  const operator = await node.connect(5, { clientId: "operator", ...as("backend") })
  const strangers: Array<TestClient> = []
  for (const filter of ["dead/#", "$SYS/brokers/+/+/activate", "$SYS/brokers/+/+/+/+/+/+/connected"]) {
    const stranger = await node.connect(5, { clientId: `stranger${strangers.length}` })
    for (const client of [stranger, operator]) await client.subscribe(filter)
    strangers.push(stranger)
  }
  await placeOf(node, { clientId: "hall/1", ...loginOf("acme", "dev") })
  assert.match((await operator.receive("publish")).topic, /hall\/1\/connected$/)
  await operator.subscribe("$share/g/tenants/+/job", 1)
  await publish(node, "tenants/acme/job")
  operator.send({ cmd: "puback", messageId: (await operator.receive("publish")).messageId, reasonCode: 0x80 })
  const topics = [await operator.receive("publish"), await operator.receive("publish")].map(({ topic }) => topic)
  assert.match(topics.sort().join(), /alarms\/activate,dead\/g\/rejected\/1\/tenants\/acme\/job$/)
  assert.deepStrictEqual((await Promise.all(strangers.map((one) => publishesOf(one)))).map((got) => got.length), [
    0,
    0,
    0
  ])

  await strangers[0].subscribe("$stream/all/#")
  for (const topic of ["tenants/acme/a", "public"]) await publish(node, topic)
  await strangers[0].receive("publish", { topic: "public" })
})

it("a dead letter below the mount point tenants/ does not reach the tenant with the name of its topic", async () => {
  const node = await startWith(`authentication.links = ["users"]
    shared.groups = [{ name = "g", dead_letter_topic = "beta" }]
    listeners.services = { address = "127.0.0.1", port = 0, mountpoint = "tenants/" }`)
  await addTenantUser(node, "beta", "dev")
  await done(node, "POST", "/users/", { name: "backend", password })
  const connect = async (listener: string, login: ConnectOptions) => {
    const client = await TestClient.open(node.broker.addresses.find(({ name }) => name === listener)?.port ?? 0, 5)
    onTestFinished(() => client.drop())
    return client.connect({ clientId: listener, ...login })
  }
  const [customer, worker] = [await connect("tcp", loginOf("beta", "dev")), await connect("services", as("backend"))]
  await customer.subscribe("#")
  await worker.subscribe("$share/g/+/job", 1)
  await publish(node, "tenants/acme/job")
  worker.send({ cmd: "puback", messageId: (await worker.receive("publish")).messageId, reasonCode: 0x80 })
  await publishesOf(worker)
  await publish(node, "tenants/beta/own")
  await customer.receive("publish", { topic: "own" })
})

it("a filter that a connected client inherits in a merge skips the topics of tenants", async () => {
  const node = await startWith()
  const client = await node.connect(5, { clientId: "c", ...durable })
  const flags = { noLocal: false, retainAsPublished: false, retainHandling: 0, subscriptionIdentifier: 0 } as const
  await new Promise((resolve) =>
    node.broker.sessions.transfers.adopt({
      row: { clientId: "c", userName: null, expiryMillis: 1e6, expiresAt: Infinity, connected: false, will: null },
      subscriptions: [{ topicFilter: "#", qos: 1, ...flags }],
      awaitingPubrel: [],
      restored: 0,
      seen: [],
      taken: [],
      deliveries: [],
      from: { node: "a", session: 7 }
    }, resolve)
  )
  node.broker.sessions.transfers.with("c", (messages) => messages?.release())
  for (const topic of ["tenants/acme/secret", "public"]) await publish(node, topic)
  await client.receive("publish", { topic: "public" })
})
