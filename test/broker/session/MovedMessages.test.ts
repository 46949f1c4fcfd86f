// A session that comes from another node, while messages for it come here as well.
import { assert, describe, it } from "@effect/vitest"
import { Counters } from "../../../src/metrics/Counters.ts"
import { Observers } from "../../../src/metrics/Observers.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { noRemoteRoutes } from "../../../src/broker/router/RemoteRoutes.ts"
import { Route } from "../../../src/broker/router/Route.ts"
import { Inbox } from "../../../src/broker/session/Inbox.ts"
import { DedupWindows } from "../../../src/broker/session/move/DedupWindow.ts"
import { MovedMessages } from "../../../src/broker/session/move/MovedMessages.ts"
import { DeliveryState } from "../../../src/store/Engine.ts"
import { contentOf } from "../../../src/store/storedMessage.ts"
import { Random } from "../../mqtt/generators.ts"
import { subscription } from "../router/recorder.ts"
import { delivery } from "../../store/rows.ts"
import { described, receivingClient } from "./receivingClient.ts"

const messageOf = (payload: string) =>
  Message.make({
    topic: "t",
    payload: Buffer.from(payload),
    qos: 1,
    retain: false,
    publisher: "p",
    properties: null,
    now: 1_000
  })

const setUp = () => {
  const client = receivingClient()
  const session = {
    clientId: "c",
    connected: true,
    durable: null,
    inbox: new Inbox(),
    isFinished: false,
    awaitsConnack: false,
    move: { startedClean: false },
    outgoing: client.outgoing,
    deliver: () => {},
    wake: () => {}
  }
  const remote = { ...noRemoteRoutes }
  const journal = { barrier: () => 0 }
  const move = new MovedMessages(session, {
    counters: new Counters(),
    observers: new Observers(),
    journal,
    router: { remote },
    settings: { node: { name: "this" } },
    topics: new TopicTable({ slots: 64 })
  })
  let sequence = 0
  const row = (payload: string) => {
    sequence++
    return { ...delivery(1, sequence, sequence), state: DeliveryState.Queued, stored: contentOf(messageOf(payload)) }
  }
  const install = (payloads: ReadonlyArray<string>) =>
    move.install({ deliveries: payloads.map(row), from: { node: "other", session: 1 }, seen: [], taken: [] } as never)
  return {
    client,
    move,
    remote,
    session,
    install,
    /** Comes from the other node after the session. */
    arrive: (payloads: ReadonlyArray<string>) =>
      move.arrive({ node: "other", session: 1 }, payloads.map(row) as never, undefined, () => {}),
    /** Comes from the router of this node. */
    deliver: (payload: string) => {
      const [message, route] = [messageOf(payload), Route.of(session, subscription("t"), undefined)]
      if (!move.isElsewhere(message, route)) session.inbox.addMessage(message, route, undefined)
    },
    /** As a turn of the session does it. */
    turn: () => {
      move.runDeferred()
      if (!move.isHolding) session.inbox.deliverTo(client.outgoing)
      return described(client.turn()).map((text) => text.split(" ")[0])
    }
  }
}

