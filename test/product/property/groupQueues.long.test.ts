// Members of a shared group come and go at random, end their sessions, and the broker crashes. SEEDS=50 runs more.
import { expect, it } from "vitest"
import { randomOf } from "../../broker/router/recorder.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { jobs } from "../../support/groupMembers.ts"
import { checkBroker } from "../../support/invariants/checkBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"

const seeds = Array.from({ length: Number(process.env["SEEDS"] ?? 2) }, (_, seed) => seed + 1)
/** The first member never ends its session, so the group always has one. */
const names = ["m0", "m1", "m2"]

it.each(seeds)(
  "[MQTT5-4.8.2-5] no message is lost, and none with QoS 2 goes to two members (seed %i)",
  async (seed) => {
    const random = randomOf(seed)
    // With little memory, sessions and queues leave their messages on disk all the time.
    const maxMemoryBytes = seed % 2 === 0 ? 6_000 : 0
    const broker = await new DurableBroker((all) => ({
      ...all,
      store: { ...all.store, durability: "process" },
      shared: { groups: [], strategy: seed % 3 === 2 ? "sticky" : "round_robin" },
      queue: { ...all.queue, maxMemoryBytes }
    })).start()
    const clients = new Map<string, TestClient>()
    const receivers = new Map<string, Set<string>>()

    /** Reads and acknowledges what has come. Returns the number of packets. */
    const read = async (name: string, client: TestClient) => {
      client.send("c0 00")
      for (let packets = 0;; packets++) {
        const packet = await client.next()
        if (packet.cmd === "pingresp") return packets
        if (packet.cmd === "publish") receivers.get(packet.payload.toString())?.add(name)
        const cmd = packet.cmd === "pubrel"
          ? "pubcomp"
          : packet.cmd === "publish" && packet.qos === 2
          ? "pubrec"
          : "puback"
        client.send({ cmd, messageId: packet.messageId ?? 0 })
      }
    }
    const connect = async (name: string, clean = false) => {
      const client = await broker.durable(5, name, { clean, properties: { receiveMaximum: 1 + random(4) } })
      clients.set(name, client)
      if (client.connack.sessionPresent) return
      await client.subscribe(`own/${name}`, 1)
      await client.subscribe(jobs, 2)
    }
    const leave = async (name: string) => {
      const client = clients.get(name)
      if (client === undefined) return
      // A QoS 2 message that is sent and not read may end with its session. So the client reads up to the broker's end.
      client.send({ cmd: "disconnect" })
      for (let frame = await client.nextOrClosed(); frame !== undefined; frame = await client.nextOrClosed()) {
        receivers.get(/job .*/.exec(frame.toString("latin1"))?.[0] ?? "")?.add(name)
      }
      clients.delete(name)
    }

    try {
      for (const name of names) await connect(name)
      let publisher = await broker.connect(5)
      let hasCrashed = false
      for (let step = 0; step < 60; step++) {
        const name = names[random(names.length)] ?? ""
        const client = clients.get(name)
        const choice = random(20)
        if (choice < 7) {
          for (let count = random(6); count >= 0; count--) {
            const qos = random(2) === 0 ? 1 : 2
            const payload = `job ${receivers.size} QoS ${qos}`
            receivers.set(payload, new Set())
            await publisher.publish("jobs", payload, { qos })
            if (random(3) === 0) await publisher.publish(`own/${name}`, "own", { qos: 1 })
          }
        } else if (choice < 12) await (client === undefined ? connect(name) : read(name, client))
        else if (choice < 18) await leave(name)
        else if (choice === 18 && name !== "m0" && !hasCrashed) {
          await leave(name)
          await connect(name, true)
        } else if (choice === 19) {
          await broker.crash()
          hasCrashed = true
          clients.clear()
          publisher = await broker.connect(5)
        }
        await checkBroker(broker.broker, `seed ${seed}, step ${step}`)
      }
      for (const name of names) if (!clients.has(name)) await connect(name)
      await eventually("nothing waits", async () => {
        for (const [name, client] of clients) while (await read(name, client) > 0);
        const { services, sessions } = broker.broker
        return services.groups.waiting === 0 && [...sessions.all()].every(({ pending }) => pending === 0)
      })
      const wrong = [...receivers].filter(([payload, { size }]) => size === 0 || (size > 1 && payload.endsWith("2")))
      expect(wrong).toEqual([])
    } finally {
      await broker.stop()
    }
  }
)
