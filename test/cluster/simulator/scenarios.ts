// Scripted runs of three simulated nodes. Each one shows a defect that random runs meet only rarely.
// scenarios.long.test.ts runs this file. It prints one line for each scenario, and arguments choose some by their names.
import assert from "node:assert/strict"
import { giveBackScenarios } from "./giveBackScenarios.ts"
import { latestScenarios } from "./latestScenarios.ts"
import { leaveScenarios } from "./leaveScenarios.ts"
import { indexScenarios } from "./indexScenarios.ts"
import { oldCopyScenarios } from "./oldCopyScenarios.ts"
import { orderScenarios } from "./orderScenarios.ts"
import { replacePlatform } from "./platform.ts"
import { positionScenarios } from "./positionScenarios.ts"
import { restartScenarios } from "./restartScenarios.ts"
import { settingsScenarios } from "./settingsScenarios.ts"
import { slackScenarios } from "./slackScenarios.ts"
import type { Stage } from "./Stage.ts"
import { statusScenarios } from "./statusScenarios.ts"
import { streamScenarios } from "./streamScenarios.ts"

/** The session arrives on a only when its client has left a for c. */
const serveLate = async (stage: Stage, cleanStart: boolean): Promise<void> => {
  const { a, b, c, world } = stage
  const client = stage.client()
  await stage.visit(client, b)
  const { takeover } = a.broker.clusteredNode
  const parts = []
  takeover.arrivals.onPart = (...part) => parts.push(part)
  for (const { broker } of stage.machines) broker.clusteredNode.reconciler.absences.unsettle()
  await stage.visit(client, a, 300)
  client.leave("close")
  client.terms = { cleanStart, isDurable: true }
  await stage.visit(client, c, 7_000)
  delete takeover.arrivals.onPart
  world.after(0, () => parts.forEach((part) => takeover.arrivals.onPart(...part)), a.process)
  await world.advance(3_000)
  // Only a clean start is served while the session is on its way.
  if (!cleanStart) await stage.visit(client, c)
  assert.deepEqual([client.isConnected, client.visit.sessionPresent], [true, !cleanStart])
  assert.deepEqual(stage.machines.map(({ broker }) => broker.sessions.size), [0, 0, 1])
}

/** The client leaves a CONNECT on a behind, and then ends its session on c. */
const endLater = async (stage: Stage, how: "close" | "vanish"): Promise<void> => {
  const { a, b, c, world } = stage
  const client = stage.client()
  await stage.visit(client, b)
  // The session never arrives on a, so that CONNECT is served only after a time-out.
  const { takeover } = a.broker.clusteredNode
  takeover.arrivals.onPart = () => {}
  for (const { broker } of stage.machines) broker.clusteredNode.reconciler.absences.unsettle()
  await stage.visit(client, a, 300)
  client.leave(how)
  client.terms = { cleanStart: true, isDurable: false }
  await stage.visit(client, c, 7_000)
  assert.ok(client.isConnected)
  client.leave("disconnect")
  await world.advance(100)
  // The move has to fail before a closes the silent connection.
  if (how === "vanish") await stage.restart(b)
  await world.advance(30_000)
  assert.deepEqual(stage.machines.map(({ broker }) => broker.sessions.size), [0, 0, 0])
}

