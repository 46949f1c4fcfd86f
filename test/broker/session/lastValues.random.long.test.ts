// Seeded runs of one subscriber through full queues, dead links, restarts and crashes. It always ends with the values
// that were published last.
import { afterEach, expect, it } from "vitest"
import { publishesOf } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"
import type { TestClient } from "../../support/TestClient.ts"

let broker: DurableBroker
afterEach(() => broker.stop())

it.each(Array.from({ length: hasManySeeds ? 100 : 6 }, (_, n) => n + 1))("seed %i", async (seed) => {
  let state = seed * 7_919
  const random = (below: number) => (state = state * 48_271 % 0x7fff_ffff) % below
  const queue = {
    capacity: [0, 2, 5][random(3)] ?? 0,
    whenFull: random(2) === 0 ? "drop_oldest" : "drop_newest",
    storeQoS0: random(3) > 0
  } as const
  broker = await new DurableBroker((all) => ({
    ...all,
    queue: { ...all.queue, ...queue },
    store: { ...all.store, gather: 0 }
  })).start()
  const [published, seen] = [new Map<string, string>(), new Map<string, string>()]
  const steps: Array<string> = [JSON.stringify(queue)]
  const connect = () => broker.durable(5, "reader", { properties: { receiveMaximum: 2 } })
  let writer = await broker.connect(5)
  let reader: TestClient | undefined = await connect()
  const subscribedAt = random(20)

  /** Returns the number of messages. */
  const read = async (client: TestClient, acknowledges: boolean) => {
    const packets = await publishesOf(client)
    for (const packet of packets) {
      steps.push(`got ${packet.topic}=${packet.payload}`)
      seen.set(packet.topic, String(packet.payload))
      if (acknowledges) await client.acknowledge(packet)
    }
    return packets.length
  }

  for (let step = 0; step < 80; step++) {
    if (step === subscribedAt) {
      reader ??= await connect()
      const qos = random(4) > 0 ? 1 : 0
      steps.push(`subscribe with QoS ${qos}`)
      await reader.subscribe("s/#", qos)
    }
    const action = random(24)
    if (action < 15) {
      const [topic, payload, qos] = [`s/${random(6)}`, random(6) === 0 ? "" : `${step}`, random(2) as 0 | 1]
      steps.push(`publish ${topic}=${payload} with QoS ${qos}`)
      published.set(topic, payload)
      await writer.publish(topic, payload, { qos, retain: true })
    } else if (action < 19) {
      if (reader === undefined) steps.push("connect")
      await read(reader ??= await connect(), true)
    } else if (action < 22) {
      steps.push("drop")
      if (reader !== undefined && action === 19) await read(reader, false)
      reader?.drop()
      reader = undefined
    } else {
      const end = action === 22 ? "restart" : "crash"
      steps.push(end)
      // Its acknowledgement waits for all earlier changes.
      await writer.publish("other", "x", { qos: 1, retain: true })
      await broker[end]()
      writer = await broker.connect(5)
      reader = undefined
    }
  }

  reader ??= await connect()
  const valuesOf = (values: Map<string, string>) => [...values].filter(([, value]) => value !== "").sort()
  const isIdle = () => {
    const session = broker.broker.sessions.get("reader")
    return session?.pending === 0 && (session.lazyOutgoing?.retained ?? null) === null
  }
  for (let wasIdle = false; await read(reader, true) > 0 || !wasIdle;) wasIdle = isIdle()
  expect(valuesOf(seen), steps.join("\n")).toEqual(valuesOf(published))
})
