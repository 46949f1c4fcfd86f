// A broker with `queue.latest_only = ["set/#"]` and a device that sleeps. A message is written as "topic=payload".
import { onTestFinished } from "vitest"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"

export const group = "$share/g/#"

export const round = (topics: number, value: number) => Array.from({ length: topics }, (_, at) => `set/${at}=${value}`)

/** Takes and acknowledges messages until none waits. */
export const drain = async (node, client): Promise<Array<string>> => {
  const received = []
  for (let isLast = false;;) {
    client.send({ cmd: "pingreq" })
    for (let packet = await client.next(); packet.cmd !== "pingresp"; packet = await client.next()) {
      const { cmd, messageId, payload, qos, topic } = packet
      if (cmd === "publish") received.push(`${topic}=${payload}`)
      if (cmd === "pubrel") client.send({ cmd: "pubcomp", messageId })
      else if (qos > 0) client.send({ cmd: qos === 1 ? "puback" : "pubrec", messageId })
    }
    if (isLast) return received
    isLast = node.waiting === 0
  }
}

export const start = async ({ filter = "#", more = {}, openEngine = undefined, queue = {}, store = {} } = {}) => {
  const broker = new DurableBroker((settings) => ({
    ...settings,
    ...more,
    store: { ...settings.store, retryIntervalMillis: 100, ...store },
    queue: { ...settings.queue, latestOnly: ["set/#"], ...queue }
  }), openEngine)
  onTestFinished(() => broker.stop())
  await broker.start()
  const node = {
    broker,
    get services() {
      return broker.broker.services
    },
    get session() {
      return broker.broker.sessions.get("device")
    },
    get waiting() {
      return node.session.pending + node.session.inbox.messageCount + node.services.groups.waiting
    },
    device: (properties = {}) => broker.durable(5, "device", { properties }),
    leave: async (device) => {
      await device.disconnect()
      await eventually("the device is offline", () => !node.session.connected)
    },
    wake: async () => drain(node, await node.device()),
    setFilters: (...latestOnly) => {
      const { settings } = node.services
      broker.broker.sessions.changeSettings({ ...settings, queue: { ...settings.queue, latestOnly } })
    },
    /** Publishes with QoS 1, and fails if a message is refused. */
    publish: async (...messages) => {
      const client = await broker.connect(5)
      for (let from = 0; from < messages.length; from += 100) {
        const packets = messages.slice(from, from + 100).map((text, at) => {
          const [topic, payload] = text.split("=")
          return { cmd: "publish", topic, payload, qos: 1, messageId: at + 1 }
        })
        client.send(...packets)
        for (const { messageId } of packets) await client.receive("puback", { messageId, reasonCode: 0 })
      }
      await client.disconnect()
    }
  }
  const device = await node.device()
  await device.subscribe(filter, 2)
  await node.leave(device)
  return node
}
