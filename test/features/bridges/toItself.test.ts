// A bridge that gets its own messages back: from its own broker, or from a remote broker without the bridge bit.
import { expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { defaultListener } from "../../../src/config/Settings.ts"
import type { BridgeSettings } from "../../../src/features/bridges/settings/bridges.ts"
import { bridgeWarnings } from "../../../src/features/bridges/settings/bridgeWarnings.ts"
import { BridgedBrokers, bridgeSettings, payloadsOf } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

const renaming = [{ localPrefix: "old/", remotePrefix: "new/" }]

const toItself = async (more: Partial<BridgeSettings>) => {
  const port = await freePort()
  const broker = await startInnerBroker((settings) => ({
    ...settings,
    listeners: settings.listeners.map((listener) => ({ ...listener, port })),
    bridges: [bridgeSettings("rename", `mqtt://127.0.0.1:${port}`, renaming, more)]
  }))
  onTestFinished(broker.stop)
  return broker
}

it("renames topics within one broker with MQTT 3.1.1", async () => {
  const broker = await toItself({ protocol: "3.1.1" })
  const client = await broker.connect(5)
  await client.subscribe("new/#", 0)
  await (await broker.connect(5)).publish("old/door", "open", { qos: 1 })
  await client.receive("publish", { topic: "new/door", payload: "open" })
})

it("says in its state and in the log that this cannot work with MQTT 5", async () => {
  const { broker, lines } = await toItself({ clientId: "far" })
  const advice = `write protocol = "3.1.1"`
  await eventually(
    "the failure",
    () => broker.extensions.get(BridgesService)?.list()[0]?.connections[0]?.failure.includes(advice) === true
  )
  expect(lines.filter((line) => line.startsWith("bridge not connected")).at(-1)).toContain("its own broker")
  expect(lines.filter((line) => line.startsWith("bridge connected"))).toEqual([])
})

it("is warned of by the check of the settings", () => {
  const warnings = (bound: string, address: string, more: Partial<BridgeSettings> = {}) =>
    bridgeWarnings({
      ...defaultSettings,
      listeners: [{ ...defaultListener, address: bound, port: 1883 }],
      bridges: [bridgeSettings("rename", address, renaming, more)]
    })
  expect(warnings("0.0.0.0", "mqtt://localhost")).toEqual([
    expect.stringContaining("the remote broker is this broker itself")
  ])
  expect(warnings("127.0.0.1", "mqtt://127.0.0.1:1883")).toHaveLength(1)
  expect(warnings("127.0.0.1", "mqtt://127.0.0.2")).toEqual([])
  expect(warnings("0.0.0.0", "mqtt://localhost:1884")).toEqual([])
  expect(warnings("0.0.0.0", "mqtt://broker.example")).toEqual([])
  expect(warnings("0.0.0.0", "mqtt://localhost", { protocol: "3.1.1" })).toEqual([])
})

it.each([[false, ["probe"]], [true, []]])(
  "gets its own messages back with bridge_bit = %s",
  async (bridgeBit, echo) => {
    const net = new BridgedBrokers()
    onTestFinished(() => net.stop())
    const topics = [
      { filter: "", localPrefix: "probe", remotePrefix: "gateway" },
      { filter: "", localPrefix: "alive", remotePrefix: "gateway", direction: "in" }
    ] as const
    await net.start(2, [{ from: 0, to: 1, topics, more: { protocol: "3.1.1", bridgeBit } }])
    const client = await net.at(0).connect(5)
    await client.subscribe("alive", 0)
    await (await net.at(0).connect(5)).publish("probe", "probe", { qos: 1 })
    await net.settle()
    expect(await payloadsOf(client)).toEqual(echo)
  }
)
