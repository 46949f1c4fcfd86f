// A bridge with several connections: each message goes over one of them, and each publisher's messages keep their order, also
// while the number of connections changes or the bridge leaves the settings and comes back.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import {
  bridgeDefaults,
  type BridgeTopic,
  bridgeTopicDefaults
} from "../../../src/features/bridges/settings/bridges.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { jumpHash } from "../../../src/broker/session/bridges/BridgeSpread.ts"
import { check, nothing } from "../../cluster/History.ts"
import { Publisher, Subscriber } from "../../product/crash/clients.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

const topic = (given: Partial<BridgeTopic>): BridgeTopic => ({
  ...bridgeTopicDefaults,
  filter: "load/#",
  qos: 2,
  ...given
})

class Bridged {
  readonly far = new DurableBroker()
  readonly here = new DurableBroker((settings) => this.withBridges(settings))
  readonly subscriber = new Subscriber("far-away")
  readonly publishers = Array.from({ length: 12 }, (_, index) => new Publisher(`p${index}`, index % 2 === 0 ? 1 : 2))
  topics = [topic({})]
  connections = 1
  /** False: the settings do not have the bridge. */
  isThere = true

  private withBridges(settings: Settings): Settings {
    const addresses = [`mqtt://127.0.0.1:${this.far.broker.addresses[0]?.port}`]
    const { connections, topics } = this
    const bridge = { ...bridgeDefaults, name: "far", addresses, connections, topics, retryMinMillis: 100 }
    return { ...settings, bridges: this.isThere ? [bridge] : [] }
  }

  async start(): Promise<void> {
    await this.far.start()
    await this.subscriber.connect(this.far.broker.addresses[0]?.port ?? 0)
    await this.subscriber.subscribe("load/#", 2)
    await this.here.start()
    await this.connect()
  }

  /** The publishers come to the broker with the bridge. */
  async connect(): Promise<void> {
    for (const publisher of this.publishers) await publisher.connect(this.here.broker.addresses[0]?.port ?? 0)
  }

  async restart(): Promise<void> {
    for (const { client } of this.publishers) client?.drop()
    await this.here.restart()
    await this.connect()
  }

  reload(): Promise<unknown> {
    const { broker } = this.here
    return Effect.runPromise(broker.reload(this.withBridges(broker.currentSettings)))
  }

  order(order: "started" | "stopped"): void {
    assert.isTrue(this.here.broker.extensions.get(BridgesService)?.order("far", order))
  }

  async publish(count: number): Promise<void> {
    for (const publisher of this.publishers) for (let left = count; left > 0; left--) publisher.one()
    for (const publisher of this.publishers) await publisher.idle()
  }

  get statuses() {
    return this.here.broker.extensions.get(BridgesService)?.list()[0]?.connections ?? []
  }

  connected(count: number): Promise<void> {
    return eventually(
      `${count} connections`,
      () => this.statuses.length === count && this.statuses.every(({ state }) => state === "connected")
    )
  }

  /** All that was acknowledged has come to the remote broker once, in the order of each publisher. */
  async whole(): Promise<void> {
    const pending = this.publishers.flatMap(({ acknowledged }) => [...acknowledged])
    assert.isTrue(await this.subscriber.seen(pending, 20_000))
    const { name, order: payloads } = this.subscriber
    assert.deepStrictEqual(check(this.publishers, [{ name, payloads, grantedQoS: 2 }]), nothing)
  }

  async stop(): Promise<void> {
    for (const { client } of [...this.publishers, this.subscriber]) client?.drop()
    await this.here.stop()
    await this.far.stop()
  }
}

let bridged: Bridged
beforeEach(() => {
  bridged = new Bridged()
})
afterEach(() => bridged.stop())

