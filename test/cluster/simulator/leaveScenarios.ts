// Scripted runs in which state moves between nodes during a failure. scenarios.ts plays them.
import assert from "node:assert/strict"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import type { Client } from "./Client.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"

const payloads = Array.from({ length: 8 }, (_, index) => `job0#${index}`)

const carriers = [
  ["sessions", FrameKind.SessionPart, 12],
  ["group queues", FrameKind.Messages, 1],
  ["delayed messages", FrameKind.DelayedChunk, 1],
  ["streams", FrameKind.Request, 1]
] as const

const sleeper = async (stage: Stage, id: string, topicFilter: string, machine: Machine): Promise<Client> => {
  const client = Object.assign(stage.client(id), { topicFilter })
  await stage.visit(client, machine, 200)
  client.leave("disconnect")
  return client
}

const publish = async (stage: Stage, machine: Machine, ...topics: ReadonlyArray<string>): Promise<void> => {
  const publisher = stage.client("pub0")
  await stage.visit(publisher, machine, 300)
  for (const topic of topics) for (const payload of payloads) publisher.publish(topic, payload, 2)
  await stage.world.advance(1_000)
  assert.ok(publisher.isIdle)
  publisher.leave("disconnect")
}

const expectAll = ({ id, received }: Client): void => {
  const got = received.map(({ payload }) => payload).sort()
  assert.deepEqual(got, payloads, `${id} has got [${got}]`)
}

/** The failure begins soon after the leaver has sent one of its first frames of this kind. The seed chooses when. */
const disturbLeave = async (stage: Stage, failure: string, kind: FrameKind, mostFrames: number): Promise<void> => {
  const { a, b, c, machines, network, world } = stage
  a.site.flags = { "streams.kept.filters": ["data"] }
  for (const machine of machines) await stage.restart(machine)
  await world.advance(10_000)
  const clients = [
    await sleeper(stage, "sub0", "data", a),
    await sleeper(stage, "mem0", "$share/group/data", a),
    await sleeper(stage, "alarm0", "due", a),
    await sleeper(stage, "reader0", "$stream/kept@earliest", a)
  ]
  await publish(stage, a, "data", "$delayed/20/due")

  let [isOver, hasLeft] = [false, false]
  const leave = () => a.leave([], () => hasLeft = true)
  const fail = (peer: Machine) => {
    world.trace?.(`FAULT of the ${failure}, with ${peer.name}`)
    const millis = world.spread(100, 20_000)
    world.after(millis, () => isOver = true)
    if (failure === "link") return world.after(millis, network.cut([["a", peer.name], [peer.name, "a"]]))
    const victim = failure === "leaver" ? a : peer
    if (victim === a && hasLeft) return
    if (world.chance(0.5)) victim.kill()
    else victim.losePower()
    world.after(millis, () => victim.start(() => victim === a && leave()))
  }
  for (const { disk } of machines) disk.slowness = world.pick([0, 100])
  const { links } = a.broker.clusteredNode
  const { send } = links
  let frames = Math.ceil(world.between(0, mostFrames))
  links.send = (peer, frame, body) => {
    const counts = frame === kind && (kind === FrameKind.SessionPart || Buffer.from(body).includes(payloads[0]))
    if (counts && --frames === 0) world.after(world.spread(0.1, 200), () => fail(stage[peer]))
    return send(peer, frame, body)
  }
  leave()
  for (let seconds = 0; seconds < 120 && !(isOver && hasLeft); seconds++) await world.advance(1_000)
  assert.deepEqual({ isOver, hasLeft }, { isOver: true, hasLeft: true })
  await world.advance(10_000)
  for (const client of clients) await stage.visit(client, world.pick([b, c]))
  await world.advance(15_000)
  for (const client of clients) {
    assert.ok(client.visit.sessionPresent, `${client.id} has lost its session`)
    expectAll(client)
  }
}

/** The member on b ends while messages of c are on their way. The other member is on a, which b cannot reach. */
const relayToStranger = async (stage: Stage): Promise<void> => {
  const { a, b, c, network, world } = stage
  const topicFilter = "$share/group/data"
  const heal = network.cut([["a", "b"], ["b", "a"]])
  await world.advance(20_000)
  const member = Object.assign(stage.client("mem0"), { topicFilter })
  await stage.visit(member, a, 6_000)
  member.leave("disconnect")
  const passing = Object.assign(stage.client("mem1"), { topicFilter, terms: { cleanStart: true, isDurable: false } })
  await stage.visit(passing, b)
  const publisher = stage.client("pub0")
  await stage.visit(publisher, c)
  const release = network.cut([["c", "b"]])
  for (const payload of payloads) publisher.publish("data", payload, 2)
  await world.advance(100)
  passing.leave("disconnect")
  await world.advance(100)
  release()
  await world.advance(1_000)
  heal()
  await stage.visit(member, a, 15_000)
  expectAll(member)
}

/** The queue of a has just moved, but b still sends new messages there. They cross its goodbye, which is slow. */
const crossGoodbye = async (stage: Stage): Promise<void> => {
  const { a, b, c, network, world } = stage
  const member = await sleeper(stage, "mem0", "$share/group/data", a)
  const publisher = stage.client("pub0")
  await stage.visit(publisher, b)
  publisher.publish("data", payloads[0], 2)
  await world.advance(1_000)
  const { membership } = a.broker.clusteredNode
  const leave = membership.leave.bind(membership)
  membership.leave = () => {
    world.after(100, network.cut([["a", "b"]]))
    for (const payload of payloads.slice(1)) publisher.publish("data", payload, 2)
    leave()
  }
  a.leave(["b"], () => {})
  await world.advance(5_000)
  await stage.visit(member, c, 5_000)
  expectAll(member)
}

/** Until b knows that a has no subscriptions any more, it keeps messages for a. They wait for the commits of b. */
const leaveUnderLoad = async (stage: Stage): Promise<void> => {
  const { a, b, c, world } = stage
  const client = await sleeper(stage, "sub0", "data", a)
  const publisher = stage.client("pub0")
  await stage.visit(publisher, b, 300)
  const { takeover, takeover: { onTransition } } = a.broker.clusteredNode
  takeover.onTransition = (clientId, from, event) => {
    onTransition(clientId, from, event)
    if (event !== "barriers passed") return
    b.disk.slowness = 2_000
    for (const payload of payloads) publisher.publish("data", payload, 2)
  }
  a.disk.slowness = c.disk.slowness = 20
  let hasLeft = false
  a.leave(["b"], () => hasLeft = true)
  await world.advance(20_000)
  assert.ok(hasLeft)
  await stage.visit(client, c, 5_000)
  expectAll(client)
  assert.equal(b.broker.services.counters.forward_dropped_removed_total, 0)
}

export const leaveScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  ...Object.fromEntries(
    ["leaver", "receiver", "link"].flatMap((failure) =>
      carriers.map(([state, kind, mostFrames]) => [
        `a leave loses nothing when the ${failure} fails while ${state} move`,
        (stage: Stage) => disturbLeave(stage, failure, kind, mostFrames)
      ])
    )
  ),

  "a leave under load reports no loss": leaveUnderLoad,
  "a group gets the QoS 2 messages that were on their way to a node that has left": crossGoodbye,
  "a node keeps the messages of a group whose only member it cannot know": relayToStranger
}
