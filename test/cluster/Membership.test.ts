// Membership on a network in memory: joining, death, return, leaving and splits.
import { assert, describe, it } from "@effect/vitest"
import type { MemberStatus } from "../../src/cluster/Bus.ts"
import { BodyReader, BodyWriter } from "../../src/cluster/frameBody.ts"
import { GossipQueue } from "../../src/cluster/membership/Membership.ts"
import { type MemberEntry, MemberTable, readEntry, writeEntry } from "../../src/cluster/membership/MemberTable.ts"
import { MemberSwarm, nameOf } from "./MemberSwarm.ts"

const [a, b, c] = [nameOf(0), nameOf(1), nameOf(2)]

const joined = (members: number, given: Partial<ConstructorParameters<typeof MemberSwarm>[0]> = {}): MemberSwarm => {
  const swarm = new MemberSwarm({ members, ...given })
  swarm.seedAll()
  assert.isDefined(swarm.until(() => swarm.converged && swarm.isMesh, 10_000), "all found each other")
  for (const { events } of swarm.members.values()) events.length = 0
  return swarm
}

const eventsOf = (swarm: MemberSwarm, name: string): ReadonlyArray<string> => swarm.members.get(name)?.events ?? []

describe("the machines of a cluster", () => {
  const workers = ["n-1@plant", "n-2@plant", "n-3@plant"]
  const withMembers = (given: Parameters<typeof joined>[1]): MemberSwarm => {
    const swarm = new MemberSwarm({ members: 2, ...given })
    for (const name of workers) swarm.start(name)
    swarm.seedAll()
    assert.isDefined(swarm.until(() => swarm.converged && swarm.isMesh, 10_000))
    return swarm
  }

  it.each([
    ["workers on one host have one vote", (name: string) => workers.includes(name) ? "big" : name, [true, false]],
    ["nodes with the names of workers have a vote each", (name: string) => name.split("@")[0], [false, true]]
  ])("%s", (_, hostOf, expected) => {
    const swarm = withMembers({ hostOf })
    swarm.split([a, b], workers)
    swarm.advance(30_000)
    assert.deepStrictEqual([a, workers[0]].map((name) => swarm.members.get(name)?.membership.seesMajority), expected)
  })

  it("only other machines forget a dead worker without a store", () => {
    const workersOf = (name: string) => workers.includes(name) ? workers.filter((one) => one !== name) : []
    const swarm = withMembers({ hostOf: () => "host", workersOf, forgetAfterMillis: 60_000 })
    for (const { membership } of swarm.members.values()) membership.setHasStore(workers[2], false)
    swarm.kill(workers[2])
    swarm.advance(120_000)
    assert.deepStrictEqual([a, workers[0]].map((name) => swarm.statusSeenBy(name, workers[2])), [undefined, "dead"])
  })
})

