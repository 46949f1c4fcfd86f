// A valve gets "open", which the broker stores, and then "close", which it acknowledges at once. After kill -9 the
// valve may get both again, or "close" alone, but never "open" alone.
import { setTimeout as delay } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { bridgeSettings } from "../../features/bridges/support/bridgeSettings.ts"
import { RestartedBroker } from "../../features/bridges/support/RestartedBroker.ts"
import { TestClient } from "../../support/TestClient.ts"
import { staleRepeats } from "./staleRepeats.ts"

/** No tick commits the end of "open" by chance. */
const gather = `[store]\ngather = "1m"\n`

const start = async (settings = "") => {
  const broker = await RestartedBroker.start("emqttd", gather + settings)
  onTestFinished(() => broker.stop())
  return broker
}

const connect = async ({ port }: RestartedBroker, clientId: string, sessionExpiryInterval = 0) => {
  const client = await TestClient.open(port, 5, "tcp")
  onTestFinished(() => client.drop())
  return client.connect({ clientId, clean: false, keepalive: 0, properties: { sessionExpiryInterval } })
}

/** The valve is on `far`, and its controller on `near`. With `isAway`, the valve is offline when "open" comes. */
const expectTail = async (near: RestartedBroker, far: RestartedBroker, filter: string, isAway: boolean) => {
  const arrivals: Array<string> = []
  let valve = await connect(far, "valve", 3_600)
  const takeUntil = async (payload: string) => {
    do {
      const packet = await valve.receive("publish")
      arrivals.push(packet.payload.toString())
      await valve.acknowledge(packet)
    } while (arrivals.at(-1) !== payload)
  }
  await valve.subscribe(filter, 1)
  let controller = await connect(near, "controller")
  if (isAway) await valve.disconnect()
  await controller.publish("valve/set", "open", { qos: 1 })
  if (isAway) valve = await connect(far, "valve", 3_600)
  // The pause lets "open" reach the disk of `far`, and gives "close" the longest slack.
  await delay(200)
  await takeUntil("open")
  await Promise.all([controller.publish("valve/set", "close", { qos: 1 }), takeUntil("close")])

  const brokers = [...new Set([far, near])]
  await Promise.all(brokers.map((broker) => broker.kill()))
  for (const broker of brokers) await broker.start()
  valve = await connect(far, "valve", 3_600)
  controller = await connect(near, "controller")
  await controller.publish("valve/set", "end", { qos: 1 })
  await takeUntil("end")
  expect(staleRepeats(arrivals, ["open", "close", "end"]), arrivals.join()).toEqual([])
}

describe("[MQTT5-4.6.0-6] after a crash no message comes again without the later ones", () => {
  it.each([
    ["a session", "valve/set", false],
    ["a session that was away", "valve/set", true],
    ["a shared group with one member", "$share/valves/valve/set", false],
    ["a shared group whose member was away", "$share/valves/valve/set", true]
  ])("%s", async (_, filter, isAway) => {
    const broker = await start()
    await expectTail(broker, broker, filter, isAway)
  })

  it("a message rule that republishes", async () => {
    const rule = `sql = 'SELECT payload FROM "valve/set"'\npublish_topic = "moved"\ntemplate = "\${payload}"`
    const broker = await start(`[message_rules.move]\n${rule}\npublish_qos = 1\n`)
    await expectTail(broker, broker, "moved", false)
  })

  it.each([["out", "5"], ["out", "3.1.1"], ["in", "5"], ["in", "3.1.1"]] as const)(
    "a bridge with direction %s and MQTT %s",
    async (direction, protocol) => {
      const remote = await start()
      const mappings = [{ filter: "valve/#", direction, qos: 1 }] as const
      const local = await start(bridgeSettings("emqttd", { name: "b", port: remote.link.port, protocol, mappings }))
      const [near, far] = direction === "out" ? [local, remote] : [remote, local]
      const [probe, sender] = [await connect(far, "probe"), await connect(near, "sender")]
      await probe.subscribe("valve/probe")
      await sender.publish("valve/probe", "up", { qos: 1, retain: true })
      await probe.receive("publish")
      await expectTail(near, far, "valve/set", false)
    }
  )
})

describe("staleRepeats", () => {
  it.each([["1 2 1 2 3", []], ["1 2 2 3", []], ["1 3", []], ["1 2 1 3", ["1 after 2"]], ["1 2 3 2", ["2 after 3"]]])(
    "of %s",
    (arrivals, stale) => expect(staleRepeats(arrivals.split(" "), ["1", "2", "3"])).toEqual(stale)
  )
})
