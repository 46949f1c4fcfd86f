// Scripted moves of a long queue, with pages of four messages. scenarios.ts plays them with both ownerships.
import assert from "node:assert/strict"
import type { Client } from "./Client.ts"
import type { Machine } from "./Machine.ts"
import { scaleDown } from "./platform.ts"
import type { Stage } from "./Stage.ts"
import { storedIn } from "./storedDeliveries.ts"

const queueLength = 24

/** The publisher stays on c. Its messages are numbered, and every other one has QoS 2. */
const begin = async (stage: Stage) => {
  scaleDown("pages")
  const [client, publisher] = [Object.assign(stage.client(), { topicFilter: "data" }), stage.client("pub0")]
  await stage.visit(client, stage.a)
  await stage.visit(publisher, stage.c)
  let published = 0
  const publish = (count: number) => {
    for (; count > 0; count--) publisher.publish("data", String(++published), published % 2 === 0 ? 2 : 1)
  }
  const fill = async (count = queueLength) => {
    client.leave("disconnect")
    await stage.world.advance(100)
    publish(count)
    await until(stage, () => publisher.isIdle)
  }
  const numbers = () => client.received.map(({ payload }) => Number(payload))
  const assertComplete = async () => {
    await until(stage, () => new Set(numbers()).size === published)
    await stage.world.advance(2_000)
    assert.deepEqual([...new Set(numbers())], Array.from({ length: published }, (_, at) => at + 1))
    assert.equal(numbers().filter((one) => one % 2 === 0).length, published >> 1, "QoS 2 messages have come twice")
    assert.deepEqual(stage.machines.flatMap(lossesOn), [])
  }
  const assertRecoverable = () => {
    const stores = stage.machines.map(({ disk, name }) => stage.database?.members.get(name).content ?? disk.content)
    const letters = stores.flatMap(storedIn).filter(({ row }) => row.deadLetters?.receiver === client.id)
    const found = new Set([...numbers(), ...letters.map(({ tail }) => Number(/\d+$/.exec(tail)[0]))])
    assert.deepEqual(Array.from({ length: published }, (_, at) => at + 1).filter((one) => !found.has(one)), [])
  }
  return { client, publisher, publish, fill, numbers, assertComplete, assertRecoverable }
}

const until = async ({ world }: Stage, isDone: () => boolean, step = 20, millis = 100_000): Promise<void> => {
  for (const end = world.now + millis; !isDone(); await world.advance(step)) assert.ok(world.now < end, `not ${isDone}`)
}

const lossesOn = ({ broker }: Machine) =>
  broker?.services.log.alerts.active.filter(({ kind }) => kind.name === "move_incomplete").map(({ count }) => count) ??
    []

/** Lets time pass until the machine has taken this number of pages after the first part. */
const untilPage = async (stage: Stage, { broker }: Machine, pages: number): Promise<void> => {
  const { arrivals } = broker.clusteredNode.takeover
  let seen = -1
  arrivals.onPart = (peer, part) => {
    if (part.deliveries.length > 0) seen++
    Object.getPrototypeOf(arrivals).onPart.call(arrivals, peer, part)
  }
  await until(stage, () => seen >= pages, 0.2, 10_000)
  delete arrivals.onPart
}

const slowDown = ({ database, machines }: Stage, millis: number): void => {
  for (const { disk, name } of machines) {
    disk.slowness = millis
    database?.server.slowness.set(name, millis)
  }
}

const stayOn = ({ world }: Stage, client: Client, { name }: Machine) => {
  const keep = () => {
    if (client.socket === undefined) client.connect(name)
    event = world.after(1_500, keep)
  }
  let event = world.after(0, keep)
  return () => event.run = null
}

const crashAtEachPage = (victim: "sender" | "receiver") => async (stage: Stage) => {
  const { assertComplete, client, fill, publish } = await begin(stage)
  for (let page = 0, [from, to] = [stage.a, stage.b]; page < queueLength / 4; page++, [from, to] = [to, from]) {
    await fill()
    const leave = stayOn(stage, client, to)
    await untilPage(stage, to, page)
    // Before its barrier, the order of an interrupted move is not promised.
    if (page > 0) publish(4)
    await stage.world.advance(stage.world.spread(0.1, 20))
    await stage.restart(victim === "sender" ? from : to)
    publish(4)
    await assertComplete()
    leave()
    await stage.world.advance(5_000)
  }
}