describe("Membership", () => {
  it("a node that knows one member finds all, and all of them connect", () => {
    const swarm = joined(5)
    swarm.advance(1_000)
    for (const { node } of swarm.members.values()) assert.strictEqual(node.peers.size, 4)
    assert.deepStrictEqual(swarm.members.get(b)?.membership.present, [0, 1, 2, 3, 4].map(nameOf))
    assert.strictEqual(swarm.members.get(b)?.membership.table.get(c)?.address, `${c}:4370`)
  })

  it("a killed member counts as dead after the suspicion, and as alive when it returns", () => {
    const swarm = joined(3)
    swarm.kill(b)
    const took = swarm.until(() => swarm.agree(b, "dead"), 20_000)
    assert.isDefined(took)
    assert.isAtLeast(took, 5_000)
    assert.deepStrictEqual(eventsOf(swarm, a).slice(-2), [`${b} suspect`, `${b} dead`])
    assert.deepStrictEqual(swarm.members.get(a)?.membership.present, [a, c])
    swarm.start(b).want(c)
    assert.isDefined(swarm.until(() => swarm.converged, 10_000))
    assert.deepStrictEqual(eventsOf(swarm, a).slice(-1), [`${b} alive`])
  })

  it("a member stays alive if a firewall refuses only one other member", () => {
    const swarm = joined(3)
    swarm.split([a], [b])
    for (let round = 0; round < 20; round++) {
      swarm.advance(500)
      swarm.members.get(a)?.membership.refused(b)
    }
    assert.notInclude(eventsOf(swarm, a), `${b} dead`)
  })

  it("a member whose links all fail for 800 ms does not count as dead", () => {
    const swarm = joined(3)
    for (let round = 0; round < 5; round++) {
      swarm.split([b], [a, c])
      swarm.advance(800)
      swarm.heal()
      swarm.advance(6_000)
    }
    assert.isTrue(swarm.converged)
    for (const name of [a, b, c]) {
      assert.deepStrictEqual(eventsOf(swarm, name).filter((event) => event.endsWith("dead")), [])
    }
  })

  it("after a split, no node takes a member with a link for dead", () => {
    for (let seed = 1; seed <= 10; seed++) {
      const swarm = joined(3, { seed })
      swarm.split([c], [a, b])
      assert.isDefined(swarm.until(() => swarm.agree(c, "dead", [a, b]) && swarm.agree(a, "dead", [c]), 20_000))
      swarm.heal()
      assert.isDefined(swarm.until(() => swarm.converged && swarm.isMesh, 20_000))
      swarm.advance(10_000)
      assert.isTrue(swarm.converged)
      for (const [one, other] of [[a, b], [b, a]] as const) {
        assert.notInclude(eventsOf(swarm, one), `${other} dead`, `seed ${seed}`)
      }
    }
  })

  it("a broken link between two members does not matter if a third one reaches both", () => {
    const swarm = joined(3)
    swarm.cut = (one, other) => [one, other].every((name) => name !== c)
    swarm.network.disconnect(a, b)
    swarm.advance(60_000)
    assert.isTrue(swarm.converged)
    for (const name of [a, b, c]) {
      assert.deepStrictEqual(eventsOf(swarm, name).filter((event) => event.endsWith("suspect")), [])
    }
  })

  it("a member that does not respond is found dead although its links are up", () => {
    const swarm = joined(3)
    for (const other of [a, c]) swarm.network.stall(b, other)
    assert.isDefined(swarm.until(() => swarm.agree(b, "dead", [a, c]), 20_000))
    // Each node closes its own link, because it treats the other's report of the death as a suspicion.
    for (const other of [a, c]) assert.deepStrictEqual(swarm.members.get(other)?.buried, [b])
    for (const other of [a, c]) swarm.network.resume(b, other)
    assert.isDefined(swarm.until(() => swarm.converged, 10_000), "it objects when it is heard again")
  })

  it("a node that was paused does not take the others for dead", () => {
    const swarm = joined(2)
    const sleeper = swarm.members.get(a)
    assert.isDefined(sleeper)
    // It has sent a probe, and is paused before the response arrives.
    swarm.network.stall(a, b)
    swarm.advance(1_000)
    sleeper.membership.tick(swarm.network.now + 60_000)
    sleeper.membership.tick(swarm.network.now + 60_100)
    assert.deepStrictEqual(sleeper.events, [])
  })

  it("a member that leaves is gone at once, gets no more connections, and may return", () => {
    const swarm = joined(3)
    swarm.members.get(b)?.membership.leave()
    swarm.advance(100)
    assert.isTrue(swarm.agree(b, undefined, [a, c]))
    assert.deepStrictEqual(eventsOf(swarm, a).slice(-1), [`${b} left`])
    swarm.kill(b)
    swarm.advance(30_000)
    assert.deepStrictEqual(eventsOf(swarm, a).slice(-1), [`${b} left`])
    assert.isFalse(swarm.members.get(a)?.wanted.has(b))
    swarm.start(b).want(a)
    assert.isDefined(swarm.until(() => swarm.converged, 10_000))
  })

  it("only a dead member can be removed, and all nodes then remove it", () => {
    const swarm = joined(3)
    const membership = swarm.members.get(a)?.membership
    assert.match(membership?.remove(b) ?? "", /this member is alive/)
    assert.match(membership?.remove("nobody") ?? "", /no such member/)
    swarm.kill(b)
    swarm.until(() => swarm.agree(b, "dead"), 20_000)
    assert.isUndefined(membership?.remove(b))
    assert.isDefined(swarm.until(() => swarm.agree(b, undefined), 2_000))
    assert.deepStrictEqual(eventsOf(swarm, c).slice(-1), [`${b} left`])
  })

  it("all nodes forget a dead member without a store after the same time", () => {
    const swarm = joined(3, { forgetAfterMillis: 60_000 })
    for (const { membership } of swarm.members.values()) membership.setHasStore(b, false)
    swarm.kill(b)
    swarm.advance(70_000)
    assert.isTrue(swarm.agree(b, undefined))
    assert.deepStrictEqual(eventsOf(swarm, a).slice(-1), [`${b} forgotten`])
    assert.isFalse(swarm.members.get(a)?.wanted.has(b))
    swarm.advance(60_000)
    assert.isTrue(swarm.agree(b, undefined))
  })

  it("a member that has left gives its place to a new one, and a dead one does not", () => {
    const swarm = joined(3, { maxMembers: 3, forgetAfterMillis: 60_000 })
    const { membership } = swarm.members.get(a)
    swarm.kill(b)
    swarm.advance(70_000)
    assert.isFalse(membership.admits(nameOf(3)))
    membership.remove(b)
    swarm.advance(2_000)
    swarm.start(nameOf(3)).want(a)
    assert.isDefined(swarm.until(() => swarm.agree(nameOf(3), "alive"), 10_000))
    assert.strictEqual(membership.table.members.size, 3)
  })

  it("two halves of a split cluster join again, ten times in a row", () => {
    const swarm = joined(5)
    for (let round = 0; round < 10; round++) {
      swarm.split([0, 1].map(nameOf), [2, 3, 4].map(nameOf))
      assert.isDefined(swarm.until(() => swarm.agree(a, "dead", [2, 3, 4].map(nameOf)), 30_000))
      assert.isDefined(swarm.until(() => swarm.members.get(a)?.membership.seesMajority === false, 10_000))
      assert.isTrue(swarm.members.get(c)?.membership.seesMajority)
      swarm.heal()
      assert.isDefined(swarm.until(() => swarm.converged, 10_000), `round ${round}`)
      swarm.advance(100)
      assert.isTrue(swarm.members.get(a)?.membership.seesMajority)
    }
  })

  it("a member is accepted although its clock was set back between two starts", () => {
    const swarm = joined(3)
    swarm.kill(b)
    swarm.until(() => swarm.agree(b, "dead"), 20_000)
    swarm.start(b, 0).want(a)
    assert.isDefined(swarm.until(() => swarm.agree(b, "alive") && swarm.isMesh, 10_000))
    swarm.kill(b)
    assert.isDefined(swarm.until(() => swarm.agree(b, "dead"), 20_000))
  })

  it("the number of members is limited", () => {
    const swarm = new MemberSwarm({ members: 6, maxMembers: 4 })
    swarm.seedAll()
    swarm.advance(20_000)
    for (const { membership } of swarm.members.values()) assert.isAtMost(membership.table.members.size, 4)
  })
})

