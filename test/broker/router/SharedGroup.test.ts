import { assert, describe, it } from "@effect/vitest"
import type { SharedStrategy } from "../../../src/config/Settings.ts"
import { noQueues } from "../../../src/broker/router/Queues.ts"
import { Route } from "../../../src/broker/router/Route.ts"
import { SharedGroup } from "../../../src/broker/router/SharedGroup.ts"
import { messageOn, randomOf, Recorder, subscription } from "./recorder.ts"

const strategies: ReadonlyArray<SharedStrategy> = [
  "random",
  "round_robin",
  "sticky",
  "hash_clientid",
  "hash_topic",
  "local"
]

const waiting = new Recorder("queue")
const queueOf = (holdsBack: boolean) => {
  const queue = { route: Route.of(waiting, subscription("$share/g/x/+"), undefined), holdsBack: () => holdsBack }
  return { ...noQueues, get: () => queue, entrance: () => queue.route }
}

const groupOf = (strategy: SharedStrategy, count: number, queues = queueOf(false)) => {
  const random = randomOf(1)
  const group = new SharedGroup("g", "x/+", { strategy, random: () => random(1 << 30) / (1 << 30), queues })
  const members = Array.from({ length: count }, (_, n) => new Recorder(`m${n}`))
  for (const member of members) group.join(member, subscription("$share/g/x/+"))
  return { group, members }
}

const picked = (group: SharedGroup, message = messageOn("x/y")): string | undefined =>
  group.pick(message)?.subscriber.clientId

describe("SharedGroup", () => {
  it("round_robin and local take turns", () => {
    for (const strategy of ["round_robin", "local"] as const) {
      const { group } = groupOf(strategy, 3)
      assert.deepStrictEqual([1, 2, 3, 4, 5].map(() => picked(group)), ["m0", "m1", "m2", "m0", "m1"])
    }
  })

  it("random gives each its share", () => {
    const { group, members } = groupOf("random", 4)
    const counts = new Map<string | undefined, number>()
    for (let n = 0; n < 4_000; n++) {
      const id = picked(group)
      counts.set(id, (counts.get(id) ?? 0) + 1)
    }
    for (const { clientId } of members) assert.closeTo(counts.get(clientId) ?? 0, 1_000, 150)
  })

  it("sticky stays with one until it disconnects or leaves", () => {
    const { group, members } = groupOf("sticky", 5)
    const first = picked(group)
    for (let n = 0; n < 20; n++) assert.strictEqual(picked(group), first)
    const favourite = members.find(({ clientId }) => clientId === first)
    if (favourite === undefined) return assert.fail("picked nobody")
    favourite.connected = false
    const second = picked(group)
    assert.notStrictEqual(second, first)
    favourite.connected = true
    assert.strictEqual(picked(group), second, "it does not go back")
    const other = members.find(({ clientId }) => clientId === second)
    if (other === undefined) return assert.fail("picked nobody")
    group.leave(other)
    const third = picked(group)
    assert.notStrictEqual(third, second)
    assert.strictEqual(picked(group), third)
  })

  it("sticky forgets a favourite that left, also when it comes back", () => {
    const group = new SharedGroup("g", "x", { strategy: "sticky", random: () => 0 })
    const members = ["m0", "m1", "m2"].map((id) => new Recorder(id))
    for (const member of members) group.join(member, subscription("$share/g/x"))
    assert.strictEqual(picked(group), "m0")
    const [first] = members
    if (first === undefined) return
    group.leave(first)
    group.join(first, subscription("$share/g/x"))
    // m2 took the slot that became free.
    assert.strictEqual(picked(group), "m2")
  })

  it("hash_clientid keeps a publisher, hash_topic a topic, on one member, and spreads them over all", () => {
    for (const strategy of ["hash_clientid", "hash_topic"] as const) {
      const { group, members } = groupOf(strategy, 4)
      const by = (n: number) =>
        strategy === "hash_topic" ? messageOn(`x/${n}`) : messageOn("x/y", { publisher: `p${n}` })
      const counts = new Map<string | undefined, number>()
      for (let n = 0; n < 2_000; n++) {
        const id = picked(group, by(n))
        assert.strictEqual(picked(group, by(n)), id)
        counts.set(id, (counts.get(id) ?? 0) + 1)
      }
      for (const { clientId } of members) assert.closeTo(counts.get(clientId) ?? 0, 500, 120, strategy)
    }
  })

  it("a disconnected member is skipped while another is connected, and the queue gets the message when none is", () => {
    for (const strategy of strategies) {
      const { group, members } = groupOf(strategy, 4)
      const [, , connected] = members
      for (const member of members) member.connected = member === connected
      for (let n = 0; n < 20; n++) assert.strictEqual(picked(group), "m2", strategy)
      if (connected !== undefined) connected.connected = false
      for (let n = 0; n < 20; n++) assert.strictEqual(picked(group), "queue", strategy)
    }
  })

  it("a new message goes behind those that wait", () => {
    for (const strategy of strategies) assert.strictEqual(picked(groupOf(strategy, 3, queueOf(true)).group), "queue")
  })

  it("a member that is not accepted is never picked; nobody else means nobody", () => {
    for (const strategy of strategies) {
      const { group, members: [first, ...others] } = groupOf(strategy, 3)
      const pick = (n: number) =>
        group.pickConnected(messageOn(`x/${n}`, { publisher: `p${n}` }), ({ subscriber }) => subscriber !== first)
      for (let n = 0; n < 50; n++) assert.include(others, pick(n)?.subscriber, strategy)
      for (const member of others) member.connected = false
      assert.isUndefined(pick(0), strategy)
    }
  })

  it("[MQTT-4.8.2-3] each member has the QoS it was granted; joining again replaces its options in place", () => {
    const { group, members } = groupOf("round_robin", 3)
    const [, second] = members
    if (second === undefined) return
    assert.isTrue(group.join(second, subscription("$share/g/x/+", { qos: 2, subscriptionIdentifier: 8 })))
    assert.strictEqual(group.size, 3)
    const routes = [1, 2, 3].map(() => group.pick(messageOn("x/y")))
    assert.deepStrictEqual(routes.map((route) => route?.qos), [1, 2, 1])
    assert.deepStrictEqual(routes[1]?.subscriptionIdentifiers, [8])
    assert.strictEqual(routes[1]?.topicFilter, "$share/g/x/+")
  })

  it("No Local means nothing in a shared subscription", () => {
    const group = new SharedGroup("g", "x", { strategy: "round_robin", random: Math.random })
    const member = new Recorder("m")
    group.join(member, subscription("$share/g/x", { noLocal: true }))
    const route = group.pick(messageOn("x", { publisher: "m" }))
    assert.strictEqual(route?.forOwn, route)
  })
})
