import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { limitReached } from "../../../../src/broker/listener/alerts.ts"
import { clockInDoubt, clockNotSet, clockStepped, partDown } from "../../../../src/manage/node/alerts.ts"
import { defect } from "../../../../src/metrics/generalAlerts.ts"
import { abandonedQueue, keptQueue, longQueue, sessionExpiring } from "../../../../src/broker/session/alerts.ts"
import { receiverFull } from "../../../../src/broker/publish/alerts.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { bridgeSettings } from "../../../support/bridgedBrokers.ts"
import { eventually } from "../../../support/eventually.ts"
import type { Cause, Scene } from "../Cause.ts"
import { leave, publish, resume, withToml } from "../losing.ts"

const day = 86_400_000

const fillQueue = async ({ start }: Scene, capacity = 1_000, isAway = true) => {
  const inner = await start((all) => ({ ...all, queue: { ...all.queue, capacity } }))
  const properties = { sessionExpiryInterval: 30 * 86_400 }
  const sleeper = await inner.connect(5, { clientId: "sleeper", clean: false, properties })
  await sleeper.subscribe("t", 1)
  if (isAway) await sleeper.disconnect()
  const publisher = await inner.connect(4)
  for (let messageId = 1; messageId <= 500; messageId++) {
    publisher.send({ cmd: "publish", topic: "t", payload: "x", qos: 1, messageId })
  }
  const end = () => adminCall(inner, "DELETE", "/api/v1/sessions/sleeper")
  return { subject: "sleeper", count: 500, message: /^500 messages wait, because the client is away/, end }
}

const stayAway = (filter: string) => async ({ pass, start }: Scene) => {
  const node = await start()
  await leave(node, filter)
  await publish(node, 2)
  await pass(84 * day)
  return { subject: filter === "t" ? "reader" : filter, count: 2, message: /in 6 days/, end: () => resume(node) }
}

export const causes: ReadonlyArray<Cause> = [{
  kind: defect,
  cause: async ({ start }) => {
    const { scheduler } = (await start()).broker.services
    scheduler.enqueue({ run: () => assert.fail("a bug") })
    return { count: 1 }
  }
}, {
  kind: partDown,
  cause: async ({ start }) => {
    const { broker } = await start()
    let isBroken = true
    const run = Effect.suspend(() => isBroken ? Effect.die("a bug") : Effect.never)
    broker.listeners["options"].root.startChild({ id: "a part", kind: "worker", restart: "permanent", start: run })
    return { message: /a part is restarting/, end: () => isBroken = false }
  }
}, {
  // All tests of a process share its system clock. test/product/state/contract.long.test.ts changes that of a broker process.
  kind: clockNotSet,
  cause: async ({ start }) => {
    const { clock } = (await start()).broker.services.scheduler
    let isSet = false
    Object.defineProperty(clock, "isSystemSet", { get: () => isSet })
    return { message: /^It is not set/, end: () => isSet = true }
  }
}, {
  kind: clockStepped,
  cause: async ({ pass, start }) => {
    const { clock } = (await start()).broker.services.scheduler
    // The system clock does not follow, so this looks like a step. The later ones of this test must not count.
    await pass(60_000)
    await eventually("the broker sees the step", () => clock.lastStep !== undefined)
    const { lastStep } = clock
    Object.defineProperty(clock, "lastStep", { get: () => lastStep, set: () => {} })
    return { message: /^It was set back by 60 seconds/, end: () => pass(day) }
  }
}, {
  // test/broker/futureDate.test.ts starts a broker with a wrong date.
  kind: clockInDoubt,
  cause: async ({ pass, start }) => {
    const node = await start()
    await leave(node)
    await publish(node, 2)
    node.session("reader").expiresAt -= 100 * day
    node.broker.services.scheduler.clock.downtimes.begin([], 100 * day)
    return { message: /stopped for 100 days.* 12 hours more/, end: () => pass(day) }
  }
}, {
  kind: sessionExpiring,
  cause: stayAway("t")
}, {
  kind: sessionExpiring,
  name: "a group",
  cause: stayAway("$share/g/t")
}, {
  kind: sessionExpiring,
  name: "a session of one day",
  cause: async ({ pass, start }) => {
    const node = await start()
    await leave(node, "t", 5, { properties: { sessionExpiryInterval: 86_400 } })
    await publish(node, 2)
    await pass(day * 13 / 24)
    return { subject: "reader", count: 2, message: /in 11 hours/, end: () => resume(node) }
  }
}, {
  kind: receiverFull,
  cause: async ({ start }) => {
    const node = await start(withToml("queue.capacity = 10"))
    await leave(node, "$share/g/t")
    const publisher = await node.connect(5)
    for (let sent = 0; sent < 12; sent++) await publisher.publish("t", "job", { qos: 1 })
    return { subject: "$share/g/t", count: 2 }
  }
}, {
  kind: limitReached,
  cause: async ({ pass, start }) => {
    const { connect } = await start((all) => ({
      ...all,
      listeners: all.listeners.map((one) => ({ ...one, maxConnections: 1 }))
    }))
    const first = await connect(5, { keepalive: 0 })
    await connect(5).catch(() => {})
    const end = async () => {
      await first.disconnect()
      await pass(60_000)
    }
    return { subject: "listeners.tcp.max_connections", message: /^The broker has refused 1 client/, end }
  }
}, {
  kind: longQueue,
  cause: fillQueue
}, {
  kind: longQueue,
  name: "a collector that acknowledges late",
  cause: async (scene) => ({
    ...await fillQueue(scene, 1_000, false),
    message: /acknowledges late: .* the 32 in flight.* raise session\.max_inflight/
  })
}, {
  kind: keptQueue,
  cause: async ({ start }) => {
    const bridge = bridgeSettings("cloud", "mqtt://127.0.0.1", [{ filter: "t" }], { start: "manual" })
    const inner = await start((all) => ({ ...all, bridges: [bridge] }))
    await (await inner.connect(5)).publish("t", "x", { qos: 1 })
    await Effect.runPromise(inner.broker.reload({ ...inner.broker.currentSettings, bridges: [] }))
    return {
      subject: "bridge:cloud",
      count: 1,
      end: () => adminCall(inner, "DELETE", "/api/v1/queues/kept/bridge:cloud")
    }
  }
}, {
  kind: abandonedQueue,
  name: "a phone that is away",
  cause: (scene) => fillQueue(scene, 0)
}, {
  kind: abandonedQueue,
  cause: async (scene) => {
    const caused = await fillQueue(scene)
    await scene.pass(8 * day)
    return caused
  }
}]
