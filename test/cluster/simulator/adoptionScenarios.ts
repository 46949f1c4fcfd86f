// Scripted runs in which the store of a dead node is adopted under gossip. scenarios.ts plays them.
import assert from "node:assert/strict"
import { adoptionKind } from "../../../src/manage/cluster/Adoption.ts"
import type { Client } from "./Client.ts"
import { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"

const numbered = (prefix: string) => Array.from({ length: 10 }, (_, index) => `${prefix}${index}`)

/** The client has a session on this machine, and is offline. */
export const sleeper = async (stage: Stage, machine: Machine, id = "sub0"): Promise<Client> => {
  const client = Object.assign(stage.client(id), { topicFilter: id })
  await stage.visit(client, machine)
  client.leave("disconnect")
  return client
}

/** Returns the payloads, when they are acknowledged. */
export const send = async (stage: Stage, from: Machine, { id }: Client, prefix: string) => {
  const publisher = Object.assign(stage.client(`pub-${prefix}`), { terms: { cleanStart: true, isDurable: false } })
  await stage.visit(publisher, from)
  for (const payload of numbered(prefix)) publisher.publish(id, payload, 2)
  await stage.world.advance(4_000)
  assert.ok(publisher.isIdle)
  publisher.leave("disconnect")
  return numbered(prefix)
}

export const expectResumed = async (stage: Stage, client: Client, on: Machine, payloads: ReadonlyArray<string>) => {
  await stage.visit(client, on, 2_000)
  assert.equal(client.visit.sessionPresent, true)
  assert.deepEqual(client.received.map(({ payload }) => payload), payloads)
}

export const statesOn = ({ broker }: Machine) =>
  Array.from(broker.builtIn.records.of(adoptionKind).all(), ({ member, state }) => `${member} ${state}`).sort()

const adopt = async ({ world }: Stage, host: Machine, directory: string, millis = 3_000) => {
  let refusal: string | undefined = "no response"
  host.adopt(directory, (result) => refusal = result)
  await world.advance(millis)
  return refusal
}

/** The node c is lost with a session that has messages there and in the outbox of a. */
export const loseC = async (stage: Stage) => {
  const { a, c, world } = stage
  const client = await sleeper(stage, c)
  const before = await send(stage, a, client, "before")
  c.losePower()
  await world.advance(12_000)
  return { client, payloads: [...before, ...await send(stage, a, client, "after")] }
}

export const adoptionScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "an adopted disk brings its sessions back, with their messages in order": async (stage) => {
    const { a, b, c } = stage
    const { client, payloads } = await loseC(stage)
    assert.equal(await adopt(stage, b, c.salvageDisks()), undefined)
    assert.deepEqual(statesOn(a), ["c done"])
    assert.equal(a.broker.clusteredNode.membership.status("c"), undefined)
    await expectResumed(stage, client, a, payloads)
  },

  "the disk of a member that only one node reaches is not adopted": async (stage) => {
    const { a, c, network, world } = stage
    network.cut([["a", "c"], ["c", "a"]])
    await world.advance(20_000)
    assert.match(await adopt(stage, a, c.salvageDisks([c.disk.clone()])), /^c: this member/)
    assert.deepEqual(statesOn(a), [])
  },

  "a store is adopted once, also if two nodes begin with copies of it at the same time": async (stage) => {
    const { a, b, c } = stage
    const { client, payloads } = await loseC(stage)
    const [one, other] = [c.salvageDisks([c.disk.clone()]), c.salvageDisks([c.disk.clone()])]
    const refusals = []
    b.adopt(other, (refusal) => refusals.push(refusal))
    refusals.push(await adopt(stage, a, one, 20_000))
    assert.ok(refusals.some((refusal) => /about to adopt|has adopted/.test(refusal)), refusals.join())
    await adopt(stage, a, one)
    assert.match(await adopt(stage, a, one), /has adopted .* before/)
    assert.match(await adopt(stage, b, other), /has adopted .* before/)
    await expectResumed(stage, client, a, payloads)
  },

  "an adoption goes on after a crash of its host": async (stage) => {
    const { a, b, c, world } = stage
    const { client, payloads } = await loseC(stage)
    b.onRecovery = () => {
      b.onRecovery = () => {}
      world.after(world.spread(1, 600), () => b.kill())
    }
    await adopt(stage, b, c.salvageDisks())
    b.start()
    await world.advance(20_000)
    assert.deepEqual(statesOn(a), ["c done"])
    await expectResumed(stage, client, a, payloads)
  },

  "an adopted store that reappears after a restart of all nodes is set aside": async (stage) => {
    const { a, b, c, world } = stage
    const { client, payloads } = await loseC(stage)
    await adopt(stage, b, c.salvageDisks([c.disk.clone()]))
    await expectResumed(stage, client, a, payloads)
    for (const machine of [a, b]) machine.kill()
    for (const machine of [a, b, c]) machine.start()
    await world.advance(15_000)
    assert.equal(c.setAside.length, 1)
    assert.equal(c.broker.clusteredNode.links.peers.size, 2)
    await expectResumed(stage, client, c, payloads)
  },

  "a member that was adopted during a partition sets its store aside when the partition heals": async (stage) => {
    const { a, c, network, world } = stage
    const client = await sleeper(stage, c)
    const payloads = await send(stage, a, client, "m")
    const heal = network.cut([["a", "c"], ["c", "a"], ["b", "c"], ["c", "b"]])
    await world.advance(20_000)
    await adopt(stage, a, c.salvageDisks([c.disk.clone()]))
    heal()
    await world.advance(20_000)
    assert.equal(c.setAside.length, 1)
    await expectResumed(stage, client, c, payloads)
  },

  "a successor whose clock is behind waits for the adoption, and its messages arrive": async (stage) => {
    const { a, b, c, world } = stage
    const { client, payloads } = await loseC(stage)
    const [directory, old] = [c.salvageDisks(), c.disk]
    old.slowness = 300
    b.adopt(directory)
    c.replaceDisk()
    c.process.clockError = -600_000
    await world.advance(1_500)
    c.start()
    await world.advance(1_500)
    assert.equal(c.broker, undefined)
    await world.advance(40_000)
    assert.ok(c.broker.clusteredNode.links.self.epoch > [...a.broker.builtIn.records.of(adoptionKind).all()][0].epoch)
    await expectResumed(stage, client, a, [...payloads, ...await send(stage, c, client, "new")])
  },

  "a successor that is cut off while it waits for the adoption serves no client": async (stage) => {
    const { b, c, network, world } = stage
    const { client, payloads } = await loseC(stage)
    const [directory, old] = [c.salvageDisks(), c.disk]
    old.slowness = 300
    b.adopt(directory)
    c.replaceDisk()
    await world.advance(1_500)
    c.start()
    await world.advance(1_500)
    const heal = network.cut([["a", "c"], ["c", "a"], ["b", "c"], ["c", "b"]])
    await world.advance(40_000)
    assert.equal(c.broker, undefined)
    heal()
    await world.advance(40_000)
    await expectResumed(stage, client, c, payloads)
  },

  "an adoption ends although its store has messages for another absent member": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, b)
    b.kill()
    const payloads = await send(stage, c, client, "m")
    c.losePower()
    await world.advance(12_000)
    await adopt(stage, a, c.salvageDisks(), 40_000)
    assert.deepEqual(statesOn(a), ["c done"])
    await stage.restart(a)
    b.start()
    await world.advance(5_000)
    await expectResumed(stage, client, b, payloads)
  },

  "recovery brokers on two hosts reach each other at the ports of their hosts": async (stage) => {
    const { a, b, c, world } = stage
    a.site.names = [...a.site.names, "d"]
    const d = new Machine("d", a.site)
    d.start()
    await world.advance(3_000)
    const client = await sleeper(stage, d)
    d.losePower()
    const payloads = await send(stage, c, client, "m")
    c.losePower()
    await world.advance(12_000)
    b.adopt(d.salvageDisks())
    await adopt(stage, a, c.salvageDisks(), 10_000)
    assert.deepEqual(statesOn(a), ["c done", "d done"])
    await expectResumed(stage, client, a, payloads)
  }
}