/** New messages wait in a donor on b when the client starts clean there or on c. */
const startCleanAtEachPage = (isSenderDown: boolean, at: "b" | "c" = "c") => async (stage: Stage) => {
  const { a, b, world } = stage
  const { assertRecoverable, client, fill, publish, publisher } = await begin(stage)
  slowDown(stage, 20)
  for (let page = 1; page < queueLength / 4; page++) {
    await fill()
    client.connect("b")
    await untilPage(stage, b, page)
    if (isSenderDown) a.kill()
    publish(4)
    await until(stage, () => publisher.isIdle, 1)
    // The clean start must not overtake them.
    await world.advance(20)
    client.terms = { ...client.terms, cleanStart: true }
    await stage.visit(client, stage[at], 2_000)
    client.terms = { ...client.terms, cleanStart: false }
    if (isSenderDown) a.start()
    await world.advance(5_000)
    await stage.visit(client, a, 2_000)
    assertRecoverable()
  }
}

const scenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "[MQTT5-4.6.0-6] CONNACK does not wait for a long queue, and new messages follow it": async (stage) => {
    const { assertComplete, client, fill, numbers, publish } = await begin(stage)
    await fill(200)
    slowDown(stage, 20)
    client.connect("b")
    await until(stage, () => client.isConnected)
    assert.ok(client.visit.sessionPresent && stage.b.broker.sessions.get("sub0").pending + numbers().length <= 12)
    while (numbers().length < 200) {
      publish(1)
      await stage.world.advance(50)
      assert.equal(stage.b.broker.sessions.get("sub0").inbox.messageCount === 0 || numbers().length >= 196, true)
    }
    await assertComplete()
  },
  "a clean start at each page of a long queue leaves dead letters": startCleanAtEachPage(false),
  "a clean start on the receiver of a long queue leaves dead letters": startCleanAtEachPage(false, "b"),
  "a clean start right after the first page leaves dead letters": async (stage) => {
    const { assertRecoverable, client, fill } = await begin(stage)
    await fill()
    const heal = stage.network.cut([["a", "b"]])
    client.connect("b")
    await stage.world.advance(200)
    client.terms = { ...client.terms, cleanStart: true }
    await stage.visit(client, stage.b, 200)
    heal()
    await stage.world.advance(10_000)
    assertRecoverable()
  },
  "a clean start at each page leaves dead letters while the sender is down": startCleanAtEachPage(true),
  "a session that expires while its long queue moves leaves dead letters": async (stage) => {
    const { a, b, world } = stage
    const { assertRecoverable, client, fill } = await begin(stage)
    await fill(200)
    slowDown(stage, 100)
    client.terms = { ...client.terms, expirySeconds: 1 }
    client.connect("b")
    await untilPage(stage, b, 2)
    client.leave("disconnect")
    await world.advance(30_000)
    assert.deepEqual([a, b].map(({ broker }) => broker.sessions.get("sub0")), [undefined, undefined])
    assertRecoverable()
  },
  "the sender of a long queue crashes at each page": crashAtEachPage("sender"),
  "the receiver of a long queue crashes at each page": crashAtEachPage("receiver"),
  "the sender of a long queue is down for longer than the session's expiry": async (stage) => {
    const { a, b, world } = stage
    const { assertComplete, client, fill } = await begin(stage)
    client.terms = { ...client.terms, expirySeconds: 10 }
    await stage.visit(client, a)
    await fill()
    client.connect("b")
    await untilPage(stage, b, 2)
    a.kill()
    await world.advance(15_000)
    a.start()
    await assertComplete()
  },
  "[MQTT5-4.6.0-6] a client returns to the sender of a long queue while the receiver restarts": async (stage) => {
    const { a, b } = stage
    const { assertComplete, client, fill, publish } = await begin(stage)
    await fill()
    client.connect("b")
    await untilPage(stage, b, 2)
    stage.waitAfterCrash(true)
    b.kill()
    await stage.world.advance(100)
    publish(4)
    client.leave("close")
    const leave = stayOn(stage, client, a)
    await stage.world.advance(100)
    b.start()
    await until(stage, () => b.broker !== undefined, 100, 20_000)
    // The donor does not wait for the time-out of the claim.
    await until(stage, () => client.isConnected, 100, 5_000)
    await assertComplete()
    await stage.world.advance(70_000)
    await assertComplete()
    leave()
  },
  "a client returns to the sender of a long queue after new messages have stopped waiting for it": async (stage) => {
    const { a, b, network, world } = stage
    const { client, fill, numbers } = await begin(stage)
    await fill()
    client.connect("b")
    await untilPage(stage, b, 2)
    stage.waitAfterCrash(true)
    const heal = network.cut([["a", "b"], ["b", "a"]])
    await world.advance(80_000)
    assert.ok(numbers().length < queueLength)
    client.leave("close")
    // The session arrives on a before the donor leaves it.
    a.broker.clusteredNode.takeover.departures.order = () => {}
    stayOn(stage, client, a)
    await world.advance(100)
    heal()
    await until(stage, () => new Set(numbers()).size === queueLength, 100, 25_000)
    await world.advance(70_000)
    assert.deepEqual(stage.machines.flatMap(lossesOn), [])
  },
  "a client that retries during a long move joins it, or waits for its end": async (stage) => {
    const { a, b, c } = stage
    const { assertComplete, client, fill } = await begin(stage)
    await fill(400)
    slowDown(stage, 150)
    await stage.visit(client, b, 2_000)
    for (const machine of [c, a, c]) {
      await stage.visit(client, machine, 1_000)
      assert.equal(client.isConnected, false)
    }
    await stage.visit(client, b, 2_000)
    assert.ok(client.isConnected && b.broker.clusteredNode.takeover.arrivals.has("sub0"))
    await assertComplete()
    assert.ok(client.isConnected)
    assert.deepEqual(stage.machines.map(({ broker }) => broker.counters.sessions_moved_in_total), [0, 1, 0])
  },
  "a client that gives up before each slow move is served when it returns to the node of its session": async (
    stage
  ) => {
    const { client } = await begin(stage)
    // A CONNECT without a move still fits into the time of the client.
    slowDown(stage, stage.database === undefined ? 700 : 580)
    client.leave("close")
    for (let tries = 1; !client.isConnected; tries++) {
      assert.ok(tries <= 12, "the client is locked out")
      client.connect(stage.machines[tries % 3].name)
      await stage.world.advance(1_500)
    }
    assert.ok(client.visit.sessionPresent)
  },
  "a leave waits for a queue that needs longer than three offers": async (stage) => {
    const { a, b, world } = stage
    const { assertComplete, client, fill } = await begin(stage)
    await fill(400)
    slowDown(stage, 300)
    let hasLeft = false
    const began = world.now
    a.leave([], () => hasLeft = true)
    await until(stage, () => hasLeft, 100, 200_000)
    assert.ok(world.now - began > 3 * b.broker.currentSettings.cluster.takeoverTimeoutMillis)
    assert.equal(stage.history.counts.get("load: refused leaves"), undefined)
    slowDown(stage, 0)
    await stage.visit(client, b)
    await assertComplete()
  }
}