const scenarios: Record<string, (stage: Stage) => Promise<void>> = {
  ...giveBackScenarios,
  ...indexScenarios,
  ...latestScenarios,
  ...oldCopyScenarios,
  ...orderScenarios,
  ...positionScenarios,
  ...slackScenarios,
  ...leaveScenarios,
  ...restartScenarios,
  ...settingsScenarios,
  ...statusScenarios,
  ...streamScenarios,

  "one connection is left when connections with one client id race on starved nodes": async (stage) => {
    const { machines, world } = stage
    if (world.chance(0.5)) await stage.restart(stage.c)
    for (const machine of machines) {
      machine.broker.clusteredNode.reconciler.absences.unsettle()
      machine.disk.slowness = world.pick([0, 20, 200])
      stage.starve(machine, world.pick([20, 200, 600]))
    }
    const clients = Array.from({ length: world.pick([4, 10, 30, 60]) }, () => stage.client())
    const cleanShare = world.pick([0, 0, 0.3, 1])
    for (const client of clients) {
      client.terms = { cleanStart: world.chance(cleanShare), isDurable: true }
      client.connect()
      await world.advance(world.spread(0.1, 100))
    }
    await world.advance(10_000)
    assert.equal(clients.filter(({ isConnected }) => isConnected).length, 1)
    assert.equal(machines.reduce((sum, { broker }) => sum + broker.sessions.size, 0), 1)
    const last = stage.client()
    await stage.visit(last, world.pick(machines), 10_000)
    assert.ok(last.isConnected && last.visit.sessionPresent)
    assert.ok(!clients.some(({ isConnected }) => isConnected))
  },

  "a backup node that misses the records keeps an old will from a later status": async (stage) => {
    const { a } = stage
    const [backup, other] = stage.backupFirst(a)
    const device = stage.device()
    await stage.visit(device, a)
    await stage.restart(a)
    stage.network.cut([[other.name, backup.name]])
    await stage.restart(a)
    await stage.visit(device, other, 60_000)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
  },

  "a device renews its status after a backup node has published the will of its former connection": async (stage) => {
    const { a, network, world } = stage
    const [backup, other] = stage.backupFirst(a)
    const device = stage.device()
    // The start of the cluster has to be so long ago that the nodes keep no connection records.
    await world.advance(40_000)
    await stage.visit(device, a)
    // The backup node misses the new will, but gets the new status.
    const { copies } = a.broker.clusteredNode.reconciler
    copies.willChanged = () => {}
    await stage.visit(device, a)
    delete copies.willChanged
    Object.assign(device, { reconnects: true, nodes: [a.name] })
    const heal = network.cut([backup, other].flatMap(({ name }) => [[a.name, name], [name, a.name]]))
    await world.advance(25_000)
    assert.equal(stage.statuses[1], "offline")
    heal()
    await world.advance(20_000)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
  },

  "a device renews its status after a backup node that only missed its node has published an old will": async (
    stage
  ) => {
    const { a, network, world } = stage
    const [backup, other] = stage.backupFirst(a)
    const device = stage.device()
    device.terms = { ...device.terms, cleanStart: true, isDurable: false }
    await stage.visit(device, a)
    // The backup node gets the new status through the third node, but not the news that the device's node is alive.
    const { membership } = backup.broker.clusteredNode
    membership.status = (name) => name === a.name ? "dead" : membership.table.get(name)?.status
    const heal = network.cut([[a.name, backup.name], [backup.name, a.name]])
    await world.advance(11_000)
    await stage.visit(device, a)
    Object.assign(device, { reconnects: true, nodes: [a.name] })
    await world.advance(30_000)
    assert.equal(stage.statuses[stage.machines.indexOf(other)], "offline")
    delete membership.status
    heal()
    await world.advance(30_000)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
  },

  "a node that reaches two sessions of a client resumes the later one": async (stage) => {
    const { a, b, c, network, world } = stage
    const client = stage.client()
    await stage.visit(client, c)
    network.cut([[b.name, c.name], [c.name, b.name]])
    await world.advance(45_000)
    // The third node does not tell c of the later session.
    await stage.visit(client, b, 7_000)
    assert.deepEqual([b, c].map(({ broker }) => broker.sessions.size), [1, 1])
    await stage.visit(client, a, 5_000)
    assert.deepEqual([client.isConnected, client.visit.sessionPresent, b.broker.sessions.size], [true, true, 0])
  },

  "a will that waits for the records survives a crash": async (stage) => {
    const { a, world } = stage
    const device = stage.device()
    device.terms = { ...device.terms, cleanStart: true, isDurable: false }
    await stage.visit(device, a)
    // After its pause, the node waits in vain for the responses of its peers.
    a.broker.clusteredNode.reconciler.resync.onResponse = () => {}
    a.process.frozen = []
    await world.advance(2_000)
    device.leave("close")
    world.thaw(a.process)
    await world.advance(1_000)
    await stage.restart(a)
    await world.advance(60_000)
    assert.deepEqual(stage.statuses, ["offline", "offline", "offline"])
  },

  "the will of a session that has expired during a stop survives a crash": async (stage) => {
    const { a, b, c, network, world } = stage
    const device = stage.device()
    device.terms = { ...device.terms, cleanStart: true, isDurable: false }
    // No backup node gets a copy of the will.
    for (const { broker } of [b, c]) broker.clusteredNode.reconciler.parts.at(-2).receive = () => {}
    await stage.visit(device, a)
    await stage.restart(a)
    a.kill()
    await world.advance(5_000)
    // Without links, the node waits in vain for the connection records.
    const heal = network.cut([b, c].flatMap(({ name }) => [[a.name, name], [name, a.name]]))
    await stage.restart(a)
    heal()
    await stage.restart(a)
    await world.advance(15_000)
    assert.deepEqual(stage.statuses, ["offline", "offline", "offline"])
  },

  "a will replaces a status that only an absent peer has kept": async (stage) => {
    const { a, b, c, world } = stage
    const device = stage.device()
    const { onAccepted } = device
    device.onAccepted = () => {}
    await stage.visit(device, a)
    a.disk.slowness = 60_000
    const { retained } = c.broker.clusteredNode
    retained.receive = () => {}
    onAccepted()
    await world.advance(200)
    assert.deepEqual(stage.statuses, ["online", "online", "undefined"])
    b.kill()
    a.disk.slowness = 0
    await stage.restart(a)
    delete retained.receive
    await world.advance(10_000)
    b.start()
    await world.advance(15_000)
    assert.deepEqual(stage.statuses, ["offline", "offline", "offline"])
  },

  "an old session does not hide the messages that were kept from it": async (stage) => {
    const { a, b, c, world } = stage
    const [mover, stayer, publisher] = ["sub0", "sub1", "pub0"].map((id) => stage.client(id))
    mover.topicFilter = "data"
    stayer.topicFilter = "other"
    await world.advance(40_000)
    for (const client of [mover, stayer]) await stage.visit(client, b)
    await stage.visit(publisher, c)
    await world.advance(5_000)
    b.kill()
    await stage.visit(mover, a, 3_000)
    mover.leave("disconnect")
    await world.advance(1_000)
    // The first message goes only to a. The second one takes b's position beyond it.
    publisher.publish("data", "first", 1)
    publisher.publish("other", "second", 1)
    await world.advance(1_000)
    a.kill()
    b.start()
    await world.advance(5_000)
    await stage.visit(mover, c, 3_000)
    a.start()
    await world.advance(10_000)
    assert.deepEqual(mover.received.map(({ payload }) => payload), ["first"])
  },

  "a will that has moved still replaces the status of its own connection": async (stage) => {
    const { a, b, world } = stage
    const device = stage.device()
    await stage.visit(device, a)
    device.onAccepted()
    await world.advance(500)
    await stage.restart(a)
    a.run(a.broker.clusteredNode.leave(["c"]), () => a.kill())
    await world.advance(500)
    await stage.restart(b)
    assert.deepEqual(stage.statuses, ["online", "online"])
    await world.advance(5_000)
    assert.deepEqual(stage.statuses, ["offline", "offline"])
  },

  "a will that a crash brings back leaves the status of the next connection alone": async (stage) => {
    const { a, b, world } = stage
    const device = stage.device()
    device.terms = { ...device.terms, cleanStart: true, isDurable: false }
    // The start of the cluster has to be so long ago that the nodes keep no connection records.
    await world.advance(40_000)
    await stage.visit(device, a, 50)
    a.disk.slowness = 5_000
    device.leave("close")
    await world.advance(50)
    await stage.visit(device, b, 50)
    a.disk.slowness = 0
    await stage.restart(a)
    await world.advance(60_000)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
  },

  "a repeated order does not take a session from a client that has come back": async (stage) => {
    const { a, b } = stage
    const client = stage.client()
    await stage.visit(client, a)
    const { departures } = a.broker.clusteredNode.takeover
    const order = departures.order.bind(departures)
    departures.order = (one) => [one, { ...one, token: one.token + 1 }].forEach(order)
    // The client is back before the first move has ended, so the second order still waits then.
    a.disk.slowness = b.disk.slowness = 300
    await stage.visit(client, b, 50)
    await stage.visit(client, a, 10_000)
    assert.ok(client.isConnected && client.visit.sessionPresent)
  },

  "a client finds its session while that waits for a claimant that has crashed": async (stage) => {
    const { a, b, c, world } = stage
    const { departures } = b.broker.clusteredNode.takeover
    const client = stage.client()
    await stage.visit(client, b)
    departures.order = (order) => {
      delete departures.order
      world.after(0, () => a.kill())
      world.after(50, () => departures.order(order), b.process)
    }
    await stage.visit(client, a, 700)
    await stage.visit(client, c, 10_000)
    assert.ok(client.visit.sessionPresent)
  },

  "a CONNECT that its client has given up leaves no session after the end of a later one": (stage) =>
    endLater(stage, "close"),

  "a CONNECT whose client has vanished leaves no session after the end of a later one": (stage) =>
    endLater(stage, "vanish"),

  "a CONNECT that its client has given up does not disconnect a later clean start": (stage) => serveLate(stage, true),

  "a CONNECT that its client has given up does not disconnect a later one": (stage) => serveLate(stage, false),

  "a message that the new node has passed still comes before the next one": async (stage) => {
    const { a, b, c, network, world } = stage
    const [mover, stayer, publisher] = ["sub0", "sub1", "pub0"].map((id) => stage.client(id))
    mover.topicFilter = stayer.topicFilter = "data"
    await stage.visit(mover, a)
    await stage.visit(stayer, b)
    await stage.visit(publisher, c)
    // Only b gets the first message, and no node gets the second one.
    const heals = []
    for (const [payload, { name }] of [["first", a], ["second", b]] as const) {
      heals.push(network.cut([[c.name, name]]))
      publisher.publish("data", payload, 2)
      await world.advance(100)
    }
    c.losePower()
    for (const heal of heals) heal()
    await world.advance(10_000)
    await stage.visit(mover, b)
    c.start()
    await world.advance(5_000)
    for (const { received } of [mover, stayer]) {
      assert.deepEqual(received.map(({ payload }) => payload), ["first", "second"])
    }
  },

  "a copy that has skipped messages takes no later ones in its next move": async (stage) => {
    const { a, b, c, world } = stage
    const [mover, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    mover.topicFilter = "data"
    await stage.visit(mover, a)
    await stage.visit(publisher, c)
    // The move fails at its end, so the copy on a comes back and is merged. In that move c is slow to confirm.
    const { departures } = a.broker.clusteredNode.takeover
    const taken = departures.taken.bind(departures)
    let responses = 0
    departures.taken = (clientId, token, routes) => {
      if (++responses === 2) {
        departures.barrierPassed = () => {}
        a.disk.slowness = 200
        return departures.refused(clientId, token)
      }
      if (responses !== 3) return taken(clientId, token, routes)
      publisher.publish("data", "first", 1)
      world.after(50, () => {
        taken(clientId, token, routes)
        publisher.publish("data", "second", 1)
      }, a.process)
    }
    await stage.visit(mover, b, 20_000)
    assert.deepEqual(mover.received.map(({ payload }) => payload), ["first", "second"])
  },

  "a session that reaches a leaving node after its hand-over is handed over too": async (stage) => {
    const { a, b, c, world } = stage
    const client = stage.client()
    await stage.visit(client, a)
    // The claim of c gets a response only after c has handed its sessions over.
    const { departures } = a.broker.clusteredNode.takeover
    departures.order = (order) => {
      delete departures.order
      world.after(2_000, () => departures.order(order), a.process)
    }
    await stage.visit(client, c, 100)
    c.run(c.broker.clusteredNode.leave([]), () => {})
    await world.advance(5_000)
    await stage.visit(client, b)
    assert.deepEqual([client.visit.sessionPresent, c.broker.sessions.size], [true, 0])
  },

  "a node does not hang if a retained message changes while a link closes": async (stage) => {
    const { a, b, world } = stage
    const { broker: { clusteredNode: { links, retained }, services: { retainer } } } = a
    const device = stage.device()
    await stage.visit(device, a)
    world.after(0, () => {
      links.drop(b.name, "the test")
      assert.ok(links.isCongested(b.name))
      retained.changed("status", retainer.get("status"))
      retained.flush()
    }, a.process)
    await world.advance(3_000)
    assert.equal(links.peers.size, 2)
  },

  "only a node that stays warns of a member that stops": async ({ a, b, c, world }) => {
    const warnings = []
    for (const { broker, name } of [b, c]) broker.services.log.warning = (text) => warnings.push(`${name}: ${text}`)
    world.after(0, b.broker.clusteredNode.prepareStop, b.process)
    a.run(a.broker.shutdown, () => {})
    await world.advance(1_000)
    assert.deepEqual(warnings, ["c: cluster: member is dead"])
  },

  "two busy nodes leave together and lose no message": async (stage) => {
    const { a, b, c, world } = stage
    const publishers = ["pub0", "pub1", "pub2"].map((id) => stage.client(id))
    const subscribers = ["sub0", "sub1", "sub2", "sub3"].map((id) => stage.client(id))
    for (const subscriber of subscribers) subscriber.topicFilter = "data"
    for (const client of [...publishers, ...subscribers]) {
      await stage.visit(client, world.pick([a, b]), 100)
      Object.assign(client, { reconnects: true, nodes: [c.name] })
    }

    for (const machine of stage.machines) stage.starve(machine, 500)
    for (const machine of [a, b]) {
      world.after(1_000, () => machine.run(machine.broker.clusteredNode.leave(["a", "b"]), () => {}))
    }
    for (let serial = 0; serial < 100; serial++) {
      const publisher = world.pick(publishers)
      publisher.publish("data", `${publisher.id}#${serial}`, world.pick([1, 2]))
      await world.advance(40)
    }
    await world.advance(30_000)
    const pending = publishers.flatMap(({ sent }) => sent).filter(({ acknowledgedAt }) => acknowledgedAt < Infinity)
    assert.equal(pending.length, 100)
    for (const { id, received, visits } of subscribers) {
      const lost = pending.filter((sent) => !received.some(({ payload }) => payload === sent.payload))
      assert.equal(lost.length, 0, `${id} lacks ${lost.map(({ payload }) => payload)}`)
      assert.ok(visits.at(-1).sessionPresent, `${id} has lost its session`)
    }
    assert.deepEqual([a, b].map(({ broker }) => broker.sessions.size), [0, 0])
  }
}

replacePlatform(undefined)
const { openStage } = await import("./Stage.ts")
const { absenceScenarios } = await import("./absenceScenarios.ts")
const { databaseScenarios } = await import("./databaseScenarios.ts")
const { outageScenarios } = await import("./outageScenarios.ts")
const { receiptScenarios, receiptScenariosWithDatabase } = await import("./receiptScenarios.ts")
const { groupScenarios } = await import("./groupScenarios.ts")
const { replacementScenarios } = await import("./replacementScenarios.ts")
const { adoptionScenarios } = await import("./adoptionScenarios.ts")
const { replicaScenarios } = await import("./replicaScenarios.ts")
const { pageScenarios, pageScenariosWithDatabase } = await import("./pageScenarios.ts")
const { letterScenarios } = await import("./letterScenarios.ts")
const { rewindScenarios } = await import("./rewindScenarios.ts")
const withDatabase = {
  ...databaseScenarios,
  ...rewindScenarios,
  ...groupScenarios,
  ...outageScenarios,
  ...receiptScenariosWithDatabase,
  ...pageScenariosWithDatabase
}
const ownershipOf = (name: string) => name in withDatabase ? "database" : "gossip"
/** These lose a store for good, and its replica would be adopted instead. */
const losingStores = [
  "replaced store:",
  "DISK:",
  "MEET: an empty node keeps messages",
  "MEET: a linked peer whose routes are late",
  "new messages flow when the sender of a long queue has lost its disk"
]
/**
 * These silence or slow down a node at an exact moment. As a holder, it would also delay the commits of its owner, and
 * the owner's return after a crash.
 */
const silencingHolders = [
  "STORE: a peer keeps messages for a dead node",
  "a status does not outlive a node that is lost before",
  "a silent backup node delays only",
  "DONATE: the delayed confirmation",
  "a leave under load",
  "the wills of a silent node are dropped",
  "a message that the new node has passed",
  "a client that gives up before each slow move",
  "OPEN: a clean start begins no persistent session before",
  "WAIT: the successor of a donor may be on a linked peer"
]
/** In these, a node leaves while another one is absent. It could not take that node's replica along. */
const leavingHolders = [
  "a backup node publishes the wills of a lost node before it leaves",
  "a backup node that leaves"
]
const hasReplicas = (name: string) =>
  ![...losingStores, ...silencingHolders, ...leavingHolders].some((start) => name.startsWith(start))
const chosen = process.argv.slice(2)
const { SEED, SEEDS, TRACE } = process.env
const seeds = Array.from({ length: Number(SEEDS || 1) }, (_, index) => Number(SEED || 1) + index)
let failed = 0
for (
  const [name, play] of Object.entries({
    ...scenarios,
    ...absenceScenarios,
    ...receiptScenarios,
    ...replacementScenarios,
    ...adoptionScenarios,
    ...replicaScenarios,
    ...pageScenarios,
    ...letterScenarios,
    ...withDatabase
  })
) {
  if (chosen.length > 0 && !chosen.some((part) => name.includes(part))) continue
  const before = failed
  for (const seed of seeds) {
    try {
      const stage = await openStage(seed, ownershipOf(name), TRACE ? console.log : undefined, hasReplicas(name))
      await play(stage)
      assert.deepEqual(stage.history.errors, [])
    } catch (error) {
      failed++
      console.log(`FAILED with seed ${seed}: ${name}: ${error.message}`)
    }
  }
  if (failed === before) console.log(`passed: ${name}`)
}
process.exit(failed > 0 ? 1 : 0)
