// Steps that the tests about lost messages share.
import type { Broker } from "../../../src/app/Broker.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { numbered } from "../../cluster/streamsOfMessages.ts"
import { publishMany } from "../../product/state/publishMany.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import type { ConnectOptions, TestClient, Version } from "../../support/TestClient.ts"

export const dayMillis = 86_400_000

export interface Node {
  readonly broker: Broker
  readonly connect: (version: Version, options?: ConnectOptions) => Promise<TestClient>
}

/** Takes these sections from `toml`, and keeps the rest of the test's settings. */
export const withToml = (toml: string) => (settings: Settings): Settings => {
  const [given, defaults] = [fromToml(toml)(settings).settings, fromToml()(settings).settings]
  const text = (value: unknown) => JSON.stringify(value)
  const changed = Object.entries(given).filter(([name, value]) => text(value) !== text(Reflect.get(defaults, name)))
  return { ...settings, ...Object.fromEntries(changed) }
}

export const resume = (node: Node, version: Version = 4, options: ConnectOptions = {}): Promise<TestClient> =>
  node.connect(version, { clientId: "reader", clean: false, keepalive: 0, ...options })

/** Leaves a persistent session behind. */
export const leave = async (node: Node, filter = "t", version: Version = 4, options: ConnectOptions = {}) => {
  const client = await resume(node, version, options)
  await client.subscribe(filter, 1)
  await client.disconnect()
  await eventually("the client has left", () => !node.broker.sessions.get(options.clientId ?? "reader")?.connected)
}

/** Publishes to "t" with QoS 1, and returns when all messages are acknowledged. */
export const publish = async (node: Node, count: number, bytes = 0, version: Version = 5): Promise<void> => {
  const publisher = await node.connect(version, { clientId: "publisher" })
  const payloads = numbered("", count).map((payload) => payload.padEnd(bytes))
  for (let at = 0; at < count; at += 50) await publishMany(publisher, "t", payloads.slice(at, at + 50))
  await publisher.disconnect()
}

/** Takes the messages of `publish` up to the last one, and returns how many were missing. */
export const countMissing = async (reader: TestClient, published: number): Promise<number> => {
  for (let received = 1;; received++) {
    const packet = await reader.receive("publish")
    await reader.acknowledge(packet)
    if (Number(String(packet.payload)) === published - 1) return published - received
  }
}
