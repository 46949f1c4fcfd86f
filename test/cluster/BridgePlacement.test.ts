// One node at a time runs a bridge, and all nodes agree on it while members join and leave. The network is in memory.
import { assert, describe, it } from "@effect/vitest"
import { BridgePlacement } from "../../src/cluster/BridgePlacement.ts"
import { HybridClock } from "../../src/cluster/HybridClock.ts"
import { PeerRequests } from "../../src/cluster/requests/PeerRequests.ts"
import { MemberSwarm, nameOf } from "./MemberSwarm.ts"

const [a, b, c] = [nameOf(0), nameOf(1), nameOf(2)]
const bridges = Array.from({ length: 8 }, (_, index) => `bridge-${index}`)

class Bridging {
  readonly swarm: MemberSwarm
  readonly placements = new Map<string, BridgePlacement>()
  /** The sessions that each node keeps over a restart, by node and bridge. */
  readonly kept = new Map<string, number>()
  /** The nodes with an unfinished handshake. */
  readonly linking = new Set<string>()

  constructor(members: number, seed = 1) {
    this.swarm = new MemberSwarm({ members, seed })
    for (const name of this.swarm.members.keys()) this.equip(name)
  }

  equip(name: string, offered: ReadonlyArray<string> = bridges): void {
    const member = this.swarm.members.get(name)
    if (member === undefined) throw new Error(name)
    const { network } = this.swarm
    const requests = new PeerRequests({ bus: member.node, now: () => network.now })
    member.node.add(requests)
    const placement = new BridgePlacement({
      requests,
      bus: member.node,
      members: member.membership,
      clock: new HybridClock(() => network.now),
      now: () => network.now,
      expectsPeers: () => true,
      isLinking: () => this.linking.has(name),
      heldSince: (bridge) => this.kept.get(`${name} ${bridge}`) ?? 0
    })
    member.membership.listen(placement)
    member.node.add(placement)
    this.placements.set(name, placement)
    placement.offer(offered, () => {})
  }

  /** The node of each bridge, as these nodes see it. */
  runners(seenBy: ReadonlyArray<string> = [...this.placements.keys()]): ReadonlyArray<string> {
    return bridges.map((bridge) => {
      const [first, ...others] = new Set(seenBy.map((name) => this.placements.get(name)?.nodeOf(bridge)))
      return others.length === 0 && first !== undefined ? first : `${first}, ${others.join()}`
    })
  }

  kill(name: string): void {
    for (const bridge of bridges) {
      if (this.placements.get(name)?.nodeOf(bridge) === name) {
        this.kept.set(`${name} ${bridge}`, this.swarm.network.now * 1024)
      }
    }
    this.placements.delete(name)
    this.swarm.kill(name)
  }

  start(name: string): void {
    this.swarm.start(name).want(c)
    this.equip(name)
  }
}

const joined = (members: number, seed?: number): Bridging => {
  const bridging = new Bridging(members, seed)
  bridging.swarm.seedAll()
  bridging.swarm.advance(5_000)
  assert.isTrue(bridging.swarm.isMesh)
  return bridging
}