describe("MemberTable", () => {
  const entry = (epoch: number, incarnation: number, status: MemberStatus): MemberEntry => ({
    name: "x",
    epoch,
    incarnation,
    status,
    address: "h:1",
    ageSeconds: 0
  })
  const news = [1, 2].flatMap((epoch) =>
    [0, 1, 2].flatMap((incarnation) =>
      (["alive", "suspect", "dead", "left"] as const).map((status) => entry(epoch, incarnation, status))
    )
  )

  it("entries in any order give the same table", () => {
    const random = (() => {
      let state = 7
      return () => (state = Math.imul(state, 1_103_515_245) + 12_345 >>> 0) / 2 ** 32
    })()
    for (let round = 0; round < 200; round++) {
      const table = new MemberTable(10)
      for (const one of news.map((one) => [random(), one] as const).sort(([x], [y]) => x - y)) table.apply(one[1], 5)
      assert.deepInclude(table.get("x"), { epoch: 2, incarnation: 2, status: "left" })
      assert.strictEqual(table.digest, 0)
      assert.deepStrictEqual(table.present, [])
    }
  })

  it("a member that responds between two suspicions gets the whole time again", () => {
    const table = new MemberTable(10)
    table.apply(entry(1, 0, "suspect"), 1_000)
    table.apply(entry(1, 0, "suspect"), 4_000)
    assert.strictEqual(table.get("x")?.since, 1_000)
    table.apply(entry(1, 2, "suspect"), 5_000)
    assert.strictEqual(table.get("x")?.since, 5_000)
  })

  it("a member that restarts gets its new address, although its link is up before the address is known", () => {
    const table = new MemberTable(10)
    table.apply(entry(1, 0, "dead"), 1)
    table.apply({ ...entry(2, 0, "alive"), address: "" }, 2)
    table.apply({ ...entry(2, 0, "alive"), address: "h:2" }, 3)
    assert.strictEqual(table.get("x")?.address, "h:2")
  })

  it("the digest depends only on the members that are present", () => {
    const [one, other] = [new MemberTable(10), new MemberTable(10)]
    one.apply(entry(1, 0, "alive"), 1)
    one.apply(entry(1, 0, "dead"), 1)
    one.apply(entry(2, 0, "alive"), 1)
    other.apply(entry(2, 0, "alive"), 9)
    assert.strictEqual(one.digest, other.digest)
    assert.notStrictEqual(one.digest, 0)
    other.apply({ ...entry(1, 0, "dead"), name: "y" }, 9)
    assert.strictEqual(one.digest, other.digest)
    other.apply(entry(2, 1, "alive"), 9)
    assert.notStrictEqual(one.digest, other.digest)
  })

  it("reads an entry as it was written, and throws for an unknown status", () => {
    const writer = new BodyWriter()
    const written = { ...entry(1_700_000_000_000, 4_000_000_000, "dead"), ageSeconds: 86_400 }
    writeEntry(writer, written)
    assert.deepStrictEqual(readEntry(new BodyReader(Buffer.from(writer.written()))), written)
    const bytes = Buffer.from(writer.written())
    bytes[3 + 8 + 4] = 9
    assert.throws(() => readEntry(new BodyReader(bytes)), RangeError)
  })
})

describe("GossipQueue", () => {
  it("repeats each change often enough, new ones first, and only the latest about each member", () => {
    const queue = new GossipQueue()
    const entry = (name: string, incarnation: number): MemberEntry => ({
      name,
      epoch: 1,
      incarnation,
      status: "alive",
      address: "",
      ageSeconds: 0
    })
    queue.add(entry("a", 1))
    assert.deepStrictEqual(queue.take(1, 9).map(({ name }) => name), ["a"])
    queue.add(entry("b", 1))
    assert.deepStrictEqual(queue.take(1, 9).map(({ name }) => name), ["b"])
    queue.add(entry("a", 2))
    assert.deepStrictEqual(queue.take(2, 9).map(({ incarnation, name }) => `${name}${incarnation}`).toSorted(), [
      "a2",
      "b1"
    ])
    for (let left = 0; left < 3; left++) queue.take(2, 9)
    assert.strictEqual(queue.size, 0, "four times each in a cluster of nine")
  })
})
