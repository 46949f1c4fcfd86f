// Publishes numbered messages for an offline subscriber while something happens to the broker.
import { assert } from "@effect/vitest"
import { type IClientOptions, MqttClient } from "mqtt"
import * as net from "node:net"
import { setTimeout as delay } from "node:timers/promises"
import { eventually } from "../../../support/eventually.ts"
import type { Enclosure } from "./Enclosure.ts"

export const login = { username: "ann", password: "a-password" }

/** All messages together fit into the default queue. */
const counts = { before: 100, during: 700, after: 100 }

/** Fails unless the subscriber gets each acknowledged message afterwards. The broker must be back after `event`. */
export const losesNothing = async ({ mqttSocket }: Enclosure, event: () => Promise<unknown>): Promise<void> => {
  const clients: Array<MqttClient> = []
  const arrived = new Set<string>()
  const connect = async (options: IClientOptions) => {
    const client = new MqttClient(() => net.connect(mqttSocket), { ...login, reconnectPeriod: 200, ...options })
    clients.push(client)
    client.on("error", () => {}) // The client connects again.
    client.on("message", (_, payload) => arrived.add(payload.toString()))
    await eventually("the broker accepts a client", () => client.connected)
    return client
  }
  const subscriber = { clientId: "archive", clean: false, resubscribe: false }
  try {
    const first = await connect(subscriber)
    await first.subscribeAsync("load", { qos: 1 })
    await first.endAsync()

    const publisher = await connect({ clientId: "sensor", clean: false })
    const run = crypto.randomUUID()
    const acknowledged: Array<string> = []
    let sent = 0
    const publish = () => {
      const payload = `${run} ${++sent}`
      publisher.publish("load", payload, { qos: 1 }, (error) => void (error || acknowledged.push(payload)))
    }
    const publishAll = (count: number) => {
      for (let index = 0; index < count; index++) publish()
      return eventually("the broker acknowledges all messages", () => acknowledged.length === sent)
    }
    await publishAll(counts.before)
    const happened = event().then(() => true)
    do publish()
    while (!await Promise.race([happened, delay(25, false)]) && sent < counts.before + counts.during)
    await happened
    await publishAll(counts.after)

    await connect(subscriber)
    await publisher.publishAsync("load", `${run} end`, { qos: 1 })
    await eventually("the last message arrives", () => arrived.has(`${run} end`))
    assert.deepStrictEqual(acknowledged.filter((payload) => !arrived.has(payload)), [])
  } finally {
    await Promise.all(clients.map((client) => client.endAsync(true)))
  }
}
