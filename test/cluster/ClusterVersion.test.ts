// The rules by which the cluster's version rises, over a network in memory.
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { Refusal } from "../../src/cluster/links/handshake.ts"
import { ClusterVersion, type StoredVersion } from "../../src/cluster/membership/ClusterVersion.ts"
import { MemoryNetwork } from "./MemoryBus.ts"

const upgraded: StoredVersion = { version: 2, isNew: false, spoken: [] }
const empty: StoredVersion = { ...upgraded, isNew: true }

interface Member {
  readonly version: ClusterVersion
  /** Whoever has had a link is a member, and so is each name that a test adds. */
  readonly members: Set<string>
  /** Members without a link that count as alive. */
  readonly running: Set<string>
  stored: StoredVersion
  /** While this is a list, the store commits nothing. */
  commits: Array<() => void> | undefined
  hasMajority: boolean
  expectsOthers: boolean
}

class Stage {
  readonly network: MemoryNetwork
  readonly nodes = new Map<string, Member>()
  private epoch = 0

  constructor(seed = 1) {
    this.network = new MemoryNetwork({ seed, jitterMillis: 20 })
  }

  start(name: string, members = "", { isRecovery = false, stored = upgraded } = {}): Member {
    const { network } = this
    const bus = this.bus(name, 3)
    const state = {
      members: new Set(members),
      running: new Set<string>(),
      stored,
      commits: undefined,
      hasMajority: true,
      expectsOthers: false
    }
    const version = new ClusterVersion({
      bus: Object.assign(bus, { drop: (peer: string) => network.disconnect(name, peer) }),
      versions: { lowest: 2, highest: 3 },
      stored,
      store: (value, done) => {
        const commit = () => {
          state.stored = value
          done?.()
        }
        if (state.commits === undefined) commit()
        else state.commits.push(commit)
      },
      post: (task) => task(),
      now: () => network.now,
      log: { info: () => {} },
      maxMembers: 10,
      members: () => state.members,
      present: () => state.running,
      isActive: () => true,
      hasMajority: () => state.hasMajority,
      expectsOthers: () => state.expectsOthers,
      isRecovery
    })
    bus.add({ linkUp: (peer) => state.members.add(peer.name) }, version)
    const node = Object.assign(state, { version })
    this.nodes.set(name, node)
    return node
  }

  /** Such a node has no part for the version. */
  startOld(name: string): void {
    this.bus(name, 2)
  }

  /** Links each pair, such as "ab", unless the handshake objects. Returns false if it has. */
  link(...pairs: ReadonlyArray<string>): boolean {
    return pairs.map(([one, other]) => {
      if (this.objection(one, other) ?? this.objection(other, one)) return false
      this.network.connect(one, other)
      return true
    }).every(Boolean)
  }

  objection(at: string, peer: string) {
    return this.nodes.get(at)?.version.objection(
      this.network.nodes.get(peer).self,
      this.nodes.get(peer)?.version.shown ?? 0
    )
  }

  kill(name: string): void {
    if (this.network.nodes.has(name)) this.network.kill(name)
    this.nodes.delete(name)
  }

  /** Returns the version of each upgraded node after this time. */
  after(millis = 20_000): string {
    this.network.advance(millis)
    return [...this.nodes].map(([name, { version }]) => `${name}${version.version}`).sort().join(" ")
  }

  private bus(name: string, version: number) {
    this.kill(name)
    const bus = this.network.node(name, ++this.epoch)
    bus.self = { ...bus.self, version }
    return bus
  }
}

/** The nodes a and b are upgraded, and c is not. */
const mixed = () => {
  const stage = new Stage()
  const [a, b] = [stage.start("a", "bc"), stage.start("b", "ac")]
  stage.startOld("c")
  stage.link("ab", "ac", "bc")
  assert.strictEqual(stage.after(), "a2 b2")
  return { a, b, stage }
}

