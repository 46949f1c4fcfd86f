// The verified sender across restarts, nodes and bridges.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { storedSubject, subjectText } from "../../../src/broker/publish/storedSubject.ts"
import { sessionIdOf } from "../../../src/config/sessionIds.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { verifiedUserName } from "../../../src/metrics/ledger/Owner.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { BrokerCluster, withoutWait } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { BridgedBrokers } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { passTime } from "../../broker/publish/rewriteBroker.ts"
import { stopClock } from "../../support/stopClock.ts"
import { as, forged, nextSender, nextSenders, will } from "./senderSupport.ts"

const receipts = { ...defaultSettings.receipts, verifiedTopics: ["v/#"] }

const verifying = (settings: Settings, links: Settings["authentication"]["links"]): Settings => ({
  ...settings,
  receipts,
  admin: defaultSettings.admin,
  authentication: { ...settings.authentication, links }
})

it.for([["users", "ann"], ["anonymous", undefined]] as const)(
  "stored messages and wills keep their sender through a crash, with the login %s",
  async ([link, name]) => {
    const node = await new DurableBroker((settings) => verifying(settings, [link])).start()
    try {
      await adminCall(node, "POST", "/api/v1/users/", { name: "ann", password: "secret" })
      const before = await node.durable(5, "reader", as("ann", "reader"))
      await before.subscribe("v/#", 1)
      await before.disconnect()
      const ann = await node.connect(5, { ...as("ann", "a"), will: will("v/will") })
      await ann.publish("v/retained", "x", { qos: 1, retain: true, properties: forged })
      stopClock(node.broker)
      await ann.publish("$delayed/1/v/delayed", "x", { qos: 1, properties: forged })
      const { journal } = node.broker.services
      await Effect.runPromise(awaitBatch(journal, journal.barrier()))
      await node.crash()

      const reader = await node.durable(5, "reader", as("ann", "reader"))
      const names = [name, "a"]
      assert.deepStrictEqual(await nextSenders(reader, 3), { "v/retained": names, "v/delayed": names, "v/will": names })
      await reader.subscribe("v/retained")
      assert.deepStrictEqual(await nextSender(reader, "v/retained"), names)
    } finally {
      await node.stop()
    }
  }
)

it("the stored login of a tenant's client shows whether its name is verified", () => {
  const tenant = "acme@1"
  const logins = [
    [{ by: "users" }, "acme/dev"],
    [{ by: "anonymous" }, undefined],
    [{ by: "anonymous", owner: "user acme/dev" }, "acme/dev"]
  ] as const
  for (const [login, name] of logins) {
    const subject = { ...nobodyKnown("d"), userName: "acme/dev", tenant, ...login } as const
    const text = subjectText(subject, "tenants/acme/", { topic: "tenants/acme/v", qos: 1, retain: false })
    assert.strictEqual(verifiedUserName(storedSubject(text, sessionIdOf("d", tenant)).subject), name)
  }
})

it("another node has the sender, also after a hand-over and of a crashed node's will", async () => {
  const cluster = new BrokerCluster((settings) => withoutWait(verifying(settings, ["users"])))
  try {
    const [a, b, c] = await cluster.start("a", "b", "c")
    await adminCall(a, "POST", "/api/v1/users/", { name: "ann", password: "secret" })
    await eventually("all have the user", () => [b, c].every(({ broker }) => broker.builtIn.users.find("ann")))
    const reader = await b.connect(5, as("ann", "reader"))
    await reader.subscribe("v/#")
    await cluster.settled()
    const ann = await a.connect(5, { ...as("ann", "a"), will: will("v/will") })
    await ann.publish("v/live", "x", { qos: 1, properties: forged })
    assert.deepStrictEqual(await nextSender(reader, "v/live"), ["ann", "a"])
    await cluster.kill("a")
    assert.deepStrictEqual(await nextSender(reader, "v/will"), ["ann", "a"])

    await cluster.start("a")
    await (await c.connect(5, as("ann", "c"))).publish("$delayed/600/v/later", "x", { qos: 1, properties: forged })
    await Effect.runPromise(c.broker.clusteredNode?.leave([]) ?? Effect.die("no cluster"))
    for (const name of ["a", "b"]) passTime(cluster.nodes.get(name).broker, 600)
    assert.deepStrictEqual(await nextSender(reader, "v/later"), ["ann", "c"])
  } finally {
    await cluster.stop()
  }
})

it("only a trusted bridge brings the remote broker's sender in", async () => {
  const brokers = new BridgedBrokers()
  try {
    const links = ["v/trusted", "v/other"].map((filter) =>
      ({ from: 0, to: 1, topics: [{ filter, direction: "in" }] }) as const
    )
    await brokers.start(2, links, { receipts: { ...receipts, trustedBridges: ["bridge:link0"] } })
    const reader = await brokers.at(0).connect(5)
    await reader.subscribe("v/#")
    const far = await brokers.at(1).connect(5, { clientId: "far" })
    for (const topic of ["v/trusted", "v/other"]) await far.publish(topic, "x", { qos: 1, properties: forged })
    assert.deepStrictEqual(await nextSenders(reader, 2), {
      "v/trusted": [undefined, "far"],
      "v/other": [undefined, "bridge:link1"]
    })
  } finally {
    await brokers.stop()
  }
})
