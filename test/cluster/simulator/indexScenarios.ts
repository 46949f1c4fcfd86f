// Scripted runs for the rules of ADR 0009. Each name begins with its rules. scenarios.ts plays them.
import assert from "node:assert/strict"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import type { Client } from "./Client.ts"
import { StoreContent } from "./Disk.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"
import { responseTo, sleeper } from "./visits.ts"

const receivedBy = ({ received }: Client) => received.map(({ payload }) => payload)
const alertsOf = ({ broker }: Machine) => broker.services.log.alerts.active.map(({ kind }) => kind.name)
const blamedBy = ({ broker }: Machine) =>
  broker.services.log.alerts.active.filter(({ kind }) => kind.name === "session_replaced").map(({ subject }) => subject)
const sizesOf = ({ machines }: Stage) => machines.map(({ broker }) => broker?.sessions.size)

const publish = async (stage: Stage, machine: Machine, payload: string, qos: 1 | 2 = 2): Promise<void> => {
  const publisher = Object.assign(stage.client("pub0"), { terms: { cleanStart: true, isDurable: false } })
  await stage.visit(publisher, machine, 1_500)
  publisher.publish("data", payload, qos)
  await stage.world.advance(1_000)
  assert.ok(publisher.isIdle)
  publisher.leave("disconnect")
}

/** The client gives up on a frozen node, and makes its clean start on another. `delay` slows the first node down. */
const thawOldConnect = async (stage: Stage, delay: (broker: Machine["broker"]) => void): Promise<void> => {
  const { a, b, world } = stage
  const client = await sleeper(stage, b, "sub0", "data")
  client.terms = { ...client.terms, cleanStart: true }
  delay(b.broker)
  b.process.frozen = []
  await stage.visit(client, b, 3_000)
  await stage.visit(client, a, 2_500)
  world.thaw(b.process)
  await world.advance(5_000)
  await publish(stage, a, "later")
  assert.deepEqual([a.broker.sessions.get("sub0")?.connected, receivedBy(client)], [true, ["later"]])
}

/** The machine gets no frames of these kinds out. */
const mute = ({ broker: { clusteredNode: { links } } }: Machine, ...kinds: ReadonlyArray<number>): void => {
  const send = links.send.bind(links)
  links.send = (peer, kind, body) => kinds.includes(kind) || send(peer, kind, body)
}

/** A session with a message is sent from a to b, and then both crash. No other node learns whether b has stored it. */
const breakMove = async (stage: Stage, isStored: boolean): Promise<Client> => {
  const { a, b, world } = stage
  const client = await sleeper(stage, a, "sub0", "data")
  await publish(stage, a, "queued")
  mute(b, FrameKind.Index, FrameKind.SessionTaken, FrameKind.Barrier, FrameKind.Connections)
  if (!isStored) b.disk.slowness = 60_000
  await stage.visit(client, b, 500)
  assert.equal(client.isConnected, isStored)
  for (const machine of [a, b]) machine.kill()
  b.disk.slowness = 0
  a.start()
  await world.advance(4_000)
  assert.equal(await responseTo(stage, client, a), "refused")
  return client
}

const plain = (stage: Stage): Client => Object.assign(stage.client(), { terms: { cleanStart: true, isDurable: false } })

