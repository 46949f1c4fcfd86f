// Two brokers with a bridge between them, for tests of retained states. Either can restart, and the link can fail. The
// topics `out/…`, `in/…` and `both/…` cross the bridge in these directions. Everything ends with the test.
import { onTestFinished } from "vitest"
import { BridgeSession } from "../../../../src/broker/session/bridges/BridgeSession.ts"
import { bridgeClientId } from "../../../../src/config/sessionIds.ts"
import type { Settings } from "../../../../src/config/Settings.ts"
import { RemoteConnection } from "../../../../src/features/bridges/RemoteConnection.ts"
import { BridgesService } from "../../../../src/features/bridges/BridgesService.ts"
import type { BridgeSettings } from "../../../../src/features/bridges/settings/bridges.ts"
import { bridgeSettings } from "../../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { Relay } from "../../../support/Relay.ts"

export const directions = ["out", "in", "both"] as const
const clientId = "near"

export class StateBrokers {
  readonly near: DurableBroker
  readonly far: DurableBroker
  readonly link: Relay

  private constructor(link: Relay, bridge: Partial<BridgeSettings>, queue: Partial<Settings["queue"]>) {
    const topics = directions.map((direction) => ({ filter: `${direction}/#`, direction, qos: 2 as const }))
    const more = { clientId, retryMaxMillis: 100, ...bridge }
    const bridges = [bridgeSettings("far", `mqtt://127.0.0.1:${link.port}`, topics, more)]
    this.link = link
    this.far = new DurableBroker((all) => ({ ...all, queue: { ...all.queue, ...queue } }))
    this.near = new DurableBroker((all) => ({ ...all, bridges, queue: { ...all.queue, ...queue } }))
  }

  static async start(
    bridge: Partial<BridgeSettings> = {},
    queue: Partial<Settings["queue"]> = {}
  ): Promise<StateBrokers> {
    const brokers = new StateBrokers(await Relay.start(), bridge, queue)
    const { far, link, near } = brokers
    onTestFinished(async () => {
      link.close()
      await near.stop()
      await far.stop()
    })
    await far.start()
    link.target = far.broker.addresses[0]?.port
    await near.start()
    await brokers.caughtUp()
    return brokers
  }

  private get connection() {
    return this.near.broker.extensions.get(BridgesService)?.list()[0]?.connections[0]
  }

  async restart(broker: DurableBroker): Promise<void> {
    if (broker === this.far) this.link.target = undefined
    await broker.restart()
    this.link.target = this.far.broker.addresses[0]?.port
  }

  /** Ends the connection of the bridge, and loses what was on its way. */
  async cut(): Promise<void> {
    this.link.refuse()
    await eventually("the bridge has no connection", () => this.connection?.state !== "connected")
  }

  /** Cuts the link, and makes the far broker forget the session of the bridge. */
  async loseSession(): Promise<void> {
    await this.cut()
    await (await this.far.connect(5, { clientId })).disconnect()
  }

  /** True if the bridge has compared the states, and no message waits for a connected client. */
  get hasCaughtUp(): boolean {
    const isIdle = ({ broker: { sessions } }: DurableBroker) =>
      [...sessions.all()].every(({ client, inbox, pending }) => client === null || pending + inbox.messageCount === 0)
    const { client } = this.near.broker.sessions.get(bridgeClientId("far", 0, "")) ?? {}
    const isOver = client instanceof RemoteConnection && client.translation.catchUp?.isOver === true
    return isOver && isIdle(this.near) && isIdle(this.far)
  }

  /** Restores the link first. */
  caughtUp(): Promise<void> {
    this.link.restore()
    return eventually("the bridge has caught up", () => this.hasCaughtUp)
  }
}

/** Waits until the bridge "far" knows that the far broker has read all values of `out/…` and `both/…`. */
export const confirmed = (near: DurableBroker): Promise<void> =>
  eventually("all values are confirmed", () => {
    const session = near.broker.sessions.get(bridgeClientId("far", 0, ""))
    if (!(session instanceof BridgeSession) || session.confirmed.isSessionLost) return false
    return [...session.allRetained()].every((one) => one === undefined || one.receivedAt < session.unconfirmedSince)
  })

/** An empty value deletes the topic. */
export const retain = async (broker: DurableBroker, topic: string, value: string, qos: 0 | 1 | 2 = 0) => {
  const client = await broker.connect(5)
  await client.publish(topic, value, { qos, retain: true })
  await client.disconnect()
}

/** Empty if the topic has no retained message. */
export const valueOf = ({ broker }: DurableBroker, topic: string): string =>
  String(broker.services.retainer.get(topic)?.payload ?? "")
