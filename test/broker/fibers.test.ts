// Every connection and every session is an Effect fiber. The tests keep each fiber that an actor has started, and ask
// the fibers themselves whether they live. So they do not depend on anything that the broker counts.
import { Cause, Effect, Exit, Fiber } from "effect"
import { afterEach, assert, beforeEach, describe, it, vi } from "vitest"
import { Connection } from "../../src/broker/connection/Connection.ts"
import { Actor } from "../../src/base/otp/Actor.ts"
import { Session } from "../../src/broker/session/Session.ts"
import { eventually } from "../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import type { ConnectOptions } from "../support/TestClient.ts"

const lives = vi.spyOn(Actor.prototype, "live").mock

/** The fibers of these actors that have not exited. */
const living = (isWanted: (actor: unknown) => boolean): Array<Fiber.Fiber<void>> =>
  lives.results.filter((_, index) => isWanted(lives.contexts[index])).map(({ value }) => value)
    .filter((fiber) => Fiber.isFiber(fiber) && fiber.pollUnsafe() === undefined)

const ofClients = () => living((actor) => actor instanceof Connection || actor instanceof Session)

const fiberOf = (actor: Actor): Fiber.Fiber<void> => {
  const fibers = living((one) => one === actor)
  assert.lengthOf(fibers, 1)
  return fibers[0] as Fiber.Fiber<void>
}

let inner: InnerBroker
beforeEach(async () => void (inner = await startInnerBroker()))
afterEach(() => inner.stop())

const durable = { clean: false, properties: { sessionExpiryInterval: 3600 } }
const will = { topic: "will", payload: "gone", qos: 0, retain: false } as const

const connect = async (clientId: string, options: ConnectOptions = {}) => {
  const client = await inner.connect(5, { clientId, ...options })
  const session = inner.session(clientId)
  assert.instanceOf(session.client, Connection)
  return { client, connection: fiberOf(session.client), session: fiberOf(session) }
}

const exitOf = (fiber: Fiber.Fiber<void>) => Effect.runPromise(Fiber.await(fiber))

const watchWill = async () => {
  const watcher = await inner.connect(5)
  await watcher.subscribe(will.topic)
  return watcher
}

describe("the fibers of clients", () => {
  it("each connection and each session has one living fiber, from its start to its end", async () => {
    await inner.open()
    await eventually("a socket without CONNECT has a fiber", () => ofClients().length === 1)
    const clients = []
    for (let index = 0; index < 50; index++) clients.push(await inner.connect(5, index < 20 ? durable : {}))
    const fibers = ofClients()
    assert.lengthOf(fibers, 1 + 50 + 50)

    for (const client of clients) await client.disconnect()
    await eventually("the durable sessions are left", () => ofClients().length === 1 + 20)
    assert.lengthOf(fibers.filter((fiber) => fiber.pollUnsafe() === Exit.void), 50 + 30)
    assert.strictEqual(inner.broker.sessions.clientCount, 20)

    await inner.end()
    assert.isEmpty(ofClients())
  })

  it("a take-over ends the fiber of the old connection, and the session keeps its fiber", async () => {
    const first = await connect("twice", durable)
    const second = await connect("twice", durable)
    await first.client.expectRefused(0x8e)
    assert.deepStrictEqual(await exitOf(first.connection), Exit.void)
    assert.sameMembers(ofClients(), [first.session, second.connection])
  })

  it("a crash is the defect of the fiber, and the session goes on in a new one", async () => {
    const { client, connection, session } = await connect("crashes", durable)
    inner.session("crashes").crash("a defect")
    const exit = session.pollUnsafe()
    assert.strictEqual(exit?._tag === "Failure" && Cause.squash(exit.cause), "a defect")
    await client.expectRefused(0x83)
    await exitOf(connection)
    assert.lengthOf(ofClients(), 1)
    assert.isFalse(inner.session("crashes").ended)
  })

  it("interrupting a connection closes its socket and publishes its will", async () => {
    const watcher = await watchWill()
    const { client, connection, session } = await connect("cut", { will, ...durable })
    await Effect.runPromise(Fiber.interrupt(connection))
    await client.expectClosed()
    await watcher.receive("publish", { topic: will.topic })
    await eventually("the slot is free", () => inner.broker.connections === 1)
    assert.isFalse(inner.session("cut").connected)
    assert.isUndefined(session.pollUnsafe())
  })

  it("interrupting a session disconnects its client, publishes its will and removes it everywhere", async () => {
    const watcher = await watchWill()
    const { client, connection, session } = await connect("ends", { will, ...durable })
    await client.subscribe("news")
    await Effect.runPromise(Fiber.interrupt(session))
    await client.expectRefused(0x98)
    await watcher.receive("publish", { topic: will.topic })
    await exitOf(connection)
    assert.isUndefined(inner.broker.sessions.get("ends"))
    assert.strictEqual(inner.broker.counters.sessions_ended_total, 1)
    assert.lengthOf(inner.broker.tree().children.find(({ name }) => name === "sessions")?.children ?? [], 1)
    watcher.send({ cmd: "publish", topic: "news", payload: "x", qos: 1, messageId: 1, dup: false, retain: false })
    await watcher.receive("puback", { reasonCode: 0x10 })
  })

  it("the store forgets an interrupted session, and keeps one that stops with the broker", async () => {
    const first = inner
    await connect("stays", durable)
    await Effect.runPromise(Fiber.interrupt((await connect("ends", durable)).session))
    await Effect.runPromise(first.broker.shutdown)
    await first.end()
    inner = await startInnerBroker((settings) => ({ ...settings, node: first.broker.currentSettings.node }))
    assert.deepStrictEqual([...inner.broker.sessions.clientIds()], ["stays"])
    await inner.end()
    await first.stop()
  })

  it("a session whose clean-up throws is reported, and leaves no fiber behind", async () => {
    const { client, connection, session } = await connect("throws")
    await client.subscribe("news")
    inner.broker.services.router.removeSubscriber = () => {
      throw new Error("cannot clean up")
    }
    await client.disconnect()
    assert.isTrue(Exit.hasDies(await exitOf(session)))
    await exitOf(connection)
    assert.isEmpty(ofClients())
    assert.isTrue(inner.lines.some((line) => line.includes("cannot clean up")))
  })
})
