// What common client libraries do as publishers: they restart without their state, repeat without DUP, ignore Receive
// Maximum and a refusing PUBREC, and keep topic aliases over a reconnect.
import { Effect } from "effect"
import mqtt from "mqtt"
import { afterEach, describe, expect, it } from "vitest"
import { unrecordedDigest } from "../../src/broker/session/AwaitingPubrel.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { noChanges, type OpenEngine } from "../../src/store/Engine.ts"
import { openMemory } from "../../src/store/MemoryEngine.ts"
import { session } from "../store/rows.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { engineWith } from "../support/engineWith.ts"
import { eventually } from "../support/eventually.ts"
import { publishBytes } from "../support/packets.ts"
import { advanceClock, stopClock } from "../support/stopClock.ts"
import type { ConnectOptions, TestClient } from "../support/TestClient.ts"

let broker: DurableBroker
afterEach(() => broker.stop())

const start = async (connection: Partial<Settings["connection"]> = {}, engine?: OpenEngine) => {
  const change = (all: Settings) => ({ ...all, connection: { ...all.connection, ...connection } })
  broker = await new DurableBroker(change, engine).start()
}

const first = 0x34
const withDup = 0x3c

const numbers = (count: number, from = 1) => Array.from({ length: count }, (_, index) => from + index)

const watch = async (): Promise<TestClient> => {
  const watcher = await broker.connect(5, { clientId: "watcher" })
  await watcher.subscribe("#", 0)
  return watcher
}

const expectOnly = async (watcher: TestClient, payloads: ReadonlyArray<string>) => {
  expect((await watcher.receivePublishes(payloads.length)).map(({ payload }) => String(payload))).toEqual(payloads)
  await watcher.expectNothing()
}

/** Sends all messages at once, and waits for their PUBRECs. It sends no PUBREL. */
const begin = async (
  client: TestClient,
  header: number,
  identifiers: ReadonlyArray<number>,
  text: (n: number) => string
) => {
  client.send(...identifiers.map((n) => publishBytes(client.version, header, "t", { messageId: n, payload: text(n) })))
  for (const messageId of identifiers) await client.receive("pubrec", { messageId })
}

const complete = (client: TestClient, messageId: number) => {
  client.send({ cmd: "pubrel", messageId })
  return client.receive("pubcomp", { messageId })
}

const old = (n: number) => `old ${n}`
const fresh = (n: number) => `new ${n}`

describe.each(["reconnect", "restart", "crash"] as const)("QoS 2 exchanges that wait for PUBREL over a %s", (way) => {
  /** More than 256 exchanges are kept in another way. */
  const leaveOpen = async (text = old) => {
    await start()
    const killed = await broker.durable(4, "service")
    await begin(killed, first, numbers(300), text)
    if (way === "reconnect") killed.drop()
    else await broker[way]()
    return { watcher: await watch(), client: await broker.durable(4, "service") }
  }

  it.each([first, withDup])("do not swallow the new messages of a restarted publisher (header %i)", async (header) => {
    const { client, watcher } = await leaveOpen()
    await begin(client, header, numbers(310), fresh)
    await begin(client, withDup, numbers(310), fresh)
    await expectOnly(watcher, numbers(310).map(fresh))
    expect(broker.broker.counters.packet_identifiers_reused_total).toBe(300)
  })

  it.each([first, withDup])("[MQTT-4.3.3-2] keep their repeats from being delivered (header %i)", async (header) => {
    const { client, watcher } = await leaveOpen()
    const goOn = stopClock(broker.broker)
    await begin(client, header, numbers(302), old)
    goOn()
    await expectOnly(watcher, [old(301), old(302)])
  })

  it("[MQTT-4.3.3-2] keep slow repeats without DUP from being delivered, also behind slow PUBRELs", async () => {
    const { client, watcher } = await leaveOpen()
    const goOn = stopClock(broker.broker)
    for (const messageId of numbers(6)) {
      advanceClock(broker.broker, 6_000)
      await (messageId <= 3 ? complete(client, messageId) : begin(client, first, [messageId], old))
    }
    goOn()
    await expectOnly(watcher, [])
  })

  it("[MQTT-4.3.3-2] tell slow repeats of empty and large payloads from one with another last byte", async () => {
    const large = (end: number) => `${"\0".repeat(500_000)}${end}`
    const text = (n: number) => n === 1 ? "" : n <= 3 ? large(n) : old(n)
    const { client, watcher } = await leaveOpen(text)
    const goOn = stopClock(broker.broker)
    for (const messageId of [1, 2]) {
      advanceClock(broker.broker, 6_000)
      await begin(client, first, [messageId], text)
    }
    await begin(client, first, [3], () => large(9))
    goOn()
    await expectOnly(watcher, [large(9)])
  })
})

