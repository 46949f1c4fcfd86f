// Scripted runs of three simulated nodes with a shared database. scenarios.ts plays them.
import assert from "node:assert/strict"
import { Effect } from "effect"
import { Wanted } from "../../../src/cluster/sessions/orderFrames.ts"
import { storeFailure } from "../../../src/store/Engine.ts"
import type { Client } from "./Client.ts"
import { databaseHost } from "./DatabaseServer.ts"
import { startCleanBesideCopy } from "./oldCopyScenarios.ts"
import type { Stage } from "./Stage.ts"
import { keepData } from "./streamScenarios.ts"

const payloadsOf = ({ received }: Client) => received.map(({ payload }) => payload)

/** The client gives its CONNECT up, and ends its session on b. After the failure it must get a new one. */
const endsElsewhere = async (stage: Stage, client: Client, meanwhile: () => void, heal: () => void): Promise<void> => {
  const { a, b, world } = stage
  const { terms } = client
  await stage.visit(client, a, 600)
  client.terms = { cleanStart: true, isDurable: false }
  client.onAccepted = () => client.leave("disconnect")
  await stage.visit(client, b, 1_600)
  assert.ok(client.visits.at(-1).acceptedAt < Infinity)
  meanwhile()
  await world.advance(4_000)
  heal()
  await world.advance(3_000)
  client.terms = terms
  await stage.visit(client, a)
  assert.ok(client.visits.at(-1).acceptedAt < Infinity)
  assert.equal(client.visits.at(-1).sessionPresent, false)
}

