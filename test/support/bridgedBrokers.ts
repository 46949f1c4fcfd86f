// Runs several brokers in this process, with bridges between them. `settle` waits until no message is on its way. The
// brokers share one thread, so one look at all sessions gives an exact result for QoS 1 and 2.
import { Effect } from "effect"
import { TopicMappings } from "../../src/features/bridges/topics/TopicMappings.ts"
import {
  bridgeDefaults,
  type BridgeSettings,
  type BridgeTopic,
  bridgeTopicDefaults
} from "../../src/features/bridges/settings/bridges.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { eventually } from "./eventually.ts"
import { freePort } from "./freePort.ts"
import { type InnerBroker, startInnerBroker } from "./innerBroker.ts"
import type { PacketOf, TestClient } from "./TestClient.ts"
import { BridgesService } from "../../src/features/bridges/BridgesService.ts"

export interface Link {
  /** The bridge is in the settings of broker `from`. Brokers are numbered from 0; the remote may also be an address. */
  readonly from: number
  readonly to: number | string
  readonly topics: ReadonlyArray<Partial<BridgeTopic>>
  readonly more?: Partial<BridgeSettings>
}

const wholeTopic = (given: Partial<BridgeTopic>): BridgeTopic => ({ filter: "#", ...bridgeTopicDefaults, ...given })

export const bridgeSettings = (
  name: string,
  address: string,
  topics: ReadonlyArray<Partial<BridgeTopic>>,
  more: Partial<BridgeSettings> = {}
): BridgeSettings => ({
  ...bridgeDefaults,
  name,
  addresses: [address],
  retryMinMillis: 100,
  retryMaxMillis: 500,
  topics: topics.map(wholeTopic),
  ...more
})

export class BridgedBrokers {
  readonly brokers: Array<InnerBroker> = []
  readonly ports: Array<number> = []

  /** Sets the port of the next broker, for programs that need the port before that broker starts. */
  reserve(port: number): void {
    this.ports.push(port)
  }

  /** `before` runs after all brokers have started and before they get their bridges. */
  async start(
    count: number,
    links: ReadonlyArray<Link>,
    change: Partial<Settings> = {},
    before: () => Promise<void> = () => Promise.resolve()
  ): Promise<void> {
    while (this.ports.length < count) this.ports.push(await freePort())
    for (const port of this.ports) {
      this.brokers.push(
        await startInnerBroker((settings) => ({
          ...settings,
          ...change,
          log: { ...settings.log, level: "warning" },
          listeners: settings.listeners.map((listener) => ({ ...listener, port }))
        }))
      )
    }
    await before()
    await this.connect(links)
  }

  /** Replaces the bridges of all brokers. */
  async connect(links: ReadonlyArray<Link>): Promise<void> {
    for (const [from, { broker }] of this.brokers.entries()) {
      const bridges = links.flatMap(({ from: its, more = {}, to, topics }, index) => {
        const address = typeof to === "string" ? to : `mqtt://127.0.0.1:${this.ports[to]}`
        return its === from ? [bridgeSettings(`link${index}`, address, topics, more)] : []
      })
      await Effect.runPromise(broker.extensions.of(BridgesService).apply({ ...broker.services.settings, bridges }))
    }
    await eventually(
      "all bridges are connected",
      () =>
        this.brokers.every(({ broker }) =>
          (broker.extensions.get(BridgesService)?.list() ?? []).every(({ connections }) =>
            connections.every(({ state }) => state === "connected")
          )
        )
    )
    await eventually("all bridges have subscribed", () => links.every((link, index) => this.hasSubscribed(link, index)))
    await this.settle()
  }

  /** A bridge counts as connected before its remote has read the SUBSCRIBE. A remote with an address is not checked. */
  private hasSubscribed({ from, to, topics }: Link, index: number): boolean {
    if (typeof to === "string") return true
    const bridge = this.at(from).broker.extensions.get(BridgesService)?.list().find(({ name }) =>
      name === `link${index}`
    )
    const subscriptions = this.at(to).broker.sessions.get(bridge?.connections[0]?.clientId ?? "")?.subscriptions
    const { remoteFilters } = new TopicMappings(topics.map(wholeTopic))
    return [...remoteFilters.keys()].every((filter) => subscriptions?.get(filter) !== undefined)
  }

  at(index: number): InnerBroker {
    const broker = this.brokers[index]
    if (broker === undefined) throw new Error(`no broker ${index}`)
    return broker
  }

  settle(): Promise<void> {
    return eventually(
      "no message is on its way",
      () =>
        this.brokers.every(({ broker: { sessions } }) =>
          [...sessions.all()].every(({ inbox, pending }) => pending === 0 && inbox.messageCount === 0)
        )
    )
  }

  async stop(): Promise<void> {
    for (const broker of this.brokers) await broker.stop()
  }
}

/** Sends PINGREQ and returns the messages that arrive before the response. */
export const publishesOf = async (client: TestClient): Promise<ReadonlyArray<PacketOf<"publish">>> => {
  const found: Array<PacketOf<"publish">> = []
  client.send("c0 00")
  for (let packet = await client.next(); packet.cmd !== "pingresp"; packet = await client.next()) {
    if (packet.cmd === "publish") found.push(packet)
  }
  return found
}

export const payloadsOf = async (client: TestClient): Promise<ReadonlyArray<string>> =>
  (await publishesOf(client)).map(({ payload }) => String(payload)).sort()