describe("BridgePlacement", () => {
  it("spreads the bridges over the nodes, and all nodes name the same one", () => {
    const bridging = joined(3)
    const runners = bridging.runners()
    assert.deepStrictEqual([...new Set(runners)].sort(), [a, b, c])
  })

  it("moves only the bridges of a node that goes away, and moves nothing when it returns", () => {
    const bridging = joined(3)
    const before = bridging.runners()
    bridging.kill(a)
    bridging.swarm.advance(15_000)
    const meanwhile = bridging.runners()
    assert.notInclude(meanwhile, a)
    for (const [index, runner] of before.entries()) if (runner !== a) assert.strictEqual(meanwhile[index], runner)
    bridging.start(a)
    bridging.swarm.advance(15_000)
    assert.deepStrictEqual(bridging.runners(), meanwhile)
  })

  it("leaves the bridges where they are if their node returns before the others have given it up", () => {
    const bridging = joined(3)
    const before = bridging.runners()
    bridging.kill(a)
    bridging.swarm.advance(1_000)
    bridging.start(a)
    bridging.swarm.advance(15_000)
    assert.deepStrictEqual(bridging.runners(), before)
  })

  it("gives a bridge only to nodes that have it in their settings", () => {
    const bridging = joined(3)
    bridging.placements.get(a)?.offer([], () => {})
    bridging.placements.get(b)?.offer([], () => {})
    bridging.swarm.advance(1_000)
    assert.deepStrictEqual([...new Set(bridging.runners())], [c])
    bridging.placements.get(c)?.offer([], () => {})
    bridging.swarm.advance(1_000)
    assert.isUndefined(bridging.placements.get(a)?.nodeOf("bridge-0"))
  })

  it("starts a bridge on one node only, if all nodes get it at about the same time", () => {
    for (const apartMillis of [0, 1, 2, 5, 20]) {
      const { placements, swarm } = joined(3)
      const [starters, named] = [new Set<string>(), [] as Array<string | undefined>]
      for (const [name, placement] of placements) {
        placement.listen(() => placement.nodeOf("new") === name && starters.add(name))
        placement.offer([...bridges, "new"], () => named.push(placement.nodeOf("new")))
        if (apartMillis > 0) swarm.advance(apartMillis)
      }
      swarm.advance(1_000)
      assert.strictEqual(starters.size, 1)
      assert.lengthOf(named.filter((name) => name !== undefined), 3)
    }
  })

  it("runs each bridge on both sides of a split, and on the later one of the two when it has healed", () => {
    for (let seed = 1; seed <= 5; seed++) {
      const bridging = joined(3, seed)
      const before = bridging.runners()
      bridging.swarm.split([a], [b, c])
      bridging.swarm.advance(20_000)
      assert.deepStrictEqual([...new Set(bridging.runners([a]))], [a])
      const others = bridging.runners([b, c])
      assert.notInclude(others, a)
      bridging.swarm.heal()
      bridging.swarm.advance(20_000)
      const after = bridging.runners()
      // Each side has taken the bridges of the other one.
      for (const [index, runner] of after.entries()) {
        assert.strictEqual(runner, before[index] === a ? others[index] : a, `seed ${seed}`)
      }
    }
  })

  it("hands its bridges over before it stops, and takes part again when it rejoins", () => {
    const bridging = joined(2)
    const [one, two] = [bridging.placements.get(a), bridging.placements.get(b)]
    assert.deepStrictEqual(one?.withdraw(), bridges)
    bridging.swarm.advance(100)
    assert.deepStrictEqual([...new Set(bridging.runners())], [b])
    assert.deepStrictEqual(two?.withdraw(), [])
    one?.rejoin()
    bridging.swarm.advance(100)
    assert.deepStrictEqual([...new Set(bridging.runners())], [a])
  })

  it("one node runs a bridge even if two others have no link to each other", () => {
    const bridging = new Bridging(3)
    bridging.swarm.cut = (one, other) => one !== c && other !== c
    bridging.swarm.seedAll()
    for (const name of [a, b]) bridging.swarm.members.get(name)?.want(c)
    bridging.swarm.advance(20_000)
    assert.isTrue(bridging.runners().every((runner) => !runner.includes(",")))
  })

  it("a node that starts runs nothing while a linked node is no member yet", () => {
    const { placements, swarm } = new Bridging(2)
    const placement = placements.get(a)
    swarm.members.get(a).node.peers.set(b, { name: b })
    placement.tick()
    assert.isUndefined(placement.nodeOf("bridge-0"))
  })

  it("a node that starts waits for a slow handshake, but not for ever", () => {
    for (const offeredAfter of [0, 3_000]) {
      const bridging = joined(3)
      bridging.kill(a)
      bridging.swarm.advance(15_000)
      bridging.linking.add(a)
      bridging.swarm.start(a)
      bridging.equip(a, [])
      bridging.swarm.split([a], [b, c])
      const placement = bridging.placements.get(a)
      bridging.swarm.advance(offeredAfter)
      placement.offer(bridges, () => {})
      bridging.swarm.advance(9_000 - offeredAfter)
      assert.isUndefined(placement.nodeOf("bridge-0"))
      bridging.swarm.advance(2_000)
      assert.strictEqual(placement.nodeOf("bridge-0"), a)
    }
  })

  it("a node that starts runs nothing before it has heard of the others, or waited for them", () => {
    const bridging = new Bridging(2)
    assert.isUndefined(bridging.placements.get(a)?.nodeOf("bridge-0"))
    bridging.swarm.advance(1_000)
    assert.isUndefined(bridging.placements.get(a)?.nodeOf("bridge-0"))
    bridging.swarm.advance(1_500)
    assert.strictEqual(bridging.placements.get(a)?.nodeOf("bridge-0"), a)
  })
})