export const pageScenarios = {
  ...scenarios,
  "new messages flow when the sender of a long queue has lost its disk, and an alert counts the loss": async (
    stage: Stage
  ) => {
    const { a, b, world } = stage
    const { client, fill, numbers, publish } = await begin(stage)
    await fill()
    client.connect("b")
    await untilPage(stage, b, 2)
    a.kill()
    publish(2)
    await world.advance(55_000)
    const arrived = numbers().length
    assert.ok(arrived >= 12 && arrived < queueLength)
    await world.advance(10_000)
    assert.deepEqual([numbers().slice(arrived), lossesOn(b)], [[25, 26], []])
    publish(1)
    await world.advance(1_000)
    assert.equal(numbers().at(-1), 27, "the wait has begun again")
    a.replaceDisk()
    a.start()
    await until(stage, () => lossesOn(b).length > 0, 500)
    assert.deepEqual(lossesOn(b), [queueLength - arrived])
  },
  "the remainder of a long queue comes by way of a third node, each message once": async (stage: Stage) => {
    const { a, b, c, world } = stage
    const { client, fill, numbers } = await begin(stage)
    await fill()
    client.connect("b")
    await untilPage(stage, b, 2)
    await world.advance(0.1)
    const { links, takeover } = a.broker.clusteredNode
    const send = links.send.bind(links)
    // The queue leaves a only for c.
    links.send = (peer, kind, body) => (peer === "b" && takeover.kinds[0] === kind) || send(peer, kind, body)
    await world.advance(1_000)
    assert.ok(numbers().length < queueLength)
    let hasLeft = false
    a.leave(["b"], () => hasLeft = true)
    takeover.departures.linkDown("b")
    takeover.ownership.donate = () => {}
    await until(stage, () => hasLeft)
    await world.advance(70_000)
    assert.equal(c.broker.counters.sessions_moved_in_total, 1)
    assert.deepEqual([numbers(), lossesOn(b)], [Array.from({ length: queueLength }, (_, at) => at + 1), []])
  },
  "[MQTT5-4.6.0-6] a long donor on the new node lets no message overtake the late ones": async (stage: Stage) => {
    const { a, b, world } = stage
    const { assertComplete, client, fill, publish } = await begin(stage)
    await fill()
    // The copy on a lingers with its long queue, because it waits for a barrier.
    stage.c.broker.clusteredNode.takeover.passBarrier = () => {}
    await stage.visit(client, b, 4_000)
    delete stage.c.broker.clusteredNode.takeover.passBarrier
    a.broker.clusteredNode.takeover.departures.askAgain = () => {}
    slowDown(stage, 30)
    client.connect("a")
    for (let count = 0; count < 60; count++, await world.advance(3)) publish(1)
    await assertComplete()
  },
  "the remainder of a long queue comes after it has merged into a donor on its node": async (stage: Stage) => {
    const { a, b, world } = stage
    const { assertComplete, client, fill } = await begin(stage)
    await fill()
    slowDown(stage, 30)
    client.connect("b")
    await untilPage(stage, b, 1)
    const [{ readout: { head } }] = a.broker.clusteredNode.takeover.departures.moves.of(client.id)
    // As an earlier, refused move returns it: from before the queue.
    const early = { deliveries: [], received: undefined, seen: [], from: { node: "c", session: 0 } }
    const donor = { ...head, ...early, row: { ...head.row, outdated: true } }
    let isStored = false
    world.after(0, () => a.broker.sessions.transfers.install(donor, "", () => isStored = true), a.process)
    await until(stage, () => isStored, 1)
    const heal = stage.network.cut([["a", "b"], ["b", "a"]])
    await world.advance(20_000)
    heal()
    await assertComplete()
  },
  "[MQTT5-4.6.0-6] the copy of a refused move lets no message overtake a long queue": async (stage: Stage) => {
    const { a, b, network, world } = stage
    const { assertComplete, client, fill, publish } = await begin(stage)
    await fill()
    const { clusteredNode: { takeover }, sessions: { transfers } } = b.broker
    const heal = network.cut([["a", "b"]])
    client.connect("b")
    await until(
      stage,
      () => a.broker.clusteredNode.takeover.departures.moves.of(client.id)[0]?.readout?.head !== undefined,
      1
    )
    const [{ readout: { head } }] = a.broker.clusteredNode.takeover.departures.moves.of(client.id)
    const early = { deliveries: [], received: undefined, seen: [], from: { node: "c", session: 0 } }
    takeover.ownership.donate = () => {}
    const copy = { ...head, ...early, row: { ...head.row, outdated: true } }
    world.after(0, () => b.broker.sessions.inTurn(() => transfers.install(copy, "", () => {})), b.process)
    await world.advance(50)
    publish(4)
    await world.advance(50)
    heal()
    await assertComplete()
  },
  "a move that misses its barrier is counted": async (stage: Stage) => {
    const { a, b, c } = stage
    const { client } = await begin(stage)
    await stage.visit(client, b)
    assert.equal(a.broker.counters.cluster_barriers_missed_total, 0)
    c.broker.clusteredNode.takeover.passBarrier = () => {}
    await stage.visit(client, a, 4_000)
    assert.deepEqual([a, b].map(({ broker }) => broker.counters.cluster_barriers_missed_total), [1, 1])
  }
}