describe("MovedMessages", () => {
  it("a session that a clean start has ended in the store keeps the records of its held messages for dead letters", () => {
    const { arrive, install, move, session, turn } = setUp()
    install([])
    arrive(["late"])
    const ended = []
    session.inbox.addMessage(messageOf("held"), Route.of(session, subscription("t"), undefined), { sequence: 7 })
    session.durable = { isOver: true, deliver: () => null, journal: { done: (record) => ended.push(record) } }
    move.release()
    arrive(["later"])
    assert.deepStrictEqual([ended, session.inbox.sequences, turn()], [[], [7], ["late"]])
  })

  it("each message arrives once, whichever ways it comes, and those of the other node come first (200 random moves)", () => {
    for (let seed = 0; seed < 200; seed++) {
      const r = new Random(seed)
      const { arrive, deliver, install, move, turn } = setUp()
      const installed: Array<string> = []
      const late: Array<string> = []
      const direct: Array<string> = []
      for (let number = 0; number < 30; number++) {
        const payload = String(number)
        const way = r.below(4)
        if (way === 0) installed.push(payload)
        if (way === 1 || way === 2) late.push(payload)
        if (way === 2 || way === 3) direct.push(payload)
      }
      install(installed)
      const got = turn()
      const arriving = [...late]
      const coming = [...direct]
      while (arriving.length > 0 || coming.length > 0) {
        const isLate = coming.length === 0 || (arriving.length > 0 && r.chance(2))
        if (isLate) arrive(arriving.splice(0, 1 + r.below(4)))
        else deliver(coming.shift() ?? "")
        if (r.chance(2)) got.push(...turn())
      }
      move.release()
      got.push(...turn())
      const expected = [...installed, ...late, ...direct.filter((payload) => !late.includes(payload))]
      assert.deepStrictEqual(got, expected, `seed ${seed}`)
    }
  })

  it("[MQTT-4.6.0-6] late messages just after CONNACK stay behind those that have waited for it", () => {
    const { arrive, install, move, session, turn } = setUp()
    install(["1"])
    session.awaitsConnack = true
    arrive(["2"])
    session.awaitsConnack = false
    arrive(["3"])
    move.release()
    assert.deepStrictEqual(turn(), ["1", "2", "3"])
  })

  it("[MQTT-4.6.0-6] a merge keeps the order of messages that have waited for CONNACK", () => {
    const { move, session, turn } = setUp()
    const journal = { barrier: () => 0, putRecordLazily: () => {}, putRecord: () => {} }
    const idOf = ({ payload }) => ({ node: "origin", epoch: 1, sequence: Number(payload) })
    const reconciler = { idOf, windows: new DedupWindows(() => 0, 100, {} as never) }
    Object.assign(move["services"], { journal, cluster: { reconciler }, settings: { node: { name: "here" } } })
    Object.assign(session, { durable: { number: 1, deliver: () => null }, isOfClient: true, awaitsConnack: true })
    move.keepDedup({ before: [], blocks: [] })
    const deliver = (payload: string) => {
      const message = messageOf(payload)
      message.recorded = { id: idOf(message) } as never
      const route = Route.of(session, subscription("t"), undefined)
      assert.isFalse(move.isElsewhere(message, route))
      session.inbox.addMessage(message, route, undefined)
    }
    const row = (sequence: number) => {
      const message = messageOf(String(sequence))
      const stored = { ...contentOf(message), publisher: "p", id: idOf(message) }
      return { ...delivery(1, sequence, sequence), state: DeliveryState.Queued, stored }
    }
    const copy = { from: { node: "other", session: 1 }, subscriptions: [], taken: [], deliveries: [] }
    deliver("1")
    move.merge(copy as never, () => {})
    deliver("2")
    session.awaitsConnack = false
    const got = turn()
    move.arrive(copy.from, [row(1), row(2)] as never, undefined, () => {})
    move.release()
    assert.deepStrictEqual([...got, ...turn()], ["1", "2"])
  })

  it("[MQTT-3.2.0-1] [MQTT5-3.2.0-1] nothing of the other node goes out before CONNACK", () => {
    const { arrive, install, move, session, turn } = setUp()
    install([])
    session.awaitsConnack = true
    arrive(["a"])
    move.release()
    assert.isTrue(move.isHolding)
    assert.strictEqual(session.outgoing.pending, 0)
    session.awaitsConnack = false
    assert.deepStrictEqual(turn(), ["a"])
    assert.isFalse(move.isHolding)
  })

  it("nothing is taken that belongs to another user, or that a clean start has given up", () => {
    for (const forbid of ["keepOut", "startedClean"] as const) {
      const { arrive, deliver, install, move, session, turn } = setUp()
      install([])
      if (forbid === "keepOut") move.keepOut()
      else session.move.startedClean = true
      arrive(["a"])
      deliver("b")
      move.release()
      assert.deepStrictEqual(turn(), ["b"], forbid)
    }
  })

  it("a session on its way out takes only messages of nodes that do not know its new node", () => {
    const { deliver, move, remote, turn } = setUp()
    move.accepts = (origin) => origin === "slow"
    deliver("a")
    remote.origin = "slow"
    deliver("b")
    remote.origin = "fast"
    deliver("c")
    assert.deepStrictEqual(turn(), ["b"])
  })
})