const publishOnNewNode = async (stage: Stage, topicFilter: string): Promise<void> => {
  const { a, b, c, world } = stage
  const [subscriber, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
  c.kill()
  await world.advance(20_000)
  subscriber.topicFilter = topicFilter
  await stage.visit(subscriber, b)
  b.losePower()
  c.start()
  await world.advance(4_000)
  await stage.visit(publisher, c)
  publisher.publish("data", "kept", 1)
  await world.advance(30_000)
  await stage.visit(subscriber, a)
  assert.deepEqual(payloadsOf(subscriber), ["kept"])
}

export const databaseScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a new node keeps messages for a dead member that it has never met": (stage) => publishOnNewNode(stage, "data"),
  "a new node keeps messages for the shared group of such a member": (stage) =>
    publishOnNewNode(stage, "$share/g/data"),

  "a QoS 2 message arrives once if its publisher repeats it after a long outage of the database": async (stage) => {
    const { a, b, database, world } = stage
    const [subscriber, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    subscriber.topicFilter = "data"
    await stage.visit(subscriber, a)
    await stage.visit(publisher, b)
    const start = database.server.stop()
    publisher.publish("data", "first", 2)
    publisher.leave("vanish")
    await world.advance(15_000)
    start()
    await world.advance(2_000)
    await stage.visit(publisher, b)
    assert.deepEqual(payloadsOf(subscriber), ["first"])
  },

  "a member of a shared group gets a QoS 2 message once, although a broken move has left a copy": async (stage) => {
    const { a, b, c, world } = stage
    const [member, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    member.topicFilter = "$share/group/data"
    member.workMillis = 500
    await stage.visit(member, c)
    await stage.visit(publisher, c)
    publisher.publish("data", "first", 2)
    await world.advance(100)
    const { highest } = stage.database.members.get("a").content
    await stage.visit(member, a, 0)
    while (highest.message === 0 && world.now < 10_000) await world.advance(0.02)
    a.kill()
    await stage.visit(member, b, 30_000)
    assert.deepEqual(payloadsOf(member), ["first"])
  },

  "a member of a shared group gets a QoS 2 message once, although both nodes of its move crash": async (stage) => {
    const { a, b, c, world } = stage
    const [member, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    member.topicFilter = "$share/group/data"
    member.workMillis = 500
    await stage.visit(member, c)
    await stage.visit(publisher, c)
    publisher.publish("data", "first", 2)
    await world.advance(100)
    a.broker.clusteredNode.takeover.onTransition = (_, __, event) => {
      if (event === "complete") world.after(0, () => c.kill())
    }
    const { highest } = stage.database.members.get("a").content
    await stage.visit(member, a, 0)
    while (highest.message === 0 && world.now < 10_000) await world.advance(0.02)
    a.kill()
    await world.advance(8_000)
    await stage.visit(member, b, 30_000)
    assert.deepEqual(payloadsOf(member), ["first"])
  },

  "a client that returns during a slow move is refused with that reason, and resumes afterwards": async (stage) => {
    const { a, c, world } = stage
    const client = stage.client()
    await stage.visit(client, c)
    const { takeover, takeover: { ownership } } = c.broker.clusteredNode
    takeover.onTransition = (_, __, event) => {
      if (event === "detached") a.process.frozen = []
    }
    await stage.visit(client, a, 100)
    const reasons: Array<string> = []
    const claim = ownership.claim.bind(ownership)
    ownership.parts.claimMillis = 300
    ownership.claim = (request, respond) =>
      claim(request, (claimed) => {
        reasons.push(claimed.reason)
        respond(claimed)
      })
    await stage.visit(client, c)
    assert.deepEqual(reasons, ["an earlier move of its session has not ended"])
    world.thaw(a.process)
    await world.advance(1_000)
    await stage.visit(client, c)
    assert.equal(client.visits.at(-1).sessionPresent, true)
  },

  "a stream reader gets QoS 2 messages once, although it gives up its CONNECT on a slow node": async (stage) => {
    const { a, b, c, world } = stage
    await keepData(stage)
    const [reader, publisher] = ["reader0", "pub0"].map((id) => stage.client(id))
    reader.topicFilter = "$stream/kept@earliest"
    await stage.visit(reader, c)
    await stage.visit(publisher, c)
    reader.leave("vanish")
    const payloads = Array.from({ length: 40 }, (_, index) => `pub0#${index}`)
    for (const payload of payloads) publisher.publish("data", payload, 2)
    await world.advance(1_000)
    // Node a pauses when it has stored the open exchanges, and before it takes the row.
    const { highest } = stage.database.members.get("a").content
    await stage.visit(reader, a, 0)
    for (const end = world.now + 1_000; highest.message === 0; await world.advance(0.02)) assert.ok(world.now < end)
    a.process.frozen = []
    await stage.visit(reader, b)
    world.thaw(a.process)
    await world.advance(10_000)
    assert.deepEqual(payloadsOf(reader), payloads)
  },

  "a recovery broker has the epoch of its lease, so the next holder replaces it whatever the clocks show": async (
    stage
  ) => {
    const { a, b, c, database, world } = stage
    c.process.clockError = 100_000
    await stage.restart(c)
    await world.advance(4_000)
    c.kill()
    await world.advance(4_000)
    const host = a.brokers.size > 1 ? a : b
    assert.equal(host.broker.clusteredNode.links.peers.get("c").epoch, database.members.get("c").row.epoch)
  },

  "a claim that reaches the database late leaves no session after the end of a later one": async (stage) => {
    const { a, b, network, world } = stage
    const client = stage.client()
    assert.ok(!b.broker.clusteredNode.reconciler.isUnsettled)
    const heal = network.cut([[a.name, databaseHost]])
    await stage.visit(client, a, 450)
    client.terms = { cleanStart: true, isDurable: false }
    await stage.visit(client, b, 300)
    client.leave("disconnect")
    await world.advance(300)
    heal()
    await world.advance(4_000)
    assert.deepEqual(stage.machines.map(({ broker }) => broker.sessions.size), [0, 0, 0])
  },

  "a claim that reaches the database late yields to a clean start that waits for the former owner": async (stage) => {
    const { a, b, c, network, world } = stage
    const client = stage.client()
    await stage.visit(client, c)
    const healDatabase = network.cut([[a.name, databaseHost]])
    await stage.visit(client, a, 600)
    const healLink = network.cut([[b.name, c.name]])
    client.terms = { cleanStart: true, isDurable: false }
    client.onAccepted = () => client.leave("disconnect")
    await stage.visit(client, b, 100)
    healDatabase()
    await world.advance(1_200)
    healLink()
    await world.advance(4_000)
    assert.deepEqual(stage.machines.map(({ broker }) => broker.sessions.size), [0, 0, 0])
  },

  "a CONNECT that was closed while it waited makes no claim of its own": async (stage) => {
    const { a, c, world } = stage
    const client = stage.client()
    await stage.visit(client, c)
    c.losePower()
    await world.advance(6_000)
    await stage.visit(client, a, 200)
    await stage.visit(client, a, 200)
    const claimed = a.broker.counters.sessions_claimed_total
    client.leave("close")
    await world.advance(500)
    assert.equal(a.broker.counters.sessions_claimed_total, claimed)
  },

  "an outdated copy follows a session that leaves during their merge": async (stage) => {
    const { a, b, c, world } = stage
    const client = stage.client()
    await stage.visit(client, a)
    // The move fails at its end, and the copy stays on a.
    const { clusteredNode: { takeover: { departures, ownership } }, services: { reads } } = a.broker
    departures.taken = (clientId, token) => departures.refused(clientId, token)
    ownership.keeps = () => {}
    await stage.visit(client, b, 12_000)
    delete departures.taken
    delete ownership.keeps
    // The merge waits for its first page until the session has left again.
    reads.request = (read) => {
      delete reads.request
      world.after(3_000, () => reads.request(read), a.process)
    }
    await stage.visit(client, a)
    await stage.visit(client, c, 5_000)
    assert.deepEqual(stage.machines.map(({ broker }) => broker.sessions.size), [0, 0, 1])
  },

  "nobody publishes the wills of a node that is cut off but renews its lease": async (stage) => {
    const { a, b, c, network, world } = stage
    await stage.visit(stage.device(), a)
    network.cut([b, c].flatMap(({ name }) => [[a.name, name], [name, a.name]]))
    await world.advance(40_000)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
    a.losePower()
    await world.advance(40_000)
    assert.deepEqual(stage.statuses, ["offline", "offline"])
  },

  "the copy of a failed move does not keep messages from its dead owner": async (stage) => {
    const { a, b, c, database, world } = stage
    const [subscriber, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    subscriber.topicFilter = "data"
    await stage.visit(subscriber, a)
    subscriber.topicFilter = undefined
    await stage.visit(subscriber, a)
    await stage.visit(publisher, b)
    // The copy on b waits for the barrier of c, which nobody adopts for now.
    const { watch } = b.broker.engine.lease
    watch.isLost = a.broker.engine.lease.watch.isLost = () => false
    c.kill()
    database.server.slowness.set(b.name, 300)
    await stage.visit(subscriber, b, 700)
    await stage.visit(subscriber, a, 3_000)
    database.server.slowness.clear()
    a.kill()
    await world.advance(10_000)
    publisher.publish("data", "first", 1)
    await world.advance(1_000)
    delete watch.isLost
    await world.advance(5_000)
    await stage.visit(subscriber, b, 3_000)
    assert.deepEqual(payloadsOf(subscriber), ["first"])
  },

  "an isolated node confirms no clean start, because it cannot end the former session": async (stage) => {
    const { a, b, c, network } = stage
    const client = stage.client()
    await stage.visit(client, a)
    network.cut([a.name, c.name, databaseHost].flatMap((name) => [[b.name, name], [name, b.name]]))
    client.terms = { cleanStart: true, isDurable: false }
    await stage.visit(client, b, 3_000)
    assert.ok(!client.isConnected)
  },

  "a repeated clean start is not confirmed before the end of the former session is stored": async (stage) => {
    const { a, b, database } = stage
    const client = stage.client()
    await stage.visit(client, a)
    const start = database.server.stop()
    client.terms = { cleanStart: true, isDurable: false }
    for (const machine of [a, a, b, b]) {
      await stage.visit(client, machine, 2_000)
      assert.ok(!client.isConnected, `visit ${client.visits.length}`)
    }
    start()
    await stage.visit(client, b, 5_000)
    assert.ok(client.isConnected)
  },

  "a crash after a clean start does not bring a copy back": startCleanBesideCopy(true),

  "a clean session begins while the database is down": async (stage) => {
    const client = stage.client()
    client.terms = { cleanStart: true, isDurable: false }
    stage.database.server.stop()
    for (const machine of stage.machines) {
      await stage.visit(client, machine, 1_500)
      assert.ok(client.isConnected)
    }
    assert.deepEqual(stage.machines.map(({ broker }) => broker.sessions.size), [0, 0, 1])
  },

  "a node keeps messages for a dead member that has got a subscriber during a cut": async (stage) => {
    const { a, b, c, network, world } = stage
    const [comer, leaver, third, publisher] = ["sub0", "sub1", "sub2", "pub0"].map((id) => stage.client(id))
    comer.topicFilter = leaver.topicFilter = third.topicFilter = "data"
    await stage.visit(comer, a)
    await stage.visit(leaver, b)
    await stage.visit(publisher, c)
    const heal = network.cut([[b.name, c.name]])
    await stage.visit(comer, b, 1_500)
    await stage.visit(leaver, a, 1_500)
    // This makes a list its holders again, with their latest tokens.
    await stage.visit(third, a, 100)
    b.losePower()
    heal()
    // No node adopts b before the message is published.
    const stop = network.cut([[a.name, databaseHost]])
    c.broker.engine.lease.watch.isLost = () => false
    await world.advance(9_000)
    publisher.publish("data", "first", 1)
    await world.advance(1_000)
    stop()
    await world.advance(15_000)
    await stage.visit(comer, c, 3_000)
    assert.deepEqual(payloadsOf(comer), ["first"])
  },

  "an isolated node with a recovery broker serves no device whose will it cannot keep": async (stage) => {
    const { a, b, c, network, world } = stage
    c.kill()
    await world.advance(4_000)
    const [host, other] = a.brokers.size > 1 ? [a, b] : [b, a]
    assert.equal(host.brokers.size, 2)
    network.cut([other.name, databaseHost].flatMap((name) => [[host.name, name], [name, host.name]]))
    const device = stage.device()
    device.terms = { ...device.terms, cleanStart: true, isDurable: false }
    await stage.visit(device, host, 3_000)
    assert.ok(!device.isConnected)
  },

  "a node keeps no copies of wills in its own recovery broker": async (stage) => {
    const { a: host, world } = stage
    const [lost, other] = stage.backupFirst(host)
    other.broker.engine.lease.watch.isLost = () => false
    lost.kill()
    while (host.brokers.size < 2) await world.advance(100)
    await world.advance(2_000)
    const { links, reconciler } = host.broker.clusteredNode
    assert.deepEqual([links.peers.size, reconciler.copies.backup], [2, other.name])
  },

  "a clean start without the database is not confirmed if a waiting CONNECT has outranked it": async (stage) => {
    const { b, c, database, network, world } = stage
    const [client, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    const { terms } = client
    client.topicFilter = "data"
    for (const one of [client, publisher]) await stage.visit(one, b)
    client.leave("disconnect")
    publisher.publish("data", "unwanted", 1)
    await world.advance(500)
    const start = database.server.stop()
    await stage.visit(client, b, 10)
    Object.assign(client, { terms: { cleanStart: true, isDurable: false }, topicFilter: undefined })
    await stage.visit(client, c, 2_000)
    // The database responds to b first.
    const heal = network.cut([[c.name, databaseHost]])
    start()
    await world.advance(1_000)
    if (!client.isConnected) await stage.visit(client, c, 2_000)
    assert.ok(client.isConnected)
    client.leave("disconnect")
    heal()
    await world.advance(5_000)
    client.terms = terms
    await stage.visit(client, b)
    assert.deepEqual([client.isConnected, client.visit.sessionPresent, payloadsOf(client)], [true, false, []])
  },

  "a CONNECT that waits for a lost owner does not revive an ended session": async (stage) => {
    const { a, b, c, network, world } = stage
    const client = stage.client()
    await stage.visit(client, c)
    c.losePower()
    await world.advance(9_000)
    await endsElsewhere(stage, client, () => {}, network.cut([[b.name, a.name]]))
  },

  "a CONNECT that waits through a pause does not revive an ended session": async (stage) => {
    const { a, b, c, network, world } = stage
    const heal = network.cut([[b.name, a.name], [c.name, a.name]])
    a.process.frozen = []
    await endsElsewhere(stage, stage.client(), () => world.thaw(a.process), heal)
  },

  "a CONNECT that waits through an isolation does not revive an ended session": async (stage) => {
    const { a, b, c, network, world } = stage
    const heal = network.cut([b, c].flatMap(({ name }) => [[a.name, name], [name, a.name]]))
    await world.advance(10_000)
    const { owners } = a.broker.engine
    const { change } = owners
    owners.change = () => Effect.fail(storeFailure("unreachable", "the database is out of reach"))
    await endsElsewhere(stage, stage.client(), () => (owners.change = change), heal)
  },

  "the merge of an outdated copy does not end the order for the current session": async (stage) => {
    const { a, b, c, database, world } = stage
    const client = stage.client()
    await stage.visit(client, a)
    // The move fails at its end, and the copy stays on a.
    const { cluster, takeover: { departures, ownership } } = a.broker.clusteredNode
    departures.taken = (clientId, token) => departures.refused(clientId, token)
    ownership.keeps = () => {}
    await stage.visit(client, b, 12_000)
    delete departures.taken
    delete ownership.keeps
    // The merge begins with a row that is out of date, and b is slow to store it.
    const merge = { clientId: client.id, token: database.owners.get(client.id).token, to: b.name, wanted: Wanted.Merge }
    await stage.visit(client, c)
    const { takeover, takeover: { arrivals } } = b.broker.clusteredNode
    arrivals.installed = (move) => {
      delete arrivals.installed
      world.after(2_000, () => takeover.post(() => arrivals.installed(move)), b.process)
    }
    const begin = () => {
      a.broker.sessions.get(client.id).move.outdate()
      departures.order(merge)
    }
    world.after(0, () => cluster.post(begin), a.process)
    await world.advance(100)
    await stage.visit(client, a, 500)
    await stage.visit(client, b, 5_000)
    assert.equal(client.visits.at(-1).sessionPresent, true)
  },

  "a session that ends while the database is cut off or slow leaves no row": async (stage) => {
    const { a, database, network, world } = stage
    const slowDown = () => {
      database.server.slowness.set(a.name, 2_500)
      return () => database.server.slowness.clear()
    }
    for (const disturb of [slowDown, () => network.cut([[a.name, databaseHost]])]) {
      const client = stage.client()
      client.terms = { cleanStart: true, isDurable: false }
      const heal = disturb()
      client.onAccepted = () => client.leave("disconnect")
      await stage.visit(client, a, 6_000)
      heal()
      await world.advance(40_000)
      assert.deepEqual([...database.owners.keys()], [])
    }
  },

  "a will survives a crash just after CONNACK and a restart of the backup node": async (stage) => {
    const { a, world } = stage
    const [backup] = stage.backupFirst(a)
    const device = stage.device()
    device.terms = { ...device.terms, cleanStart: true, isDurable: false }
    // The will has to wait for an earlier commit.
    stage.database.server.slowness.set(a.name, 40)
    await stage.visit(device, a, 0)
    while (stage.statuses.some((status) => status !== "online") && world.now < 10_000) {
      world.after(0, () => a.broker.services.journal.commits.force(), a.process)
      await world.advance(1)
    }
    await stage.restart(a)
    await stage.restart(backup)
    await world.advance(40_000)
    assert.deepEqual(stage.statuses, ["offline", "offline", "offline"])
  }
}
