// A broker with every entrance open, for the tests of this folder. The user ann comes through the listener "tcp" or
// over HTTP. An observer on another listener sees each message that gets in.
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { BridgeSettings } from "../../../src/features/bridges/settings/bridges.ts"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import { streamDefaults } from "../../../src/config/sections/streams.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { publishAcknowledged, PublishQueue } from "../../../src/broker/publish/PublishQueue.ts"
import { brokerSource } from "../../../src/broker/publish/Source.ts"
import { eventually } from "../../support/eventually.ts"
import { type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { type ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

export interface Setup {
  /** `directory` has the files. */
  readonly change?: (settings: Settings, directory: string) => Settings
  /** The text of each file by its name. Those that end with .js are plugins. */
  readonly files?: Readonly<Record<string, string>>
}

export interface Seen {
  readonly topic: string
  readonly payload: string
}

export const ann = { username: "ann", password: Buffer.from("secret") } as const

/** This plugin and the rule of the site make the message that an order describes. */
const maker = `export default { api: 1, topics: ["order/plugin", "order/change"], hooks: { onMessage(message, context) {
  const { topic, text } = message.json()
  if (message.topic === "order/change") return { topic, payload: text }
  context.publish({ topic, payload: text })
} } }`

const rule = {
  ...messageRuleDefaults,
  name: "maker",
  sql: `SELECT payload.topic AS target, payload.text AS text FROM "order/rule"`,
  publishTopic: "${target}",
  template: "${text}"
}

/**
 * Publishes as the broker itself, which no limit and no access rule concerns. It waits for the acknowledgement, because
 * a stream shows only committed messages.
 */
export const inject = ({ broker: { services } }: InnerBroker, topic: string, text: string, retain = false) =>
  new Promise<void>((resolve) =>
    services.scheduler.enqueue({
      run: () => {
        const { now } = services.scheduler
        const payload = Buffer.from(text)
        const message = Message.make({ topic, payload, qos: 1, retain, publisher: "", properties: null, now })
        publishAcknowledged(services, new PublishQueue(services, brokerSource, 1), message, () => resolve())
      }
    })
  )

/** Returns what a subscriber has got before the message with this payload. */
export const readUntil = async (subscriber: TestClient, last: string): Promise<ReadonlyArray<Seen>> => {
  const seen: Array<Seen> = []
  for (;;) {
    const { payload, topic } = await subscriber.receive("publish")
    if (String(payload) === last) return seen
    seen.push({ topic, payload: String(payload) })
  }
}

/** Connects a superuser without a mount point. */
export const connectObserver = async (
  { broker }: InnerBroker,
  clientId: string,
  more: ConnectOptions = {}
): Promise<TestClient> =>
  (await TestClient.open(broker.addresses[1]?.port ?? 0, 5)).connect({ ...ann, username: "root", clientId, ...more })

export class Site {
  readonly at: HttpBroker
  /** The other end of the bridges. It has no guards. */
  readonly remote: InnerBroker
  private readonly directory: string
  private readonly observer: TestClient
  private bridges = 0

  private constructor(at: HttpBroker, remote: InnerBroker, directory: string, observer: TestClient) {
    this.at = at
    this.remote = remote
    this.directory = directory
    this.observer = observer
  }

  static async start({ change = (same) => same, files }: Setup): Promise<Site> {
    const directory = mkdtempSync(join(tmpdir(), "emqttd-entrances-"))
    for (const [name, text] of Object.entries({ "maker.js": maker, ...files })) {
      writeFileSync(join(directory, name), text)
    }
    const at = await startHttpBroker((settings) =>
      change({
        ...settings,
        authentication: { ...settings.authentication, takeover: "anyone" },
        listeners: settings.listeners.flatMap((one) => [one, { ...one, name: "observers" }]),
        plugins: { ...settings.plugins, directory, timeLimitMillis: 30_000 },
        message_rules: [rule],
        rewrite: { rules: [{ action: "all", filter: "alias/#", pattern: "^alias/(.+)$", to: "$1" }] },
        streams: [{ ...streamDefaults, name: "all", filters: ["#"] }]
      }, directory)
    )
    const remote = await startInnerBrokerWithoutStore((settings) => ({
      ...settings,
      connection: { ...settings.connection, maxTopicLevels: 1_000 },
      listeners: settings.listeners.map((one) => ({ ...one, type: "tcp" }))
    }))
    await adminCall(at, "POST", "/api/v1/users/", { name: "root", password: "secret", superuser: true })
    const observer = await connectObserver(at, "observer")
    await observer.subscribe("#")
    return new Site(at, remote, directory, observer)
  }

  /** Returns the messages that got in since the last call. */
  async seen(): Promise<ReadonlyArray<Seen>> {
    await eventually("no delayed message waits", () => this.at.broker.services.delayed.size === 0)
    await inject(this.at, "end", "the end")
    return readUntil(this.observer, "the end")
  }

  /** Runs with a new bridge of the user ann, which has no queue or session from an earlier one. */
  async withBridge<A>(make: (name: string, address: string) => BridgeSettings, run: () => Promise<A>): Promise<A> {
    const { broker } = this.at
    const bridge = make(`b${++this.bridges}`, `mqtt://127.0.0.1:${this.remote.broker.addresses[0]?.port}`)
    await Effect.runPromise(
      broker.extensions.of(BridgesService).apply({ ...broker.currentSettings, bridges: [{ ...bridge, user: "ann" }] })
    )
    try {
      return await run()
    } finally {
      await Effect.runPromise(broker.extensions.of(BridgesService).apply(broker.currentSettings))
    }
  }

  async stop(): Promise<void> {
    this.observer.drop()
    await this.at.stop()
    await this.remote.stop()
    rmSync(this.directory, { recursive: true, force: true })
  }
}
