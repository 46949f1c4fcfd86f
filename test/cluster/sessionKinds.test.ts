// Clients that call themselves like a bridge or a message rule, in a cluster.
import { Effect } from "effect"
import { describe, expect, it } from "vitest"
import { messageRuleDefaults } from "../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { bridgeSettings } from "../support/bridgedBrokers.ts"
import { sinkDefaults } from "../support/sinkDefaults.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"
import { BridgesService } from "../../src/features/bridges/BridgesService.ts"

/** The bridge and the rule keep the messages of "plant/#", because their targets do not respond. */
const withQueues = (settings: Settings): Settings => ({
  ...settings,
  bridges: [bridgeSettings("cloud", "mqtt://127.0.0.1:1", [{ filter: "plant/#", qos: 1 }])],
  sinks: [{ ...sinkDefaults, name: "web", type: "http", url: "http://127.0.0.1:1/" }],
  message_rules: [{ ...messageRuleDefaults, name: "history", sql: `SELECT payload FROM "plant/#"`, sink: "web" }]
})

const withNodes = async (
  change: (settings: Settings) => Settings,
  run: (a: ClusteredBroker, b: ClusteredBroker, cluster: BrokerCluster) => Promise<void>
) => {
  const cluster = new BrokerCluster(change)
  try {
    const [a, b] = await cluster.start("a", "b")
    if (a === undefined || b === undefined) throw new Error("a node is missing")
    await run(a, b, cluster)
  } finally {
    await cluster.stop()
  }
}

describe("a client with the name of a bridge or a rule", () => {
  it("takes only its own session from node to node", () =>
    withNodes(withQueues, async (a, b, cluster) => {
      const sessionsOf = (id: string) => [a, b].flatMap(({ broker }) => broker.sessions.get(id) ?? [])
      const pending = () => ["bridge:cloud", "rule:history:a"].map((id) => sessionsOf(id).map((one) => one.pending))
      await until("the bridge runs", () => sessionsOf("bridge:cloud").some((one) => one.subscriptions !== null))
      await cluster.settled()
      const meter = await a.connect(5, { clientId: "meter" })
      await meter.publish("plant/a", "reading", { qos: 1 })
      for (const clientId of ["bridge:cloud", "rule:history:a"]) {
        for (const node of [b, a]) await node.connect(5, { clientId, clean: true })
        const client = await a.durable(clientId)
        await client.subscribe(clientId, 1)
        await client.disconnect()
        await meter.publish(clientId, "mail", { qos: 1 })
        await (await b.durable(clientId)).receive("publish", { topic: clientId })
      }
      await until("each queue has its message", () => JSON.stringify(pending()) === "[[1],[1]]")
    }))
})

describe("a bridge that all nodes take out of their settings at the same time", () => {
  it("keeps its queue for some days, and takes no new messages", () =>
    withNodes(withQueues, async (a, b, cluster) => {
      const queues = () => [a, b].flatMap(({ broker }) => broker.sessions.get("bridge:cloud") ?? [])
      await until("the bridge runs", () => queues().length === 1 && queues()[0]?.subscriptions?.size === 1)
      await cluster.settled()
      const meter = await a.connect(5, { clientId: "meter" })
      await meter.publish("plant/a", "before", { qos: 1 })
      // Each node still sees the bridge in the settings of the other one.
      await Promise.all(
        [a, b].map(({ broker }) =>
          Effect.runPromise(broker.extensions.of(BridgesService).apply({ ...broker.currentSettings, bridges: [] }))
        )
      )
      await until("the queue expires", () => queues().length === 1 && queues()[0]?.expiresAt !== Infinity)
      await cluster.settled()
      await meter.publish("plant/a", "after", { qos: 1 })
      expect(queues().map(({ pending }) => pending)).toEqual([1])
    }))
})
