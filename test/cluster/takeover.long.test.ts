// A session follows its client from node to node. The brokers run in this process with stores of their own.
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { asUser, withLogins } from "../support/logins.ts"
import { type PacketOf, TestClient } from "../support/TestClient.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"

const names = ["a", "b", "c"] as const
type Name = (typeof names)[number]

class Nodes {
  readonly cluster: BrokerCluster

  constructor(engine: "sqlite" | "none", takeover: "anyone" | "same_user" = "anyone") {
    this.cluster = new BrokerCluster((settings) => ({
      ...takeover === "same_user" ? withLogins(settings) : settings,
      // No test waits for these time-outs. On a busy machine, a node may need seconds for a hundred sessions.
      cluster: { ...settings.cluster, claimTimeoutMillis: 20_000, takeoverTimeoutMillis: 20_000 },
      store: engine === "sqlite" ? settings.store : { ...settings.store, durability: "memory" }
    }))
  }

  async start(): Promise<this> {
    await this.cluster.start(...names)
    await this.until(() => names.every((name) => this.takeover(name).ownership.locator.isComplete))
    return this
  }

  of(name: Name) {
    const node = this.cluster.nodes.get(name)
    const open = async (version) => {
      const client = await TestClient.open(node.broker.addresses[0].port, version)
      node.clients.push(client)
      return client
    }
    const durable = (_, clientId: string, options = {}) => node.durable(clientId, options)
    return { broker: node.broker, connect: node.connect.bind(node), durable, open }
  }

  takeover(name: Name) {
    return this.of(name).broker.clusteredNode.takeover
  }

  /** Cuts these links. Clients do not wait for the nodes behind them. Returns the function that heals the links. */
  async split(...links: ReadonlyArray<string>): Promise<() => Promise<unknown>> {
    for (const name of names) this.of(name).broker.services.settings.cluster.waitAfterCrash = false
    const heals = []
    for (const [one, other] of links) heals.push(await this.cluster.part(one, other))
    // Each cut wraps the earlier ones of its nodes.
    return () => Promise.all(heals.toReversed().map((heal) => heal()))
  }

  /** Only the time orders the connections of nodes without a link. So this waits until the next one is the later one. */
  untilLater(name: Name, than: Name): Promise<void> {
    const { token } = this.of(than).broker.sessions.get("s").move
    return this.until(() => this.of(name).broker.clusteredNode.tokens.next() > token)
  }

  until(condition: () => boolean): Promise<void> {
    return until(String(condition), condition)
  }

  stop(): Promise<void> {
    return this.cluster.stop()
  }
}

/** Receives and acknowledges this number of messages. */
const receiveAll = async (client: TestClient, count: number): Promise<Array<PacketOf<"publish">>> => {
  const packets: Array<PacketOf<"publish">> = []
  let open = 0
  while (packets.length < count || open > 0) {
    const packet = await client.next()
    if (packet.cmd === "publish") {
      packets.push(packet)
      const messageId = packet.messageId ?? 0
      if (packet.qos === 1) client.send({ cmd: "puback", messageId })
      else client.send({ cmd: "pubrec", messageId })
      if (packet.qos === 2) open++
    } else if (packet.cmd === "pubrel") {
      open--
      client.send({ cmd: "pubcomp", messageId: packet.messageId ?? 0 })
    }
  }
  return packets
}