describe("a bridge with several connections", () => {
  it("sends the messages of a publisher over one of them, and all are used", async () => {
    bridged.connections = 4
    await bridged.start()
    await bridged.connected(4)
    bridged.order("stopped")
    await bridged.publish(5)
    assert.isTrue(bridged.statuses.every(({ queuedMessages }) => queuedMessages > 0))
    assert.strictEqual(bridged.statuses.reduce((sum, { queuedMessages }) => sum + queuedMessages, 0), 60)
    bridged.order("started")
    await bridged.publish(5)
    await bridged.whole()
  })

  it("sends nothing back that came from the remote broker", async () => {
    bridged.connections = 3
    bridged.topics = [topic({ direction: "both" })]
    await bridged.start()
    await bridged.connected(3)
    const there = new Publisher("there", 2)
    await there.connect(bridged.far.broker.addresses[0]?.port ?? 0)
    const here = new Subscriber("here")
    await here.connect(bridged.here.broker.addresses[0]?.port ?? 0)
    await here.subscribe("load/#", 2)
    for (let count = 0; count < 10; count++) there.one()
    await there.idle()
    assert.isTrue(await here.seen([...there.acknowledged], 20_000))
    assert.isTrue(bridged.statuses.every(({ queuedMessages }) => queuedMessages === 0))
    await bridged.publish(1)
    await bridged.whole()
    assert.strictEqual(bridged.subscriber.order.filter((payload) => payload.startsWith("there:")).length, 10)
    for (const { client } of [there, here]) client?.drop()
  })

  it("sends each retained message over one of them", async () => {
    bridged.connections = 3
    bridged.isThere = false
    await bridged.start()
    const client = await bridged.here.connect(5, { clientId: "retaining" })
    for (let count = 0; count < 10; count++) {
      await client.publish(`load/${count}`, `r:${count}`, { qos: 1, retain: true })
    }
    bridged.isThere = true
    await bridged.reload()
    await bridged.connected(3)
    assert.isTrue(await bridged.subscriber.seen(Array.from({ length: 10 }, (_, count) => `r:${count}`), 20_000))
    await bridged.publish(1)
    await bridged.whole()
    assert.strictEqual(
      bridged.here.broker.extensions.get(BridgesService)?.list()[0]?.messagesOut,
      10 + bridged.publishers.length
    )
  })

  it.each(["reload", "restart"] as const)(
    "loses nothing and keeps the order if there are more after a %s",
    async (how) => {
      await bridged.start()
      await bridged.connected(1)
      bridged.order("stopped")
      await bridged.publish(10)
      bridged.connections = 4
      await bridged[how]()
      await bridged.publish(10)
      bridged.order("started")
      await bridged.whole()
      await bridged.connected(4)
      await bridged.publish(5)
      await bridged.whole()
    }
  )

  it.each(["reload", "restart"] as const)(
    "loses nothing and keeps the order if there are fewer after a %s",
    async (how) => {
      bridged.connections = 4
      await bridged.start()
      await bridged.connected(4)
      bridged.order("stopped")
      await bridged.publish(10)
      bridged.connections = 1
      await bridged[how]()
      await bridged.publish(10)
      assert.lengthOf(bridged.statuses, 4)
      bridged.order("started")
      await bridged.whole()
      await bridged.connected(1)
      await bridged.publish(5)
      await bridged.whole()
      await eventually("one session", () => bridged.here.broker.sessions.get("bridge:far:2") === undefined)
    }
  )
})

describe("a bridge that is not in the settings any more", () => {
  it.each(["reload", "restart"] as const)(
    "gets no new messages after a %s, and delivers the others when it is back",
    async (how) => {
      bridged.connections = 2
      await bridged.start()
      await bridged.connected(2)
      bridged.order("stopped")
      await bridged.publish(10)
      bridged.isThere = false
      await bridged[how]()
      const session = () => bridged.here.broker.sessions.get("bridge:far")
      const days = 0xffff_fffe * 1000
      await eventually(
        "a session that expires",
        () => session()?.expiryMillis === days && session()?.connected === false
      )
      const pending = session()?.pending
      const missed = new Publisher("missed", 1)
      await missed.connect(bridged.here.broker.addresses[0]?.port ?? 0)
      missed.one()
      await missed.idle()
      missed.client?.drop()
      assert.strictEqual(session()?.pending, pending)
      // A further start keeps the session.
      const expiresAt = session()?.details.expiresAt ?? 0
      assert.isAtLeast(expiresAt, bridged.here.broker.services.scheduler.now + days - 60_000)
      bridged.isThere = true
      await bridged[how]()
      await bridged.connected(2)
      assert.strictEqual(session()?.expiryMillis, Infinity)
      await bridged.publish(5)
      await bridged.whole()
      assert.notInclude(bridged.subscriber.order, "missed:1")
    }
  )
})

describe("jumpHash", () => {
  it("spreads keys evenly, and moves only keys to a new number", () => {
    const keys = Array.from({ length: 10_000 }, (_, index) => `client-${index}`)
    for (let count = 1; count < 20; count++) {
      const sizes = new Array<number>(count + 1).fill(0)
      for (const key of keys) {
        const [before, after] = [jumpHash(key, count), jumpHash(key, count + 1)]
        assert.isTrue(after === before || after === count)
        sizes[after] = (sizes[after] ?? 0) + 1
      }
      const fair = keys.length / (count + 1)
      for (const size of sizes) assert.approximately(size, fair, 6 * Math.sqrt(fair))
    }
  })
})
