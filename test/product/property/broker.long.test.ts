// Random histories of a few clients on a real broker with small limits. All invariants must hold after each step.
// The broker restarts in the middle, and nothing may be left at the end. BROKER_RUNS=100 tries more seeds.
import { assert, describe, it, onTestFinished } from "vitest"
import { Random } from "../../mqtt/generators.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { checkBroker } from "../../support/invariants/checkBroker.ts"
import { checkStore, mirrorOf } from "../../support/invariants/store.ts"

const seeds = Array.from({ length: Number(process.env["BROKER_RUNS"] ?? 3) }, (_, seed) => seed)
const steps = 200
const clientIds = ["a", "b", "c", "d", "e"]
const topics = ["a", "a/b", "a/b/c", "b", "b/b"]
const filters = ["#", "a/#", "+/b", "a/+/c", "a", "$share/g/#", "$share/g/a/#", "$local/a/b"]
const policies = ["drop_oldest_qos0_first", "drop_oldest", "drop_newest"]

const smallLimits = (seed) => (settings) => ({
  ...settings,
  listeners: [{ ...settings.listeners[0], maxConnections: 4 }],
  history: { clients: 3, events: 4, maxMemoryBytes: seed % 2 === 0 ? 1_000_000 : 4_000 },
  overload: { ...settings.overload, maxHandshakesPerAddress: 100 },
  queue: {
    ...settings.queue,
    capacity: 8,
    maxBytes: 1_500,
    maxMemoryBytes: seed % 2 === 0 ? 8_000 : 1_000_000,
    whenFull: policies[seed % policies.length]
  },
  retain: { ...settings.retain, maxMessages: 3 },
  session: { ...settings.session, maxInflight: 3 }
})

/** Returns the acknowledgement of a packet from the broker, or undefined if it needs none. */
const ackFor = ({ cmd, messageId, qos, reasonCode }) => {
  const ack = { publish: [undefined, "puback", "pubrec"][qos], pubrec: "pubrel", pubrel: "pubcomp" }[cmd]
  return ack === undefined || reasonCode >= 0x80 ? undefined : { cmd: ack, messageId }
}

class History {
  /** Maps a client id to its connection and the acknowledgements that it has not sent yet. */
  online = new Map()

  constructor(node, random) {
    this.node = node
    this.random = random
  }

  async step() {
    const { online, random } = this
    const clientId = random.one(clientIds)
    const action = random.below(20)
    if (!online.has(clientId)) return action < 8 ? this.connect(clientId) : undefined
    if (action === 0) return this.connect(clientId)
    if (action === 1) return this.leave(clientId)
    const { acks, client } = online.get(clientId)
    const messageId = client.nextPacketIdentifier()
    const qos = random.below(3)
    if (action < 6) client.send({ cmd: "subscribe", messageId, subscriptions: [{ topic: random.one(filters), qos }] })
    else if (action < 7) client.send({ cmd: "unsubscribe", messageId, unsubscriptions: [random.one(filters)] })
    else if (action < 16) client.send({ cmd: "publish", messageId, ...this.message() })
    else if (acks.length > 0) client.send(...acks.splice(0, 1 + random.below(6)))
    client.send({ cmd: "pingreq" })
    // A client of MQTT 3 learns only by the end of its connection that a full group has refused its message.
    const { refusals } = this
    const isCutOff = () => client.version !== 5 && this.refusals > refusals
    try {
      for (let packet = await client.next(); packet.cmd !== "pingresp"; packet = await client.next()) {
        const ack = ackFor(packet)
        if (ack !== undefined) acks.push(ack)
      }
    } catch (error) {
      if (!isCutOff()) throw error
    }
    if (!isCutOff()) return
    online.delete(clientId)
    client.drop()
  }

  get refusals() {
    return this.node.broker.services.log.alerts.active.filter(({ kind }) => kind.name === "receiver_full")
      .reduce((sum, { count }) => sum + count, 0)
  }

  message() {
    const { random } = this
    const payload = "x".repeat(random.one([0, 1, 50, 600]))
    return { topic: random.one(topics), payload, qos: random.below(3), retain: random.chance(4) }
  }

  async connect(clientId) {
    const { online, random } = this
    const client = await this.node.open(random.one([4, 5]))
    if (random.chance(8)) {
      client.send("10 20 00") // This client goes in the middle of its CONNECT.
      return client.drop()
    }
    client.sendConnect({
      clientId,
      clean: random.chance(5),
      keepalive: 3_600,
      will: random.maybe(() => ({ ...this.message(), payload: "will" })),
      properties: {
        sessionExpiryInterval: random.chance(5) ? 0 : 3_600,
        receiveMaximum: 1 + random.below(4),
        topicAliasMaximum: random.below(3)
      }
    })
    const { reasonCode, returnCode } = await client.receive("connack")
    if ((reasonCode ?? returnCode) !== 0) return client.drop()
    online.get(clientId)?.client.drop()
    online.set(clientId, { client, acks: [] })
  }

  leave(clientId) {
    const { client } = this.online.get(clientId)
    this.online.delete(clientId)
    if (this.random.chance(2)) client.send({ cmd: "disconnect" })
    client.drop()
  }

  async run(location) {
    const { broker } = this.node
    // The small memory is full again and again. A garbage collection each time would triple the time of the test.
    broker.services.memory.collect = () => {}
    for (let step = 0; step < steps; step++) {
      await this.step()
      await checkBroker(broker, `${location}, step ${step}`)
    }
    for (const clientId of this.online.keys()) this.leave(clientId)
    await withoutClients(broker, location)
  }
}

const withoutClients = async (broker, location) => {
  await eventually("all connections are closed", () => broker.connections === 0)
  await checkBroker(broker, `${location}, without clients`)
}

/** The state that a restart must keep, apart from deliveries. */
const storedState = ({ services, sessions }) => ({
  retained: [...services.retainer.tree.topics()].sort(),
  sessions: clientIds.map((clientId) => sessions.get(clientId)).map((session) =>
    session && {
      subscriptions: [...session.subscriptions?.values() ?? []].map((one) => `${one.topicFilter} ${one.qos}`).sort(),
      awaitingPubrel: (session.lazyAwaitingPubrel?.toArray() ?? []).map(({ packetIdentifier }) => packetIdentifier)
        .sort()
    }
  )
})

describe("a broker with random clients", () => {
  it.each(seeds)("keeps its invariants after each step and over a restart (seed %i)", async (seed) => {
    const node = await new DurableBroker(smallLimits(seed)).start()
    onTestFinished(() => node.stop())
    const history = new History(node, new Random(seed))
    const mirror = mirrorOf(node.broker.engine)
    await history.run("before the restart")
    await checkStore(node.broker, mirror)
    const before = storedState(node.broker)
    await node.restart()
    assert.deepStrictEqual(storedState(node.broker), before)
    await history.run("after the restart")
    await checkStore(node.broker)
    for (const clientId of clientIds) await (await node.connect(4, { clientId })).disconnect()
    await withoutClients(node.broker, "at the end")
    await checkStore(node.broker)
    const { services: { memory, router }, sessions } = node.broker
    assert.deepStrictEqual([sessions.size, router.filterCount, memory.used], [0, 0, 0])
  })
})