describe.each(["sqlite", "none"] as const)("a session moves, store: %s", (engine) => {
  let nodes: Nodes
  beforeEach(async () => {
    nodes = await new Nodes(engine).start()
  })
  afterEach(() => nodes.stop())

  it("with its subscriptions and its messages in order, and leaves nothing behind", async () => {
    const first = await nodes.of("a").durable(5, "s")
    await first.subscribe("q/#", 2, { rap: true, identifier: 9 })
    await first.subscribe("other", 1)
    await first.disconnect()
    const publisher = await nodes.of("a").connect(5, { clientId: "p" })
    for (let i = 0; i < 300; i++) await publisher.publish("q/1", `${i}`, { qos: i % 2 === 0 ? 1 : 2, retain: i === 7 })
    const again = await nodes.of("b").durable(5, "s")
    expect(again.connack.sessionPresent).toBe(true)
    const packets = await receiveAll(again, 300)
    packets.forEach((packet, i) => {
      expect(String(packet.payload)).toBe(`${i}`)
      expect(packet.qos).toBe(i % 2 === 0 ? 1 : 2)
      expect(packet.retain).toBe(i === 7)
      expect(packet.properties?.subscriptionIdentifier).toBe(9)
    })
    await nodes.until(() => nodes.of("a").broker.sessions.get("s") === undefined && nodes.takeover("a").moving === 0)
    expect(nodes.of("a").broker.services.router.subscriptionCount).toBe(0)
    const near = await nodes.of("b").connect(5, { clientId: "near" })
    await near.publish("other", "here", { qos: 1 })
    await again.acknowledge(await again.receive("publish", { topic: "other", payload: "here" }))
    const back = await nodes.of("a").durable(5, "s")
    expect(back.connack.sessionPresent).toBe(true)
    await again.expectRefused(0x8e)
    await back.expectNothing()
  })

  it("with its exchanges: what was sent is sent again under its identifier, a QoS 2 message comes once", async () => {
    const first = await nodes.of("a").durable(5, "s")
    await first.subscribe("q", 2)
    const publisher = await nodes.of("a").connect(5, { clientId: "p" })
    for (const qos of [1, 2, 2] as const) await publisher.publish("q", `qos ${qos}`, { qos })
    const one = await first.receive("publish", { qos: 1 })
    const two = await first.receive("publish", { qos: 2 })
    const three = await first.receive("publish", { qos: 2 })
    first.send({ cmd: "pubrec", messageId: two.messageId ?? 0 })
    await first.receive("pubrel", { messageId: two.messageId ?? 0 })
    // And one in the other direction: published here, released there.
    first.send({ cmd: "publish", topic: "elsewhere", payload: "x", qos: 2, messageId: 77, dup: false, retain: false })
    await first.receive("pubrec", { messageId: 77 })
    first.send({ cmd: "publish", topic: "elsewhere", payload: "x2", qos: 2, messageId: 78, dup: false, retain: false })
    await first.receive("pubrec", { messageId: 78 })
    const again = await nodes.of("b").durable(5, "s")
    expect(again.connack.sessionPresent).toBe(true)
    await again.receive("publish", { messageId: one.messageId, qos: 1, dup: true })
    await again.receive("pubrel", { messageId: two.messageId })
    await again.receive("publish", { messageId: three.messageId, qos: 2, dup: true })
    again.send({ cmd: "publish", topic: "elsewhere", payload: "x", qos: 2, messageId: 77, dup: true, retain: false })
    await again.receive("pubrec", { messageId: 77, reasonCode: 0 })
    again.send({ cmd: "pubrel", messageId: 77 })
    await again.receive("pubcomp", { messageId: 77, reasonCode: 0 })
    // The digest has moved too, so another message with a waiting identifier is new.
    again.send({ cmd: "publish", topic: "elsewhere", payload: "y", qos: 2, messageId: 78, dup: true, retain: false })
    await again.receive("pubrec", { messageId: 78 })
    expect(nodes.of("b").broker.counters.messages_duplicate_total).toBe(1)
  })

  it("a clean start ends it where it is", async () => {
    const first = await nodes.of("a").durable(5, "s")
    await first.subscribe("q", 1)
    const again = await nodes.of("c").connect(5, { clientId: "s", clean: true })
    expect(again.connack.sessionPresent).toBe(false)
    await first.expectRefused(0x8e)
    await nodes.until(() => nodes.of("a").broker.services.router.subscriptionCount === 0)
    await again.disconnect()
  })

  it("a session that was replaced during a split gives its messages to the new one", async () => {
    const first = await nodes.of("a").durable(5, "s")
    await first.subscribe("q", 2)
    await first.disconnect()
    const publisher = await nodes.of("a").connect(5, { clientId: "p" })
    for (let i = 0; i < 10; i++) await publisher.publish("q", `${i}`, { qos: i < 5 ? 1 : 2 })
    const heal = await nodes.split("ab", "ac")
    await nodes.untilLater("b", "a")
    const again = await nodes.of("b").durable(5, "s")
    expect(again.connack.sessionPresent).toBe(false)
    await publisher.publish("q", "10", { qos: 2 })
    await heal()
    const packets = await receiveAll(again, 11)
    expect(packets.map(({ payload }) => String(payload))).toEqual(Array.from({ length: 11 }, (_, i) => `${i}`))
    await again.expectNothing()
    await nodes.until(() => nodes.of("a").broker.sessions.get("s") === undefined)
  })

  it("after a split into three, the messages of both older sessions arrive once", async () => {
    const heal = await nodes.split("ab", "ac", "bc")
    for (const name of ["a", "b"] as const) {
      const client = await nodes.of(name).durable(5, "s")
      await client.subscribe("q", 2)
      await client.disconnect()
      const publisher = await nodes.of(name).connect(5, { clientId: `p-${name}` })
      for (let i = 0; i < 5; i++) await publisher.publish("q", `${name}${i}`, { qos: i % 2 === 0 ? 1 : 2 })
      await nodes.untilLater("c", name)
    }
    const again = await nodes.of("c").durable(5, "s")
    expect(again.connack.sessionPresent).toBe(false)
    await heal()
    const packets = await receiveAll(again, 10)
    const came = packets.map(({ payload }) => String(payload))
    expect(came.filter((text) => text.startsWith("a"))).toEqual(["a0", "a1", "a2", "a3", "a4"])
    expect(came.filter((text) => text.startsWith("b"))).toEqual(["b0", "b1", "b2", "b3", "b4"])
    await nodes.until(() => names.every((name) => nodes.takeover(name).moving === 0))
    await again.expectNothing()
    await nodes.until(() =>
      (["a", "b"] as const).every((name) => nodes.of(name).broker.sessions.get("s") === undefined)
    )
  })

  it("the session with the later connection stays when two sessions meet", async () => {
    const heal = await nodes.split("ab", "ac", "bc")
    for (const name of ["b", "c"] as const) await (await nodes.of(name).durable(5, "s")).disconnect()
    await nodes.untilLater("b", "c")
    const client = await nodes.of("b").durable(5, "s")
    expect(client.connack.sessionPresent).toBe(true)
    await heal()
    await nodes.until(() => names.filter((name) => nodes.of(name).broker.sessions.get("s") !== undefined).length === 1)
    await nodes.until(() => names.every((name) => nodes.takeover(name).moving === 0))
    expect(nodes.of("b").broker.sessions.get("s")?.connected).toBe(true)
  })

  it("a client gets server unavailable from a node without a link to its session, and is served by a third one", async () => {
    const first = await nodes.of("a").durable(5, "s")
    nodes.takeover("b").ownership.parts.claimMillis = 200
    await nodes.cluster.part("a", "b")
    const second = await nodes.of("b").open(5)
    second.sendConnect({ clientId: "s", clean: false, properties: { sessionExpiryInterval: 100 } })
    await second.receive("connack", { reasonCode: 0x88 })
    expect(nodes.of("a").broker.sessions.get("s").connected).toBe(true)
    const third = await nodes.of("c").durable(5, "s")
    expect(third.connack.sessionPresent).toBe(true)
    await first.expectRefused(0x8e)
  })

  it("a full mailbox of the cluster loses neither claims nor ends of sessions", async () => {
    const { broker } = nodes.of("a")
    const client = await nodes.of("a").durable(5, "ends")
    const known = () => nodes.takeover("b").ownership.index.entriesOf("ends").length
    await nodes.until(() => known() === 1)
    broker.clusteredNode.cluster.post = () => false
    client.send({ cmd: "disconnect", properties: { sessionExpiryInterval: 0 } })
    const coming = nodes.of("a").durable(5, "comes")
    await nodes.until(() => broker.counters.sessions_claimed_total === 2)
    delete broker.clusteredNode.cluster.post
    await coming
    await nodes.until(() => known() === 0)
  })

  it("a will without a delay is published by the take-over, one with a delay is not", async () => {
    for (const delay of [0, 30]) {
      const watcher = await nodes.of("a").connect(5, { clientId: `w${delay}` })
      await watcher.subscribe("will")
      const will = { topic: "will", payload: `${delay}`, qos: 0 as const, retain: false }
      await nodes.of("a").connect(5, {
        clientId: `s${delay}`,
        clean: false,
        properties: { sessionExpiryInterval: 100 },
        will: { ...will, properties: { willDelayInterval: delay } }
      })
      const again = await nodes.of("b").durable(5, `s${delay}`)
      expect(again.connack.sessionPresent).toBe(true)
      if (delay === 0) await watcher.receive("publish", { payload: "0" })
      else await watcher.expectNothing()
      await watcher.disconnect()
    }
  })

  it("a node that leaves gives each session with its messages to one other node", async () => {
    const publisher = await nodes.of("a").connect(5, { clientId: "p" })
    for (let i = 0; i < 150; i++) {
      const client = await nodes.of("a").durable(5, `s${i}`)
      await client.subscribe(`q/${i}`, 1)
      await client.disconnect()
      await publisher.publish(`q/${i}`, `${i}`, { qos: 1 })
    }
    await publisher.disconnect()
    const clientIds = nodes.of("a").broker.sessions.clientIds()
    const result = await new Promise((resolve) => nodes.takeover("a").handOver(() => ["b", "c"], resolve, clientIds))
    expect(result).toEqual({ moved: 150, stayed: 0 })
    expect(nodes.of("a").broker.sessions.size).toBe(0)
    const [b, c] = [nodes.of("b").broker.sessions.size, nodes.of("c").broker.sessions.size]
    expect(b + c).toBe(150)
    expect(Math.min(b, c)).toBeGreaterThan(40)
    await nodes.until(() => names.every((name) => nodes.takeover(name).moving === 0))
    for (const i of [0, 77, 149]) {
      const client = await nodes.of(i % 2 === 0 ? "b" : "c").durable(5, `s${i}`)
      expect(client.connack.sessionPresent).toBe(true)
      await client.acknowledge(await client.receive("publish", { payload: `${i}` }))
    }
  })

  it("two hundred connections with one client id on all nodes: one is left, with one session", async () => {
    const clients = await Promise.all(
      Array.from({ length: 200 }, (_, index) => nodes.of(names[index % 3] ?? "a").open(5))
    )
    clients.forEach((client) =>
      client.sendConnect({ clientId: "s", clean: false, properties: { sessionExpiryInterval: 100 } })
    )
    // A client closes its socket after DISCONNECT.
    const gone = async (client: TestClient) => {
      while (await client.nextOrClosed() !== undefined);
      client.drop()
    }
    clients.forEach((client) => void gone(client))
    const count = () => names.map((name) => nodes.of(name).broker.sessions.get("s")).filter((one) => one !== undefined)
    const connected = () => count().filter((one) => one.connected).length
    const open = () => names.reduce((sum, name) => sum + nodes.of(name).broker.connections, 0)
    await nodes.until(() => open() === 1 && names.every((name) => nodes.of(name).broker.sessions.claiming.size === 0))
    // The connection attaches some turns after its claim.
    await nodes.until(() => connected() > 0 && names.every((name) => nodes.takeover(name).moving === 0))
    expect(open()).toBe(1)
    expect(count().length).toBe(1)
    expect(connected()).toBe(1)
  })
})