it.for([4, 5] as const)("[MQTT-4.3.3-2] MQTT.js resends for 40 s (version %i)", async (protocolVersion, context) => {
  await start()
  const watcher = await watch()
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.broker.addresses[0].port}`, {
    clientId: "service",
    protocolVersion,
    clean: false,
    reconnectPeriod: 10,
    properties: { sessionExpiryInterval: 600 }
  })
  context.onTestFinished(() => void client.end(true))
  // The PUBRECs get lost.
  client.stream.unpipe()
  const payloads = numbers(20).map(old)
  const completed = Promise.all(payloads.map((payload) => client.publishAsync("t", payload, { qos: 2 })))
  await expectOnly(watcher, payloads)

  const goOn = stopClock(broker.broker)
  client.on("packetreceive", () => advanceClock(broker.broker, 1_000))
  client.stream.destroy()
  await completed
  goOn()
  expect(broker.broker.counters.messages_duplicate_total).toBe(20)
  await expectOnly(watcher, [])
})

describe("the same payload with a waiting identifier", () => {
  const restarted = async (identifiers: ReadonlyArray<number>, text: (n: number) => string) => {
    await start()
    await begin(await broker.durable(5, "sensor"), first, identifiers, text)
    return { watcher: await watch(), client: await broker.durable(5, "sensor") }
  }

  it("is new without DUP if the sensor always sends it, and a repeat with DUP", async () => {
    const { client, watcher } = await restarted([1, 2, 3], () => "pulse")
    await begin(client, withDup, [3], () => "pulse")
    await begin(client, first, [1, 2], () => "pulse")
    await expectOnly(watcher, ["pulse", "pulse"])
  })

  it("is new without DUP if the message before it had this payload too", async () => {
    const { client, watcher } = await restarted([2], () => "pulse")
    await begin(client, first, [1, 2], () => "pulse")
    await expectOnly(watcher, ["pulse", "pulse"])
  })

  it("is new without DUP after the client has shown that it has lost its state", async () => {
    const { client, watcher } = await restarted([1, 7], old)
    await begin(client, first, [1, 7], (n) => n === 1 ? fresh(n) : old(n))
    await expectOnly(watcher, [fresh(1), old(7)])
  })

  it("is new without DUP after a pause", async () => {
    const { client, watcher } = await restarted([1, 2], old)
    await begin(client, withDup, [1], old)
    await complete(client, 1)
    advanceClock(broker.broker, 11_000)
    await begin(client, first, [2], old)
    await expectOnly(watcher, [old(2)])
  })

  it("is new without DUP after 10 s of new messages", async () => {
    const { client, watcher } = await restarted([4], old)
    for (const messageId of numbers(4)) {
      await begin(client, first, [messageId], old)
      await complete(client, messageId)
      advanceClock(broker.broker, 4_000)
    }
    await expectOnly(watcher, numbers(4).map(old))
  })

  it("is new without DUP after many other messages", async () => {
    const { client, watcher } = await restarted([150], old)
    for (const messageId of numbers(150)) {
      await begin(client, first, [messageId], old)
      await complete(client, messageId)
    }
    await expectOnly(watcher, numbers(150).map(old))
  })

  it("[MQTT5-4.3.3-10] is a repeat with a topic alias and a lower expiry, and new with other correlation data", async () => {
    await start()
    const watcher = await watch()
    const client = await broker.durable(5, "service")
    const send = async (topic: string, ...properties: Array<string>) => {
      client.send(publishBytes(5, withDup, topic, { messageId: 1, properties, payload: "x" }))
      await client.receive("pubrec")
    }
    await send("t", "23 0001", "02 00000064", "09 0001 61")
    await send("t", "02 00000063", "09 0001 61")
    await send("", "09 0001 61", "23 0001", "02 00000010")
    await expectOnly(watcher, ["x"])
    await send("t", "09 0001 62")
    await send("u", "09 0001 62")
    await expectOnly(watcher, ["x", "x"])
  })
})

const startWithoutDigests = (identifiers: ReadonlyArray<number>) => {
  const awaitingPubrel = identifiers.map((packetIdentifier) => ({
    session: 1,
    packetIdentifier,
    digest: unrecordedDigest
  }))
  const sessions = [{ ...session(1), clientId: "service", expiryMillis: Infinity, expiresAt: Infinity }]
  return start(
    {},
    Effect.tap(
      openMemory,
      (engine) => Effect.orDie(engine.commit({ ...noChanges, sessions, awaitingPubrel }, Date.now()))
    )
  )
}

it("[MQTT-4.3.3-2] in a store without digests, a client that goes on counting repeats without DUP", async () => {
  await startWithoutDigests([4_000, 4_001, 5_000])
  const watcher = await watch()
  const client = await broker.durable(4, "service")
  await begin(client, first, [4_000, 4_001], old)
  await begin(client, first, [4_002, 5_000], fresh)
  await expectOnly(watcher, [fresh(4_002), fresh(5_000)])
})

it("[MQTT-4.3.3-2] in a store without digests, a client repeats slowly without DUP until it pauses", async () => {
  await startWithoutDigests(numbers(4, 4_000))
  const watcher = await watch()
  const goOn = stopClock(broker.broker)
  const client = await broker.durable(4, "service")
  for (const messageId of numbers(3, 4_000)) {
    advanceClock(broker.broker, 6_000)
    await begin(client, first, [messageId], old)
  }
  advanceClock(broker.broker, 11_000)
  await begin(client, first, [4_003], fresh)
  goOn()
  await expectOnly(watcher, [fresh(4_003)])
})

it("exchanges whose digests had no room do not swallow the messages of a restarted publisher", async () => {
  await start()
  while (broker.broker.services.digestBudget.take() !== undefined);
  const killed = await broker.durable(4, "service")
  await begin(killed, first, numbers(300), old)
  killed.drop()
  const watcher = await watch()
  await begin(await broker.durable(4, "service"), first, [290, 291], fresh)
  await expectOnly(watcher, [fresh(290), fresh(291)])
})

it("in a store without digests, DUP tells a repeat from a new message", async () => {
  await startWithoutDigests([1, 2])
  const watcher = await watch()
  const client = await broker.durable(4, "service")
  await begin(client, withDup, [1], old)
  await begin(client, first, [2], fresh)
  await expectOnly(watcher, [fresh(2)])
})

it("a session that ends gives back the memory of its digests", async () => {
  await start()
  const pagesLeft = (): unknown => Reflect.get(broker.broker.services.digestBudget, "pagesLeft")
  const before = pagesLeft()
  const client = await broker.connect(4, { clientId: "service" })
  await begin(client, first, numbers(600), old)
  expect(pagesLeft()).not.toBe(before)
  client.drop()
  await eventually("the pages are back", () => pagesLeft() === before)
})

describe("topic aliases", () => {
  const offered = async (options: ConnectOptions) =>
    (await broker.connect(5, { clientId: "service", ...options })).connack.properties?.topicAliasMaximum
  const persistent = [{ clean: false }, { clean: true, properties: { sessionExpiryInterval: 60 } }]

  it("are not offered to a persistent session by default, but 64 are accepted", async () => {
    await start()
    expect(await offered({ clean: true })).toBe(64)
    for (const options of persistent) expect(await offered(options)).toBeUndefined()
    const client = await broker.durable(5, "service")
    client.send(publishBytes(5, 0x32, "t", { messageId: 1, properties: ["23 0040"] }))
    await client.receive("puback")
    client.send(publishBytes(5, 0x32, "t", { messageId: 2, properties: ["23 0041"] }))
    await client.expectRefused(0x94)
  })

  it("are offered to all clients if the setting is explicit", async () => {
    await start({ topicAliasMaximum: 64 })
    for (const options of persistent) expect(await offered(options)).toBe(64)
  })
})

describe("Receive Maximum", () => {
  it.each([0, 600])(
    "may be exceeded by default, with the PUBRELs behind the backlog (expiry %i)",
    async (sessionExpiryInterval) => {
      await start()
      const watcher = await watch()
      const client = await broker.durable(5, "service", { properties: { sessionExpiryInterval } })
      expect(client.connack.properties?.receiveMaximum).toBe(100)
      const backlog = numbers(broker.broker.services.settings.store.maxHeldAnswers + 500)
      await begin(client, first, backlog, fresh)
      client.send(...backlog.map((messageId) => ({ cmd: "pubrel", messageId }) as const))
      for (const messageId of backlog) await client.receive("pubcomp", { messageId, reasonCode: 0 })
      await expectOnly(watcher, backlog.map(fresh))
    }
  )

  it("[MQTT5-4.9.0-1] starts afresh with each connection, and an explicit one holds", async () => {
    await start({ receiveMaximum: 3 })
    await begin(await broker.durable(5, "service"), first, [11, 12, 13], old)
    const client = await broker.durable(5, "service")
    await begin(client, first, [1, 2, 3], fresh)
    client.send(publishBytes(5, first, "t", { messageId: 4 }))
    await client.expectRefused(0x93)
  })
})

describe("before the broker closes a connection", () => {
  let commits = Promise.withResolvers<void>()
  const slowStore = Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      commit: (changes, now) => Effect.andThen(Effect.promise(() => commits.promise), engine.commit(changes, now))
    }))

  const exceedWhileStoreWaits = async () => {
    commits.resolve()
    await start({ receiveMaximum: 3 }, slowStore)
    const client = await broker.durable(5, "service")
    commits = Promise.withResolvers()
    const goOn = stopClock(broker.broker)
    client.send(...numbers(4).map((messageId) => publishBytes(5, first, "t", { messageId })))
    await eventually("the end", () => broker.broker.counters.clients_disconnected_total === 1)
    return { client, goOn }
  }

  it("it acknowledges the messages that it has passed on, after their commit", async () => {
    const { client, goOn } = await exceedWhileStoreWaits()
    commits.resolve()
    for (const messageId of numbers(3)) await client.receive("pubrec", { messageId })
    await client.expectRefused(0x93)
    goOn()
  })

  it("it acknowledges nothing if the commit does not come in time", async () => {
    const { client, goOn } = await exceedWhileStoreWaits()
    goOn()
    await client.expectRefused(0x93)
    commits.resolve()
  })
})

it("[MQTT5-3.7.2-1] the PUBREL of a refused message gets 0x92, also after a reconnect, and a repeated one does not", async () => {
  await start()
  const refused = publishBytes(5, first, "$SYS/forbidden", { messageId: 1 })
  const release = async (client: TestClient, reasonCode: number) => {
    client.send({ cmd: "pubrel", messageId: 1 })
    await client.receive("pubcomp", { messageId: 1, reasonCode })
  }
  const client = await broker.durable(5, "service")
  client.send(refused)
  await client.receive("pubrec", { reasonCode: 0x87 })
  await release(client, 0x92)
  const again = await broker.durable(5, "service")
  await release(again, 0x92)
  await begin(again, first, [1], fresh)
  await release(again, 0)
  await release(await broker.durable(5, "service"), 0)
})