export const indexScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "DONATE: the delayed confirmation of a move does not count for the donation after it": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    const { links, takeover } = b.broker.clusteredNode
    const send = links.send.bind(links)
    const held = new Map([FrameKind.Messages, FrameKind.SessionTaken].map((kind) => [kind, []]))
    links.send = (peer, kind, body) =>
      peer === a.name && held.has(kind) ? held.get(kind).push(Buffer.from(body)) > 0 : send(peer, kind, body)
    const release = (kind: number) => {
      const bodies = held.get(kind)
      held.delete(kind)
      world.after(0, () => bodies.forEach((body) => send(a.name, kind, body)), b.process)
    }
    await publish(stage, b, "late")
    // So b waits longer for the late messages than a waits for the confirmation.
    b.disk.slowness = 3_000
    await stage.visit(client, b, 1_000)
    b.disk.slowness = 0
    release(FrameKind.Messages)
    for (let steps = 0; takeover.arrivals.size < 2; steps++) {
      assert.ok(steps < 150, "the donation waits behind the move")
      await world.advance(100)
    }
    await world.advance(100)
    assert.equal(held.get(FrameKind.SessionTaken).length, 1)
    b.disk.slowness = 60_000
    release(FrameKind.SessionTaken)
    await world.advance(1_000)
    b.kill()
    b.disk.slowness = 0
    b.start()
    await world.advance(5_000)
    await stage.visit(client, b, 5_000)
    assert.deepEqual([receivedBy(client), sizesOf(stage)], [["late"], [0, 1, 0]])
  },

  "PAUSE: short pauses refuse no client that hops, and leave one of many connections": async (stage) => {
    const { machines, world } = stage
    for (const machine of machines) stage.starve(machine, 400)
    const hopper = stage.client()
    for (let hop = 0; hop < 20; hop++) {
      await stage.visit(hopper, world.pick(machines), 0)
      for (let millis = 0; millis < 10_000 && !hopper.isConnected; millis++) await world.advance(1)
      assert.ok(hopper.isConnected, `hop ${hop}`)
    }
    const rivals = Array.from({ length: 60 }, () => stage.client("sub1"))
    rivals.forEach((rival, index) => rival.connect(machines[index % 3].name))
    await world.advance(8_000)
    assert.equal(rivals.filter(({ isConnected }) => isConnected).length, 1)
  },

  "WAIT: only the clients of a crashed node wait, and they lose nothing": async (stage) => {
    const { a, b, c, world } = stage
    const [own, other] = [await sleeper(stage, a, "sub0", "data"), await sleeper(stage, b, "sub1")]
    a.kill()
    await publish(stage, b, "kept")
    assert.equal(await responseTo(stage, other, c, 100), "resumed")
    assert.equal(await responseTo(stage, stage.client("sub2"), c, 100), "new")
    await world.advance(15_000)
    assert.equal(await responseTo(stage, own, c, 100), "refused")
    a.start()
    await world.advance(4_000)
    assert.equal(await responseTo(stage, own, c), "resumed")
    assert.deepEqual([receivedBy(own), alertsOf(c).includes("session_replaced")], [["kept"], false])
  },

  "WAIT: with wait_after_crash = false, a client gets a new session at once": async (stage) => {
    stage.waitAfterCrash(false)
    const client = await sleeper(stage, stage.a)
    stage.a.kill()
    assert.equal(await responseTo(stage, client, stage.b, 300), "new")
  },

  "REPLACE, REDELIVER, DONATE: a new session gets the kept messages, and later the queue": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    await publish(stage, a, "queued")
    a.kill()
    for (const machine of [b, c]) await publish(stage, machine, `kept on ${machine.name}`)
    await world.advance(30_000)
    const stranger = Object.assign(stage.client("sub1"), { topicFilter: "data" })
    await stage.visit(stranger, b)
    await stage.visit(client, b, 3_000)
    assert.deepEqual([client.visit.sessionPresent, receivedBy(client).sort()], [false, ["kept on b", "kept on c"]])
    a.start()
    await world.advance(5_000)
    assert.deepEqual([receivedBy(client).slice(2), receivedBy(stranger), sizesOf(stage)], [["queued"], [], [0, 2, 0]])
    assert.deepEqual([a, b].map(blamedBy), [[""], [a.name]])
  },

  "DONATE: a tick before the registry has marked the donor does not strand its queue": async (stage) => {
    const { a, b, network, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    await publish(stage, a, "queued")
    const heal = network.cut([["a", "b"], ["b", "a"], ["a", "c"], ["c", "a"]])
    await world.advance(45_000)
    await stage.visit(client, b, 3_000)
    const { transfers } = a.broker.sessions
    const reconcile = transfers.reconcile.bind(transfers)
    transfers.reconcile = (...all) => world.after(500, () => reconcile(...all), a.process)
    heal()
    await world.advance(15_000)
    assert.deepEqual(receivedBy(client), ["queued"])
  },

  "REDELIVER: a client that subscribes all day does not get the outbox copied all day": async (stage) => {
    const { a, b, c, world } = stage
    const client = Object.assign(await sleeper(stage, a, "sub0", "data"), { nodes: [b.name] })
    a.kill()
    await publish(stage, c, "kept")
    await world.advance(30_000)
    await stage.visit(client, b, 62_000)
    client.subscribeAgain()
    await world.advance(3_000)
    assert.deepEqual([receivedBy(client), c.broker.counters.forward_filled_total], [["kept"], 1])
  },

  "REPLACE, REDELIVER: a session is replaced although no running node has the list of its member": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    a.kill()
    await publish(stage, c, "kept")
    for (const machine of [b, c]) await stage.restart(machine)
    await world.advance(31_000)
    await stage.visit(client, b, 3_000)
    assert.deepEqual([receivedBy(client), alertsOf(b).includes("session_replaced")], [["kept"], true])
  },

  "RETURN, YIELD: a node that returns late does not serve its copy": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a)
    a.kill()
    await world.advance(31_000)
    assert.equal(await responseTo(stage, client, b), "new")
    b.kill()
    a.start()
    await world.advance(4_000)
    assert.equal(await responseTo(stage, client, a), "refused")
  },

  "FREEZE, THAW: a sent copy serves again when its receiver has not stored it": async (stage) => {
    const client = await breakMove(stage, false)
    stage.b.start()
    await stage.world.advance(4_000)
    assert.deepEqual([await responseTo(stage, client, stage.a), receivedBy(client)], ["resumed", ["queued"]])
  },

  "FREEZE, STORE: a sent copy repeats no message that its receiver has delivered": async (stage) => {
    const client = await breakMove(stage, true)
    stage.b.start()
    await stage.world.advance(4_000)
    assert.deepEqual([await responseTo(stage, client, stage.a), receivedBy(client)], ["resumed", ["queued"]])
  },

  "FREEZE, CLEAN: an old CONNECT ends no later session, although the pacer holds CONNECTs": (stage) =>
    thawOldConnect(stage, ({ services: { router } }) => {
      router.remote.holdsConnect = (connection) => setTimeout(() => connection.wake(), 300) !== undefined
    }),

  "FREEZE, CLEAN: an old CONNECT ends no later session, although its login is slow": (stage) =>
    thawOldConnect(stage, ({ sessions }) => {
      const request = sessions.request.bind(sessions)
      sessions.request = (open) => setTimeout(() => request(open), 300) !== undefined
    }),

  "REPLACE: a copy that was sent to an overdue node only donates": async (stage) => {
    const client = await breakMove(stage, false)
    await stage.world.advance(30_000)
    assert.deepEqual([await responseTo(stage, client, stage.c), receivedBy(client)], ["new", ["queued"]])
    assert.deepEqual(blamedBy(stage.c), [""], "the donor's node is healthy")
  },

  "CLEAN, INTENT: a clean start ends a session that moves between the vote and the order": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    await publish(stage, a, "queued")
    // The connection records of a young cluster would end the session too.
    await world.advance(35_000)
    const { links } = b.broker.clusteredNode
    const send = links.send.bind(links)
    links.send = (peer, kind, body) => {
      if (kind !== FrameKind.OwnerOrder) return send(peer, kind, body)
      const copy = Buffer.from(body)
      world.after(100, () => send(peer, kind, copy), b.process)
      links.send = send
      return true
    }
    const cleaner = plain(stage)
    await stage.visit(cleaner, b, 10)
    assert.equal(await responseTo(stage, client, c, 50), "resumed")
    await world.advance(1_000)
    assert.deepEqual([cleaner.isConnected, sizesOf(stage)], [true, [0, 1, 0]])
  },

  "STORE: a peer keeps messages for a dead node while the successor of its session is not committed": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    b.disk.slowness = 600_000
    await stage.visit(client, b, 500)
    assert.deepEqual([client.isConnected, b.broker.sessions.size], [false, 1])
    a.kill()
    await world.advance(3_000)
    await publish(stage, c, "kept")
    b.kill()
    b.disk.slowness = 0
    for (const machine of [a, b]) machine.start()
    await world.advance(4_000)
    assert.equal(await responseTo(stage, client, a), "resumed")
    assert.deepEqual(receivedBy(client), ["kept"])
  },

  "OPEN: a clean start begins no persistent session before its node has its links": async (stage) => {
    const { a, b, network, world } = stage
    await sleeper(stage, b, "sub1")
    const heal = network.cut([["a", "b"], ["b", "a"]])
    await stage.restart(a)
    const client = Object.assign(stage.client(), { terms: { cleanStart: true, isDurable: true } })
    await stage.visit(client, a, 200)
    assert.equal(client.isConnected, false)
    heal()
    await world.advance(3_000)
    assert.equal(client.isConnected, true)
  },

  "DISK: a receiver with another store denies nothing": async (stage) => {
    const client = await breakMove(stage, true)
    Object.assign(stage.b.disk, { content: new StoreContent() })
    stage.b.start()
    await stage.world.advance(4_000)
    assert.equal(await responseTo(stage, client, stage.a), "new")
  },

  "DISK: the operator learns of a lost session that had no subscription, and of no store without one": async (
    stage
  ) => {
    const { a, b, history, world } = stage
    const lostMembers = () => [...new Set(history.givenUp.map(({ member }) => member))]
    await stage.visit(stage.client("pub0"), b)
    for (const machine of [a, b]) {
      machine.kill()
      Object.assign(machine.disk, { content: new StoreContent() })
      await world.advance(100)
      machine.start()
      await world.advance(5_000)
      assert.deepEqual(lostMembers(), machine === a ? [] : ["b"])
    }
  },

  "WAIT: a donor does not hide the session that its node is sending to a silent peer": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    const { transfers } = a.broker.sessions
    mute(a, FrameKind.SessionPart)
    await stage.visit(client, b, 100)
    b.process.frozen = []
    const [{ readout: { head } }] = a.broker.clusteredNode.takeover.departures.moves.of(client.id)
    const row = { ...head.row, token: 1, outdated: true }
    const donor = { ...head, row, deliveries: [], from: { node: "c", session: 0 } }
    world.after(0, () => transfers.adopt(donor, () => {}), a.process)
    await world.advance(50)
    await stage.visit(client, a, 3_000)
    assert.equal(client.isConnected, false)
  },

  "WAIT: the successor of a donor may be on a linked peer that does not vote": async (stage) => {
    const { a, b, c, network, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    network.cut([["b", "c"]])
    await stage.visit(client, b, 100)
    b.process.frozen = []
    await stage.restart(a)
    a.broker.sessions.get(client.id).move.isOutdated = true
    await world.advance(500)
    await stage.visit(client, c, 5_000)
    assert.equal(client.isConnected, false)
  },

  "LINGER: a member that confirms a move knows the successor, even without the list of its node": async (stage) => {
    const { a, b, c, network } = stage
    const client = await sleeper(stage, a)
    network.cut([["b", "c"]])
    assert.equal(await responseTo(stage, client, b, 2_000), "resumed")
    a.kill()
    await stage.visit(client, c, 4_000)
    assert.equal(client.isConnected, false)
  },

  "LINGER: a member that gets its link during a move confirms it before the time limit": async (stage) => {
    const { a, b, history } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    mute(b, FrameKind.Barrier)
    await stage.visit(client, b, 3_000)
    assert.deepEqual([client.isConnected, history.missedBarriers], [true, []])
  },

  "STORE: no record outdates a sent copy before its receiver has stored the session": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    b.disk.slowness = 60_000
    await stage.visit(client, b, 500)
    // The new link gets all connection records.
    await stage.restart(a)
    await world.advance(1_000)
    b.kill()
    b.disk.slowness = 0
    b.start()
    await world.advance(4_000)
    assert.equal(await responseTo(stage, client, a), "resumed")
  },

  "STORE: a crash before a client attaches leaves no record that outdates its session": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a)
    await stage.restart(c)
    const session = a.broker.sessions.get(client.id)
    const handle = session.handle.bind(session)
    session.handle = (command) => command._tag === "Attach" || handle(command)
    await stage.visit(client, a, 500)
    await stage.restart(a)
    await world.advance(4_000)
    assert.equal(await responseTo(stage, client, b), "resumed")
  },

  "STORE: the record of a will does not carry a token that a crash can undo": async (stage) => {
    const { a, b, c, world } = stage
    const device = stage.device()
    await stage.visit(device, a)
    await stage.restart(c)
    a.disk.slowness = 2_000
    await stage.visit(device, a, 100)
    a.kill()
    a.disk.slowness = 0
    device.leave("vanish")
    a.start()
    await world.advance(3_000)
    assert.equal(await responseTo(stage, device, b), "resumed")
  },

  "TOMBSTONE: a change of the index does not overtake the end of a session": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a)
    a.kill()
    client.terms = { ...client.terms, cleanStart: true }
    await stage.visit(client, b, 3_000)
    for (const { broker } of [b, c]) broker.clusteredNode.takeover.options.reconciler.records.sendBacklog = () => {}
    a.start()
    await world.advance(1_000)
    world.after(0, () => b.broker.clusteredNode.takeover.ownership.index.changed(client.id), b.process)
    await world.advance(4_000)
    assert.deepEqual([a.broker.sessions.size, alertsOf(a).includes("session_replaced")], [0, false])
  },

  "TOMBSTONE: a clean start is stored before its CONNACK, if the holder is absent": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a)
    a.kill()
    await world.advance(1_000)
    b.disk.slowness = 200
    client.terms = { cleanStart: true, isDurable: false }
    client.onAccepted = () => world.after(0, () => [b, c].forEach((machine) => machine.kill()))
    await stage.visit(client, b, 3_000)
    assert.equal(b.broker, undefined)
    for (const machine of stage.machines) machine.start()
    await world.advance(5_000)
    assert.deepEqual(sizesOf(stage), [0, 0, 0])
  },

  "YIELD: a session does not yield to a donor with its own token, as a move in 0.3.0 leaves it": async (stage) => {
    const { a, c, world } = stage
    const client = await sleeper(stage, c)
    const { token } = c.broker.sessions.get(client.id).move
    stage.waitAfterCrash(false)
    c.kill()
    await world.advance(10_000)
    assert.equal(await responseTo(stage, client, a), "new")
    world.after(0, () => {
      a.broker.sessions.get(client.id).move.token = token
      a.broker.clusteredNode.takeover.ownership.index.changed(client.id)
    }, a.process)
    c.start()
    await world.advance(5_000)
    assert.equal(await responseTo(stage, client, a), "resumed")
    assert.deepEqual(sizesOf(stage), [1, 0, 0])
  },

  "PAUSE: a node that had no link before its pause serves no abandoned CONNECT": async (stage) => {
    const { a, b, c, world } = stage
    for (const machine of [b, c]) machine.kill()
    await world.advance(35_000)
    a.process.frozen = []
    const client = stage.client()
    await stage.visit(client, a, 100)
    b.start()
    await world.advance(8_000)
    client.terms = { cleanStart: true, isDurable: false }
    assert.equal(await responseTo(stage, client, b), "new")
    world.thaw(a.process)
    await world.advance(6_000)
    assert.equal(a.broker.sessions.size, 0)
  },

  "PAUSE: a clean start after a pause ends a session that was resumed out of reach": async (stage) => {
    const { a, b, network, world } = stage
    const client = await sleeper(stage, b)
    const heal = network.cut([["a", "b"], ["b", "a"], ["b", "c"], ["c", "b"]])
    a.process.frozen = []
    await world.advance(3_000)
    assert.equal(await responseTo(stage, client, b, 500), "resumed")
    const quitter = plain(stage)
    world.after(300, () => world.thaw(a.process))
    if (await responseTo(stage, quitter, a, 8_000) !== "new") assert.equal(await responseTo(stage, quitter, a), "new")
    heal()
    await world.advance(12_000)
    assert.equal(await responseTo(stage, client, b), "new")
  },

  "PAUSE: a node notices a second pause that begins before its next tick": async (stage) => {
    const { a, b, world } = stage
    const { resync } = a.broker.clusteredNode.takeover.options.reconciler
    a.process.frozen = []
    await world.advance(2_000)
    // A socket is read, and the process pauses again.
    world.current = a.process
    assert.ok(resync.isOpen)
    world.current = world.outside
    const client = stage.client()
    await stage.visit(client, a, 100)
    client.terms = { cleanStart: true, isDurable: false }
    assert.equal(await responseTo(stage, client, b), "new")
    world.thaw(a.process)
    await world.advance(6_000)
    assert.equal(a.broker.sessions.size, 0)
  },

  "LINGER: [MQTT-4.6.0-6] [MQTT5-4.6.0-6] a publisher that changes nodes during a move keeps its order": async (
    stage
  ) => {
    const { a, b, c, network, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    const heal = network.cut([["b", "c"]])
    await stage.visit(client, b, 100)
    const publisher = Object.assign(plain(stage), { id: "pub0" })
    for (const machine of [b, c]) {
      await stage.visit(publisher, machine, 100)
      publisher.publish("data", machine.name, 1)
      await world.advance(150)
      assert.ok(publisher.isIdle)
    }
    heal()
    await world.advance(3_000)
    assert.deepEqual(receivedBy(client), ["b", "c"])
  },

  "ONCE: a node without a store skips a message that came with the late messages of a move": async (stage) => {
    const { a, b, c, network, world } = stage
    b.kill()
    b.site = { ...b.site, flags: { "store.durability": "memory" } }
    b.start()
    await world.advance(4_000)
    const client = await sleeper(stage, a, "sub0", "data")
    const publisher = Object.assign(plain(stage), { id: "pub0" })
    await stage.visit(publisher, c)
    // The former node still waits for the new one when c has confirmed.
    const { departures } = a.broker.clusteredNode.takeover
    departures.checkBarriers = () => {}
    await stage.visit(client, b, 100)
    const heal = network.cut([["c", "b"]])
    publisher.publish("data", "once", 2)
    await world.advance(100)
    delete departures.checkBarriers
    await world.advance(400)
    heal()
    await world.advance(3_000)
    assert.deepEqual(receivedBy(client), ["once"])
  },

  "STAMP: each connection after a pause has a token of its own": async (stage) => {
    const { a } = stage
    const client = stage.device()
    await stage.visit(client, a)
    const { resync } = a.broker.clusteredNode.takeover.options.reconciler
    const { move } = a.broker.sessions.get(client.id)
    const before = move.token
    resync.pause = { from: resync.options.now() - 5_000, until: resync.options.now() + 1_000 }
    await stage.visit(client, a, 100)
    assert.ok(client.isConnected && move.token > before)
  },

  "REDELIVER: the kept messages follow the SUBACK": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    a.kill()
    await publish(stage, b, "kept", 1)
    await world.advance(30_000)
    b.disk.slowness = 800
    await stage.visit(client, b, 8_000)
    assert.ok(client.received[0].at >= client.visit.subscribedAt)
  },

  "MEET: an empty node keeps messages for a member that it has never met, also across its restart": async (stage) => {
    const { a, b, world } = stage
    const clients = [await sleeper(stage, a, "sub0", "data"), await sleeper(stage, a, "sub1", "$share/group/data")]
    for (const machine of [a, b]) machine.kill()
    b.replaceDisk()
    b.start()
    await world.advance(4_000)
    await publish(stage, b, "first")
    await stage.restart(b)
    await world.advance(4_000)
    await publish(stage, b, "second")
    a.start()
    await world.advance(4_000)
    for (const client of clients) {
      assert.deepEqual([await responseTo(stage, client, a), receivedBy(client)], ["resumed", ["first", "second"]])
    }
  },

  "MEET: an empty node takes no message while the routes of a linked peer are on their way": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    for (const machine of [b, c]) machine.kill()
    const { routes } = a.broker.clusteredNode.routes
    routes.transfer = () => {}
    world.after(1_000, () => delete routes.transfer)
    b.replaceDisk()
    b.start()
    const publisher = Object.assign(plain(stage), { id: "pub0", reconnects: true, nodes: [b.name] })
    publisher.publish("data", "early", 1)
    for (let tries = 0; tries < 100 && !publisher.isConnected; tries++) await stage.visit(publisher, b, 100)
    await world.advance(4_000)
    assert.deepEqual([await responseTo(stage, client, a), receivedBy(client)], ["resumed", ["early"]])
  },

  "MEET: an empty node takes no client while its peers keep the links of its last start": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    b.losePower()
    b.replaceDisk()
    b.start()
    const publisher = Object.assign(plain(stage), { id: "pub0", reconnects: true, nodes: [b.name] })
    publisher.publish("data", "early", 1)
    for (let tries = 0; tries < 100 && !publisher.isConnected; tries++) await stage.visit(publisher, b, 100)
    await world.advance(6_000)
    assert.deepEqual([await responseTo(stage, client, a), receivedBy(client)], ["resumed", ["early"]])
  },

  "MEET: a linked peer whose routes are late gets all messages, and the operator an alert": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a, "sub0", "data")
    for (const machine of [b, c]) machine.kill()
    const { routes } = a.broker.clusteredNode.routes
    routes.transfer = () => {}
    b.replaceDisk()
    b.start()
    await world.advance(12_000)
    await publish(stage, b, "early")
    assert.ok(alertsOf(b).includes("cluster_trouble"))
    delete routes.transfer
    await world.advance(12_000)
    assert.deepEqual([await responseTo(stage, client, a), receivedBy(client)], ["resumed", ["early"]])
  },

  "MEET: a node does not expect a member that has left during its absence": async (stage) => {
    const { a, b, c, world } = stage
    await sleeper(stage, b)
    b.kill()
    await world.advance(10_000)
    a.leave([], () => {})
    await world.advance(40_000)
    // The news has been repeated often enough, for example on a link that was dead.
    c.broker.clusteredNode.membership.gossip.forget(a.name)
    b.start()
    await world.advance(4_000)
    assert.deepEqual([...b.broker.clusteredNode.routes.others()], ["c"])
  },

  "POLL: a client that outruns the index finds its session": async (stage) => {
    mute(stage.a, FrameKind.Index)
    const client = await sleeper(stage, stage.a)
    assert.equal(await responseTo(stage, client, stage.b), "resumed")
  },

  "INTENT: a client waits for a node that has crashed before it has listed the new session": async (stage) => {
    mute(stage.a, FrameKind.Index)
    const client = await sleeper(stage, stage.a)
    stage.a.kill()
    assert.equal(await responseTo(stage, client, stage.b), "refused")
  },

  "NOTICE: [MQTT-3.1.4-2] [MQTT5-3.1.4-3] a clean client is in no index, and closes its former connection": async (
    stage
  ) => {
    const { a, b, c } = stage
    const [first, second] = [plain(stage), plain(stage)]
    await stage.visit(first, a)
    // The CONNACK waits for no peer.
    c.process.frozen = []
    await stage.visit(second, b, 200)
    assert.deepEqual([first.isConnected, second.isConnected], [false, true])
    assert.deepEqual(a.broker.clusteredNode.takeover.ownership.index.entriesOf(second.id), [])
  },

  "OBJECT: a notice that comes late closes its own connection": async (stage) => {
    const { a, b, world } = stage
    const [first, second] = [plain(stage), plain(stage)]
    const { polls } = a.broker.clusteredNode.takeover.ownership
    polls.ask = (question) => {
      delete polls.ask
      world.after(500, () => polls.ask(question), a.process)
    }
    mute(b, FrameKind.Poll)
    await stage.visit(first, a, 100)
    await stage.visit(second, b, 700)
    assert.deepEqual([first.isConnected, second.isConnected], [false, true])
  },

  "RESEND: a notice that a cut has lost closes the former connection later": async (stage) => {
    const { a, b, network, world } = stage
    await world.advance(40_000)
    const [first, second] = [plain(stage), plain(stage)]
    await stage.visit(first, a)
    const heal = network.cut([["a", "b"], ["b", "a"], ["a", "c"], ["c", "a"]])
    await stage.visit(second, b, 20_000)
    heal()
    await world.advance(12_000)
    assert.deepEqual([first.isConnected, second.isConnected], [false, true])
  }
}
