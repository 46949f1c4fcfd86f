// The steps before a leaving session ends on its node, also when the whole node leaves. The network is in memory.
import { assert, describe, it } from "@effect/vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { Departures } from "../../src/cluster/sessions/Departures.ts"
import { Names } from "../../src/cluster/sessions/orderFrames.ts"
import { readSessionPart } from "../../src/cluster/sessions/sessionFrames.ts"
import { HandOver } from "../../src/cluster/sessions/Takeover.ts"
import type { SessionReadout } from "../../src/broker/session/move/SessionReadout.ts"
import { MemoryNetwork } from "./MemoryBus.ts"

const routes = { epoch: 1, version: 7 }
const late = { epoch: 0, version: 0 }
const order = { clientId: "c", token: 9, to: "b", wanted: 0 } as const

const departing = (...others: ReadonlyArray<string>) => {
  const network = new MemoryNetwork({ delayMillis: 1 })
  const [a, b] = [network.node("a"), network.node("b")]
  for (const other of others) network.node(other)
  const said: Array<string> = []
  b.add({
    kinds: [FrameKind.SessionPart],
    linkUp: () => {},
    linkDown: () => {},
    receive: (_, __, body) => {
      const { late, last } = readSessionPart(body, 0)
      said.push(`part${late ? " late" : ""}${last ? " last" : ""}`)
    }
  })
  const readout: SessionReadout = {
    head: {
      row: { clientId: "c", expiryMillis: 1, expiresAt: 1, connected: false, will: null },
      subscriptions: [],
      awaitingPubrel: [],
      restored: 0,
      seen: [],
      taken: []
    },
    session: 3,
    hasUnread: false,
    lingers: () => {},
    passedOn: () => {},
    seal: () => said.push("seal"),
    read: (reply) => reply([], false),
    mark: () => said.push("mark"),
    accepts: (takes) => {
      const [always, withId] = [false, true].map((hasId) => ["", "a", "b", "c", "d"].filter((one) => takes(one, hasId)))
      said.push(`accepts ${always}${withId.length === 5 ? " and all with an id" : ""}`)
    },
    finish: (done) => {
      said.push("finish")
      done?.(7)
    },
    abort: (done) => {
      said.push("abort")
      done()
    }
  }
  const options = {
    bus: a,
    members: { present: ["a", "b", ...others] },
    now: () => network.now,
    moveMillis: 2_000,
    requests: { delayOf: () => 0 },
    post: (task) => task(),
    ownership: () => ownership,
    absent: () => new Set(),
    gaps: { leaves: () => {}, hasLeft: () => {}, stayed: () => {} },
    backlogs: { comesFrom: () => false },
    isBlocked: () => false,
    onStep: () => {},
    sessions: {
      transfers: { yieldTo: (_, __, reply) => reply(readout) },
      services: { pendingEnds: { after: (_, run) => run() } }
    },
    journal: { committed: 0, wait: ({ wake }) => (options.journal.committed++, wake()) },
    signal: (kind, { peer, token }, _, asked) =>
      said.push(
        kind === FrameKind.AskBarrier
          ? `asks ${peer} for ${asked.version}`
          : `${token} ended in ${options.journal.committed} for ${peer}`
      )
  }
  const departures = new Departures(options)
  const ownership = {
    decideOrder: () => "ready",
    keeps: (clientId) => said.push(`${clientId} stays`)
  }
  a.add({ kinds: [], linkUp: () => {}, linkDown: ({ name }) => departures.linkDown(name), receive: () => {} })
  network.connectAll()
  departures.order(order)
  network.advance(10)
  const take = () => said.splice(0)
  return { network, readout, departures, options, take }
}