describe.each(["sqlite", "none"] as const)('authentication.takeover = "same_user", store: %s', (engine) => {
  let nodes: Nodes
  beforeEach(async () => {
    nodes = await new Nodes(engine, "same_user").start()
  })
  afterEach(() => nodes.stop())

  it.each([["kept", 1000], ["ends with its connection", 0]] as const)(
    "a stranger on another node is refused, and its own client notices nothing: the session %s",
    async (_, sessionExpiryInterval) => {
      const options = { clientId: "s", ...asUser("ann"), clean: false, properties: { sessionExpiryInterval } }
      const ann = await nodes.of("a").connect(5, options)
      await ann.subscribe("q", 1)
      for (const name of ["b", "c"] as const) {
        for (const [version, code] of [[5, 0x85], [4, 2]] as const) {
          for (const username of ["eve", "ann\u0301", undefined]) {
            for (const clean of [true, false]) {
              const eve = await nodes.of(name).open(version)
              eve.sendConnect({ clientId: "s", clean, ...asUser(username) })
              const connack = await eve.receive("connack")
              expect(version === 5 ? connack.reasonCode : connack.returnCode).toBe(code)
              await eve.expectClosed()
            }
          }
        }
      }
      expect(nodes.of("a").broker.counters.sessions_taken_over_total).toBe(0)
      const publisher = await nodes.of("c").connect(5, { clientId: "p" })
      expect(nodes.of("b").broker.sessions.size).toBe(0)
      await publisher.disconnect()
      const near = await nodes.of("a").connect(5, { clientId: "near" })
      await near.publish("q", "for ann", { qos: 1 })
      await ann.acknowledge(await ann.receive("publish", { payload: "for ann" }))
      // The same user may connect to any node.
      const again = await nodes.of("b").connect(5, options)
      expect(again.connack.sessionPresent).toBe(sessionExpiryInterval > 0)
      await ann.expectRefused(0x8e)
    }
  )

  it("two users who had one client id during a split do not get each other's messages", async () => {
    const ann = await nodes.of("a").durable(5, "s", { ...asUser("ann") })
    await ann.subscribe("q", 1)
    await ann.disconnect()
    const publisher = await nodes.of("a").connect(5, { clientId: "p" })
    for (let i = 0; i < 10; i++) await publisher.publish("q", "for ann", { qos: 1 })
    const heal = await nodes.split("ab", "ac")
    await nodes.untilLater("b", "a")
    const eve = await nodes.of("b").durable(5, "s", { ...asUser("eve") })
    expect(eve.connack.sessionPresent).toBe(false)
    await heal()
    const { counters } = nodes.of("b").broker
    await nodes.until(() => counters.deliveries_dropped_denied_total > 0)
    await nodes.until(() => nodes.takeover("a").moving === 0 && nodes.takeover("b").moving === 0)
    await eve.expectNothing()
    expect(counters.deliveries_dropped_denied_total).toBe(10)
    expect(nodes.of("a").broker.sessions.get("s")).toBeUndefined()
    await eve.subscribe("q", 1)
    const near = await nodes.of("b").connect(5, { clientId: "near" })
    await near.publish("q", "for eve", { qos: 1 })
    await eve.acknowledge(await eve.receive("publish", { payload: "for eve" }))
  })
})
