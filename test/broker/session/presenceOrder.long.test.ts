// The end of a connection is reported before the start of the client's next one: under `$SYS`, in the results of rules
// and in the client's events, on one node and in a cluster.
import { describe, expect, it } from "vitest"
import { type ClientEvent, combinedEvents } from "../../../src/manage/events/api.ts"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { withService } from "../../features/messageRules/withService.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import type { TestClient } from "../../support/TestClient.ts"

const rule = {
  ...messageRuleDefaults,
  name: "presence",
  sql: `SELECT clientid, event FROM "$events/client_connected", "$events/client_disconnected"`,
  template: "${event}"
}

const republishing = (settings: Settings): Settings => ({
  ...settings,
  message_rules: [{ ...rule, publishTopic: "presence/${clientid}" }]
})

const toSink = (url: string) => (settings: Settings): Settings => ({
  ...settings,
  sinks: [{ ...sinkDefaults, name: "web", type: "http", url, batchSize: 1, batchMillis: 0 }],
  message_rules: [{ ...rule, sink: "web" }]
})

/** A service that notes each event when it responds. It needs longer for the ends. */
const slowWithEnds = (written: Array<string>): Parameters<typeof withService>[0] => ({ body }, response) => {
  const isEnd = body.includes("disconnected")
  setTimeout(() => {
    written.push(isEnd ? "disconnected" : "connected")
    response.end()
  }, isEnd ? 50 : 0)
}

const alternating = (connections: number) =>
  Array.from({ length: 2 * connections - 1 }, (_, at) => at % 2 === 0 ? "connected" : "disconnected")

const watch = async (watcher: TestClient, clientId: string): Promise<void> => {
  await watcher.subscribe(`presence/${clientId}`)
  await watcher.subscribe(`$SYS/brokers/+/clients/${clientId}/+`)
}

const expectAlternating = async (watcher: TestClient, connections: number): Promise<void> => {
  const expected = alternating(connections)
  const all = await watcher.receivePublishes(2 * expected.length)
  const system = all.filter(({ topic }) => topic.startsWith("$SYS")).map(({ topic }) => topic.split("/").at(-1))
  const ruled = all.filter(({ topic }) => !topic.startsWith("$SYS")).map(({ payload }) => String(payload).slice(7))
  expect({ system, ruled }).toEqual({ system: expected, ruled: expected })
}

/** The ways in which a device leaves its old connection before it opens the next one. */
const leavings: ReadonlyArray<(old: TestClient | undefined) => void> = [
  () => {},
  (old) => old?.drop(),
  (old) => old?.send({ cmd: "disconnect" })
]

describe.each([true, false])("a client that connects again, with clean session %s", (clean) => {
  it("has each end before the next start on one node", async () => {
    const at = await startInnerBrokerWithoutStore(republishing)
    try {
      const watcher = await at.connect(5)
      await watch(watcher, "plug")
      let old: TestClient | undefined
      for (const leave of [...leavings, ...leavings, ...leavings]) {
        const next = await at.open(4)
        leave(old)
        old = await next.connect({ clientId: "plug", clean })
      }
      await expectAlternating(watcher, 9)
    } finally {
      await at.stop()
    }
  })

  it("has each will between its own end and the next start in its events", async () => {
    const at = await startInnerBrokerWithoutStore()
    try {
      const will = { topic: "gone", payload: "x", qos: 0, retain: false } as const
      await at.connect(4, { clientId: "plug", clean, will })
      const second = await at.connect(4, { clientId: "plug", clean, will })
      second.drop()
      await at.connect(4, { clientId: "plug", clean, will })
      const once = ["connected", "disconnected", "will_published"]
      expect(at.broker.services.log.history.ofClient("plug").map(({ info }) => info.event))
        .toEqual([...once, ...once, "connected"])
    } finally {
      await at.stop()
    }
  })

  it("has each end before the next start for a subscriber on any node", async () => {
    const cluster = new BrokerCluster(republishing)
    try {
      const nodes = await cluster.start("a", "b", "c")
      const watchers = await Promise.all(nodes.map((node, at) => node.connect(5, { clientId: `watcher${at}` })))
      for (const watcher of watchers) await watch(watcher, "plug")
      await cluster.settled()
      let old: TestClient | undefined
      for (const [at, leave] of [...leavings, ...leavings, ...leavings].entries()) {
        leave(old)
        old = await nodes[at % 2]?.connect(4, { clientId: "plug", clean })
      }
      for (const watcher of watchers) await expectAlternating(watcher, 9)
    } finally {
      await cluster.stop()
    }
  })

  it("is accepted by another node only when a slow sink has the end", () => {
    const written: Array<string> = []
    return withService(slowWithEnds(written), async (url) => {
      const cluster = new BrokerCluster(toSink(url))
      try {
        const nodes = await cluster.start("a", "b")
        let old: TestClient | undefined
        for (const [at, leave] of [...leavings, ...leavings].entries()) {
          leave(old)
          old = await nodes[at % 2]?.connect(4, { clientId: "plug", clean })
        }
        await until("all results", () => written.length === 11)
        expect(written).toEqual(alternating(6))
      } finally {
        await cluster.stop()
      }
    })
  })
})

it("keeps the order if one rule writes the starts and a slower one the ends", () => {
  const written: Array<string> = []
  return withService(slowWithEnds(written), async (url) => {
    const at = await startInnerBrokerWithoutStore((settings) => ({
      ...toSink(url)(settings),
      message_rules: ["connected", "disconnected"].map((name) => (
        { ...rule, name, sql: `SELECT event FROM "$events/client_${name}"`, sink: "web" }
      ))
    }))
    try {
      let old: TestClient | undefined
      for (const [count, leave] of [...leavings, ...leavings].entries()) {
        leave(old)
        old = await at.connect(4, { clientId: "plug", clean: count < 3 })
        await until("the results", () => written.length === 2 * count + 1)
      }
      expect(written).toEqual(alternating(6))
    } finally {
      await at.stop()
    }
  })
})

it("lets clients move between nodes while a sink does not respond", () =>
  withService(() => {}, async (url) => {
    const cluster = new BrokerCluster(toSink(url))
    try {
      const [a, b] = await cluster.start("a", "b")
      for (const clientId of ["one", "two", "three"]) {
        await a?.connect(4, { clientId, clean: false })
        await b?.connect(4, { clientId, clean: false })
      }
      expect(b?.broker.services.counters.sessions_resumed_total).toBe(3)
    } finally {
      await cluster.stop()
    }
  }))

it("merges the events of two nodes in the order of the connections, although their clocks differ a little", () => {
  const of = (node: string, ...events: ReadonlyArray<readonly [ClientEvent["event"], number]>) => ({
    node,
    events: events.map(([event, at]) => ({ event, at, until: at, times: 1, message: "" }))
  })
  const { events } = combinedEvents([
    of("b", ["connected", 4_998], ["subscribed", 4_999]),
    of("a", ["connected", 1_000], ["disconnected", 5_000], ["will_published", 5_000])
  ])
  expect(events.map(({ event, node }) => `${node} ${event}`))
    .toEqual(["a connected", "a disconnected", "a will_published", "b connected", "b subscribed"])
})
