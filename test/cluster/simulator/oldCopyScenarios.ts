// Scripted runs in which an old copy of a session meets the client's later one. scenarios.ts plays them.
import assert from "node:assert/strict"
import { rendezvous } from "../../../src/base/std/hash.ts"
import type { Client } from "./Client.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"

/** The machine keeps its copy of each session that leaves. */
const keepCopies = ({ broker }: Machine): void => {
  const { transfers } = broker.sessions
  const yieldTo = transfers.yieldTo.bind(transfers)
  transfers.yieldTo = (id, end, reply) =>
    yieldTo(id, end, (readout) => reply(readout && Object.assign(readout, { finish: () => {} })))
}

/** In a settled cluster, the client starts clean on a node that still has a copy. That node crashes at CONNACK. */
export const startCleanBesideCopy = (isDurable: boolean) => async (stage: Stage): Promise<void> => {
  const { a, b, c, world } = stage
  const [client, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
  const { terms } = client
  client.topicFilter = "data"
  await stage.visit(publisher, c)
  keepCopies(a)
  for (const machine of [a, b]) await stage.visit(client, machine)
  await world.advance(40_000)
  assert.ok(!a.broker.services.cluster.reconciler.isUnsettled)
  Object.assign(client, { terms: { cleanStart: true, isDurable }, topicFilter: undefined })
  client.onAccepted = () => a.kill()
  await stage.visit(client, a)
  assert.equal(a.broker, undefined)
  Object.assign(client, { terms, onAccepted: () => {} })
  a.start()
  await world.advance(5_000)
  await stage.visit(client, a)
  publisher.publish("data", "unwanted", 1)
  await world.advance(2_000)
  assert.deepEqual([client.isConnected, client.received.length], [true, 0])
}

/** A member of a shared group visits these machines. It moves on to c while a QoS 2 exchange is open. */
const leaveCopies = async (stage: Stage, machines: ReadonlyArray<Machine>): Promise<Client> => {
  const [member, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
  Object.assign(member, { topicFilter: "$share/group/data", workMillis: 500 })
  await stage.visit(publisher, stage.c)
  machines.forEach(keepCopies)
  for (const machine of machines) await stage.visit(member, machine, 2_000)
  publisher.publish("data", "first", 2)
  await stage.world.advance(100)
  await stage.visit(member, stage.c, 2_000)
  return member
}

/** While c is stopped, the CONNECTs of the member take its old copies to these machines. */
const expectOnce = async (stage: Stage, member: Client, machines: ReadonlyArray<Machine>): Promise<void> => {
  const { a, b, c, world } = stage
  c.stop(() => {})
  await world.advance(4_000)
  for (const machine of [a, b]) await stage.restart(machine)
  await world.advance(4_000)
  for (const machine of machines) await stage.visit(member, machine, 6_000)
  c.start()
  await world.advance(5_000)
  await stage.visit(member, c, 5_000)
  assert.ok(member.isConnected)
  assert.deepEqual(member.received.map(({ payload }) => payload), ["first"])
}

export const oldCopyScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "old copy: an open QoS 2 exchange is recognized after a restart": async (stage) => {
    await expectOnce(stage, await leaveCopies(stage, [stage.a]), [stage.b])
  },

  "old copy: an open QoS 2 exchange is recognized after a merge of two copies": async (stage) => {
    await expectOnce(stage, await leaveCopies(stage, [stage.a, stage.b]), [])
  },

  "old copy: messages that were not kept for its node do not count as received": async (stage) => {
    const { a, b, c, network, world } = stage
    const [client, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    client.topicFilter = "data"
    stage.waitAfterCrash(false)
    // In a settled cluster, the first session keeps no deduplication windows.
    await world.advance(40_000)
    await stage.visit(client, a)
    a.kill()
    await stage.visit(client, c, 8_000)
    client.leave("disconnect")
    await stage.visit(publisher, b)
    publisher.publish("data", "skipped", 1)
    await world.advance(500)
    // Only the store of b can tell a of the later session.
    const heal = network.cut([a, b].flatMap(({ name }) => [[name, c.name], [c.name, name]]))
    await stage.restart(b)
    a.start()
    await stage.visit(publisher, b, 7_000)
    publisher.publish("data", "kept", 1)
    await world.advance(2_000)
    await stage.visit(client, a, 7_000)
    heal()
    await world.advance(10_000)
    assert.deepEqual(client.received.map(({ payload }) => payload).sort(), ["kept", "skipped"])
  },

  "old copy: a crash after a clean start does not bring it back": startCleanBesideCopy(true),
  "old copy: a crash after a clean session does not bring it back": startCleanBesideCopy(false),

  "old copy: a CONNECT that finds its session late does not undo a later clean start": async (stage) => {
    const { a, b, c, network, world } = stage
    const ids = Array.from({ length: 99 }, (_, index) => `sub${index}`)
    const client = stage.client(ids.find((id) => rendezvous(["a", "b", "c"], id) === "c"))
    await stage.visit(client, b)
    client.leave("disconnect")
    const heal = network.cut([a, b].flatMap(({ name }) => [[name, c.name], [c.name, name]]))
    // The claim gets no response from c, so a asks b after 500 ms.
    await stage.visit(client, a, 200)
    client.terms = { cleanStart: true, isDurable: false }
    await stage.visit(client, c, 11_000)
    assert.ok(client.isConnected)
    client.leave("disconnect")
    heal()
    await world.advance(10_000)
    assert.deepEqual(stage.machines.map(({ broker }) => broker.sessions.size), [0, 0, 0])
  }
}