describe("Departures", () => {
  it("a session ends once the other node has what came late too, and tells it so", () => {
    const { departures, network, take } = departing()
    assert.deepStrictEqual(take(), ["part", "part last"])
    departures.taken("c", 8, routes)
    departures.taken("c", 9, routes)
    network.advance(10)
    assert.deepStrictEqual(take(), ["accepts a,c,d and all with an id", "seal", "mark", "part late last"])
    assert.strictEqual(departures.size, 1)
    departures.taken("c", 9, late)
    assert.deepStrictEqual([take(), departures.size], [["finish", "3 ended in 7 for b"], 0])
  })

  it("a missing barrier does not delay the move, and the copy relays messages until it arrives", () => {
    const { readout, departures, network, take } = departing("c")
    take()
    departures.taken("c", 9, routes)
    network.advance(10)
    departures.tick(network.now + 100)
    // The member d gets its link during the move, and counts too.
    assert.deepStrictEqual(take(), ["accepts a,c,d and all with an id"])
    departures.tick(network.now + 900)
    assert.deepStrictEqual([take(), departures.has("c")], [["asks c for 7"], true])
    departures.tick(network.now + 1_100)
    network.advance(10)
    assert.deepStrictEqual(take(), ["asks c for 7", "accepts c", "mark", "part late last"])
    departures.taken("c", 9, late)
    assert.deepStrictEqual([take(), departures.has("c"), departures.size], [[], false, 1])
    departures.tick(network.now + 2_000)
    network.advance(10)
    assert.deepStrictEqual(take(), ["asks c for 7"], "nothing has come: nothing is sent")
    readout.hasUnread = true
    departures.tick(network.now + 60_000)
    network.advance(10)
    assert.deepStrictEqual(take(), ["asks c for 7", "mark", "part late last"], "a message has come")
    departures.taken("c", 9, late)
    departures.barrierPassed("c", "c", 9)
    departures.tick(network.now)
    network.advance(10)
    assert.deepStrictEqual(take(), ["seal", "mark", "part late last"])
    departures.taken("c", 9, late)
    assert.deepStrictEqual([take(), departures.size], [["finish", "3 ended in 7 for b"], 0])
  })

  it("the rest is for the session that has come back, and is looked for anew where that has moved on", () => {
    for (const how of ["recall", "refused"] as const) {
      const { departures, network, take } = departing("c")
      departures.taken("c", 9, routes)
      if (how === "recall") departures.recall("c")
      assert.strictEqual(departures.size, 1)
      departures.tick(network.now + 1_100)
      network.advance(10)
      take()
      if (how === "recall") departures.recall("c")
      else departures.refused("c", 9)
      assert.deepStrictEqual([take(), departures.size], [["abort", "c stays"], 0])
    }
  })

  it("it stays, whole, where the other node goes away before that, or takes too long", () => {
    for (const taken of [false, true]) {
      for (const how of ["link", "time"]) {
        const { departures, network, take } = departing()
        if (taken) departures.taken("c", 9, routes)
        network.advance(10)
        take()
        if (how === "link") network.disconnect("a", "b")
        else departures.tick(network.now + 6_000)
        assert.deepStrictEqual([take(), departures.size], [["abort", "c stays"], 0], `${taken} ${how}`)
      }
    }
  })
})

describe("HandOver", () => {
  const leaving = (count: number, refusing: ReadonlyArray<string> = []) => {
    const here = new Set(Array.from({ length: count }, (_, index) => `c${index}`))
    const offers: Array<readonly [string, string]> = []
    let result: unknown
    const handOver = new HandOver({
      clientIds: here,
      takers: () => ["b", "c"],
      isHere: (clientId) => here.has(clientId),
      isBusy: () => false,
      bus: {
        send: (to, _, body) => {
          if (refusing.includes(to)) return false
          offers.push([...Names.read(Buffer.from(body)), to])
          return true
        }
      },
      now: () => 0,
      moveMillis: 1_000,
      requests: { delayOf: () => 0 },
      done: (moved) => (result = moved)
    })
    handOver.fill()
    const go = (clientId: string) => {
      here.delete(clientId)
      handOver.look(clientId)
    }
    return { handOver, offers, go, result: () => result }
  }

  it("a bounded number at a time, to one member each, until none is left", () => {
    const { go, offers, result } = leaving(300)
    assert.strictEqual(offers.length, 128)
    for (let at = 0; at < offers.length; at++) go(offers[at]?.[0] ?? "")
    assert.deepStrictEqual(result(), { moved: 300, stayed: 0 })
    assert.isAbove(offers.filter(([, to]) => to === "b").length, 100)
  })

  it("a refused session is offered to another node, and stays after three offers", () => {
    const { go, handOver, offers, result } = leaving(2, ["b"])
    assert.deepStrictEqual(offers.map(([, to]) => to), ["c", "c"])
    handOver.tick(999)
    assert.strictEqual(offers.length, 2)
    go("c0")
    for (let round = 0; round < 3; round++) handOver.tick(1_000)
    assert.deepStrictEqual(result(), { moved: 1, stayed: 1 })
  })
})
