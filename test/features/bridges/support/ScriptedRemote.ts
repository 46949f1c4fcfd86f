// A broker with one bridge, whose remote broker the test plays packet by packet. Both end with the test.
import type { IConnackPacket } from "mqtt-packet"
import { onTestFinished } from "vitest"
import type { Settings } from "../../../../src/config/Settings.ts"
import type { BridgeSettings, BridgeTopic } from "../../../../src/features/bridges/settings/bridges.ts"
import { type Accepted, RemoteServers } from "../../../base/platform/RemoteServers.ts"
import { bridgeSettings } from "../../../support/bridgedBrokers.ts"
import { eventually } from "../../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { cut, type PacketOf, TestClient } from "../../../support/TestClient.ts"
import { BridgesService } from "../../../../src/features/bridges/BridgesService.ts"

export interface Played {
  readonly topics: ReadonlyArray<Partial<BridgeTopic>>
  readonly version?: 4 | 5
  readonly scheme?: "mqtt" | "ws"
  readonly bridge?: Partial<BridgeSettings>
  readonly connection?: Partial<Settings["connection"]>
  readonly change?: Partial<Settings>
}

/** The test may be slow with its responses. */
const patient = { connectTimeoutMillis: 600_000, answerTimeoutMillis: 600_000, keepAliveMillis: 1_100_000 }

type Connack = Partial<Omit<IConnackPacket, "cmd">>

export class ScriptedRemote {
  /** The CONNECT of the last connection. */
  connect: PacketOf<"connect"> | undefined
  broker: InnerBroker
  /** The bridge sends PINGREQ by a timer, so the test does not see it. Without a response, no value is confirmed. */
  respondsToPings = false
  private readonly waiting: Array<Accepted>
  private readonly version: 4 | 5

  private constructor(broker: InnerBroker, waiting: Array<Accepted>, version: 4 | 5) {
    this.broker = broker
    this.waiting = waiting
    this.version = version
  }

  static async start(
    { bridge, change, connection, scheme = "mqtt", topics, version = 5 }: Played
  ): Promise<ScriptedRemote> {
    const servers = new RemoteServers()
    const waiting: Array<Accepted> = []
    const { address } = await servers.listen(scheme, {}, (accepted) => void waiting.push(accepted))
    const more = { protocol: version === 5 ? "5" : "3.1.1", ...patient, ...bridge } as const
    const first = await startInnerBroker((settings) => ({
      ...settings,
      ...change,
      connection: { ...settings.connection, ...connection },
      bridges: [bridgeSettings("b", address, topics, more)]
    }))
    const remote = new ScriptedRemote(first, waiting, version)
    onTestFinished(async () => {
      servers.close()
      if (remote.broker !== first) await remote.broker.stop()
      await first.stop()
    })
    return remote
  }

  get status() {
    return this.broker.broker.extensions.get(BridgesService)?.list()[0]
  }

  /** The detail of the active alert of this kind. */
  alert(name: string): string | undefined {
    return this.broker.broker.services.log.alerts.active.find(({ kind }) => kind.name === name)?.detail
  }

  /** Starts the broker again with its data. */
  async restart(): Promise<void> {
    const { journal, settings } = this.broker.broker.services
    const batch = journal.barrier()
    await eventually("the store has all changes", () => journal.committed >= batch)
    await this.broker.end()
    this.broker = await startInnerBroker(() => settings)
  }

  /** Waits for the next connection and its CONNECT. */
  async next(): Promise<TestClient> {
    await eventually("the bridge connects", () => this.waiting.length > 0)
    const [accepted] = this.waiting.splice(0, 1)
    if (accepted === undefined) throw new Error("no connection")
    const link = await TestClient.over((events) => {
      void (async () => {
        let unread: Buffer = Buffer.alloc(0)
        for (let at = 0; !accepted.closed || at < accepted.receivedBytes;) {
          await accepted.until(() => accepted.receivedBytes > at || accepted.closed)
          const bytes = accepted.bytes.subarray(at)
          at += bytes.length
          unread = Buffer.concat([unread, bytes])
          for (let next = cut(unread); next !== undefined; next = cut(unread)) {
            unread = next.rest
            if (next.frame[0] !== 0xc0) events.data(next.frame)
            else if (this.respondsToPings) accepted.write(Buffer.from([0xd0, 0]))
          }
        }
        events.closed()
      })()
      return {
        write: (bytes) => accepted.write(Buffer.from(bytes)),
        end: () => accepted.end(""),
        destroy: () => void accepted.socket.destroy()
      }
    }, this.version)
    this.connect = await link.receive("connect")
    return link
  }

  /** Responds to the next CONNECT, by default with success and without a session. */
  async accept(connack: Connack = {}): Promise<TestClient> {
    const link = await this.next()
    link.send({ cmd: "connack", sessionPresent: false, reasonCode: 0, returnCode: 0, ...connack })
    return link
  }

  /** Also grants the SUBSCRIBE that follows. */
  async subscribed(connack: Connack = {}): Promise<TestClient> {
    const link = await this.accept(connack)
    const { messageId = 0, subscriptions } = await link.receive("subscribe")
    link.send({ cmd: "suback", messageId, granted: subscriptions.map(({ qos }) => qos) })
    return link
  }

  async subscriber(filter = "#"): Promise<TestClient> {
    const client = await this.broker.connect(5)
    await client.subscribe(filter, 0)
    return client
  }
}

export const publishPacket = (topic: string, payload: string, qos: 0 | 1 | 2, messageId = 1, retain = false) =>
  ({ cmd: "publish", topic, payload, qos, messageId, retain, dup: false }) as const