export const pageScenariosWithDatabase = {
  ...Object.fromEntries(Object.entries(scenarios).map(([name, play]) => [`${name}, with the database`, play])),
  "a long queue comes once after the database has refused two of its moves": async (stage: Stage) => {
    const { a, b, c, world } = stage
    const { assertComplete, client, fill, publish } = await begin(stage)
    // With a subscriber, b learns the positions of the messages.
    await stage.visit(Object.assign(stage.client("sub1"), { topicFilter: "data" }), b)
    // The window of the start ends, so the next one knows the queue only by its beginning.
    await world.advance(45_000)
    // Open exchanges make the first part of a move long, so the client can give up during it.
    client.workMillis = 60_000
    publish(20)
    await world.advance(500)
    await fill(queueLength)
    client.workMillis = 0
    stage.database?.server.slowness.set("a", 100)
    for (const machine of [b, c]) {
      client.leave("close")
      client.connect(machine.name)
      await untilPage(stage, machine, 2)
      publish(2)
    }
    await stage.visit(client, a)
    slowDown(stage, 0)
    await world.advance(5_000)
    await assertComplete()
    // A later move would skip the deliveries whose sequences a refused copy has had.
    await world.advance(11_000)
    await stage.restart(a)
    await until(stage, () => a.broker !== undefined)
    const { durable, move, pending } = a.broker.sessions.get("sub0")
    assert.deepEqual([pending, durable.lastSequence >= 20 + queueLength], [0, true])
    assert.ok(!move.messages.hasTaken({ node: "a", session: durable.number }))
  }
}