describe("the version of a cluster", () => {
  it("rises when the last member is upgraded, and then refuses the lower one, also after a restart", async () => {
    const { a, stage } = mixed()
    assert.match(await Effect.runPromise(a.version.obstacleTo("a note")), /^a note needs version 3.* start c\./)
    stage.start("c", "ab")
    stage.link("ac", "bc")
    assert.strictEqual(stage.after(2_000), "a3 b3 c3")
    await Effect.runPromise(a.version.whenCurrent)
    assert.isUndefined(await Effect.runPromise(a.version.obstacleTo("a note")))
    assert.isTrue(stage.start("a", "bc", { stored: a.stored }).version.isCurrent)
    stage.startOld("c")
    assert.strictEqual(stage.objection("a", "c").code, Refusal.Foreign)
    assert.include(stage.objection("a", "c").detail, "Upgrade c")
  })

  it("is held back by an old member that is down, until it is removed", () => {
    const { a, b, stage } = mixed()
    stage.kill("c")
    assert.strictEqual(stage.after(), "a2 b2")
    a.members.delete("c")
    assert.strictEqual(stage.after(), "a2 b2")
    assert.deepStrictEqual(a.version.heldBackBy, ["c"])
    b.members.delete("c")
    assert.strictEqual(stage.after(), "a3 b3")
  })

  it("lets an old member return that only one node knows", () => {
    const { a, stage } = mixed()
    stage.kill("c")
    a.members.delete("c")
    stage.after()
    stage.startOld("c")
    assert.isTrue(stage.link("ac", "bc"))
  })

  it("rises without an upgraded member that is down, which learns it from its first link", () => {
    const { a, b, stage } = mixed()
    stage.kill("a")
    stage.start("b", "ac", { stored: b.stored })
    stage.start("c", "ab")
    stage.link("bc")
    assert.strictEqual(stage.after(), "b3 c3")
    stage.start("a", "bc", { stored: a.stored })
    assert.strictEqual(stage.after(), "a2 b3 c3")
    assert.isTrue(stage.link("ab"))
    assert.strictEqual(stage.after(50), "a3 b3 c3")
  })

  it("is held back by a member that has gone back to the lower version", () => {
    const { a, stage } = mixed()
    stage.startOld("b")
    stage.link("ab")
    stage.kill("b")
    stage.start("c", "ab")
    stage.link("ac")
    assert.strictEqual(stage.after(), "a2 c2")
    assert.deepStrictEqual(a.version.heldBackBy, ["b"])
  })

  it("is not raised by the recovery broker of an old member", () => {
    const { stage } = mixed()
    stage.start("c", "ab", { isRecovery: true })
    stage.link("ac", "bc")
    assert.strictEqual(stage.after(), "a2 b2 c2")
  })

  it("does not rise in a minority, or while a running member cannot be asked", () => {
    const { a, b, stage } = mixed()
    a.hasMajority = b.hasMajority = false
    const c = stage.start("c", "ab")
    c.running.add("b")
    stage.link("ac")
    assert.strictEqual(stage.after(), "a2 b2 c2")
    // The node a has links to all, but one of them is silent.
    a.hasMajority = true
    stage.network.stall("a", "b")
    assert.strictEqual(stage.after(), "a2 b2 c2")
    stage.network.resume("a", "b")
    assert.strictEqual(stage.after(), "a3 b3 c3")
  })

  it("takes effect only when it is stored, and no old node links meanwhile", () => {
    const stage = new Stage()
    const a = stage.start("a")
    a.commits = []
    stage.startOld("b")
    assert.strictEqual(stage.after(), "a2")
    assert.isFalse(a.version.isCurrent)
    assert.strictEqual(stage.objection("a", "b").code, Refusal.Twice)
    for (const commit of a.commits) commit()
    assert.deepStrictEqual([a.version.isCurrent, a.stored.version], [true, 3])
  })

  it("either waits for an old node that joins at any moment and any member, or refuses it", () => {
    const outcomes = new Set<string>()
    for (let seed = 1; seed <= 300; seed++) {
      const stage = new Stage(seed)
      for (const name of "abc") stage.start(name, "abc".replace(name, ""))
      stage.link("ab", "ac", "bc")
      stage.startOld("d")
      stage.after(seed * 3)
      const hasJoined = stage.link(`${"abc"[seed % 3]}d`)
      outcomes.add(`${hasJoined} ${stage.after()}`)
    }
    assert.sameMembers([...outcomes], ["true a2 b2 c2", "false a3 b3 c3"])
  })

  it("is not taken from a stranger while a member is old", () => {
    const { stage } = mixed()
    stage.start("d", "", { stored: { ...upgraded, version: 3 } })
    assert.match(stage.objection("a", "d").detail, /^d comes from a cluster with version 3\. Upgrade c first/)
  })
})

describe("new nodes that expect others", () => {
  const waiting = () => {
    const stage = new Stage()
    const [a, b] = [stage.start("a", "", { stored: empty }), stage.start("b", "", { stored: empty })]
    b.expectsOthers = true
    stage.link("ab")
    assert.strictEqual(stage.after(), "a2 b2")
    return { a, b, stage }
  }

  it("can join an old cluster later, and then rise with it", () => {
    const { stage } = waiting()
    stage.startOld("c")
    assert.isTrue(stage.link("ac", "bc"))
    assert.strictEqual(stage.after(), "a2 b2")
    stage.start("c", "ab")
    stage.link("ac", "bc")
    assert.strictEqual(stage.after(), "a3 b3 c3")
  })

  it("rise when they have found all", () => {
    const { b, stage } = waiting()
    b.expectsOthers = false
    assert.strictEqual(stage.after(), "a3 b3")
  })

  it("rise for new behaviour also while one of them is out of reach", async () => {
    const { a, stage } = waiting()
    stage.network.disconnect("a", "b")
    a.running.add("b")
    a.hasMajority = false
    assert.isUndefined(await Effect.runPromise(a.version.obstacleTo("a note")))
  })

  it("rise for new behaviour instead of refusing it, but not for a dry run", async () => {
    const { a, stage } = waiting()
    assert.isUndefined(await Effect.runPromise(a.version.obstacleTo("a note", { isDryRun: true })))
    assert.strictEqual(stage.after(), "a2 b2")
    const asked = Effect.runPromise(a.version.obstacleTo("a note"))
    assert.strictEqual(stage.after(1_000), "a3 b3")
    assert.isUndefined(await asked)
  })
})
