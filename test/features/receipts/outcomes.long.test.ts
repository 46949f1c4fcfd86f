// Each way in which the broker can drop a message, and the outcome that its receipt shows.
import { Effect } from "effect"
import { createServer } from "node:http"
import { expect, it, onTestFinished, vi } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { type LossReason, lossReasons } from "../../../src/metrics/DeliveryTracker.ts"
import { storeFailure } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { killAndWait } from "../../cluster/deadMembers.ts"
import { adminCall } from "../../support/adminCall.ts"
import { BridgedBrokers } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"
import { eventually } from "../../support/eventually.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { inProcess, withPlugins } from "../plugins/support.ts"
import {
  durable,
  finalRows,
  read,
  rowsNow,
  send,
  sleeper,
  start,
  startCluster,
  subscriber,
  untilRows
} from "./receiptSupport.ts"

const group = "$share/g/t"

const startDurable = async (queue = {}, openEngine?) => {
  const change = (settings) => ({ ...settings, admin: defaultSettings.admin, queue: { ...settings.queue, ...queue } })
  const node = await new DurableBroker(change, openEngine).start()
  onTestFinished(() => node.stop())
  return node
}

/** Returns the rows after the first of two messages, once its queue has only a copy on disk. */
const onDisk = async (act: (node) => Promise<unknown>, queue = {}) => {
  const node = await startDurable(queue)
  await sleeper(node)
  const [first, second] = [await send(node), await send(node)]
  await node.crash()
  await act(node)
  return { first: await finalRows(node, first), second: await rowsNow(node, second) }
}

const reject = async (client, reasonCode = 0x83) => {
  const { messageId, qos } = await client.receive("publish")
  client.send({ cmd: qos === 1 ? "puback" : "pubrec", messageId, reasonCode })
}

/** A sink that responds with this status to the results of a message rule. */
const ruleTo = async (statusOf: (body: string) => number, sql = `SELECT payload FROM "t"`) => {
  const server = createServer(async (request, response) => {
    response.statusCode = statusOf(Buffer.concat(await Array.fromAsync(request)).toString())
    response.end()
  })
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  return start(`sinks.web = { type = "http", url = "http://127.0.0.1:${server.address().port}/", batch_size = 1 }
    message_rules.copy = { sql = '${sql}', sink = "web" }`)
}

/** Each case returns the rows of a receipt. All of them have to be lost for the reason of their list. */
const cases: Record<LossReason, Record<string, () => Promise<ReadonlyArray<string>>>> = {
  expired: {
    "while its client sleeps": async () => {
      const node = await start()
      await sleeper(node)
      await sleeper(node, "member", { filter: group })
      const id = await send(node, { properties: { message_expiry_interval: 600 } })
      expect(await rowsNow(node, id)).toEqual([`${group} queued`, "gate queued"])
      jumpClock(node.broker, 700_000)
      const rows = await finalRows(node, id)
      await (await node.connect(5, durable("gate"))).expectNothing()
      return rows
    },
    "while a move holds the inbox of a connected member [MQTT5-3.3.2-5]": async () => {
      const node = await start()
      const member = await subscriber(node, "member", { filter: group })
      const session = node.broker.sessions.get("member")
      const hold = vi.spyOn(session, "takeMessages").mockReturnValue(undefined)
      const id = await send(node, { properties: { message_expiry_interval: 600 } })
      jumpClock(node.broker, 700_000)
      const rows = await finalRows(node, id)
      hold.mockRestore()
      session.wake()
      await send(node, { payload: "fresh" })
      expect(String((await member.receive("publish")).payload)).toBe("fresh")
      return rows
    },
    "when its turn comes": async () => {
      const node = await start()
      const gate = await subscriber(node, "gate", { receiveMaximum: 1 })
      await send(node)
      const id = await send(node, { properties: { message_expiry_interval: 0 } })
      await gate.acknowledge(await gate.receive("publish"))
      await eventually("the drop", () => node.broker.counters.deliveries_dropped_expired_total === 1)
      return rowsNow(node, id)
    }
  },
  queue_full: {
    "the oldest in memory": async () => {
      const node = await start("queue.capacity = 1")
      await sleeper(node)
      const [first, second] = [await send(node), await send(node)]
      expect(await rowsNow(node, second)).toEqual(["gate queued"])
      return finalRows(node, first)
    },
    "the newest": async () => {
      const node = await start(`queue = { capacity = 1, when_full = "drop_newest" }`)
      await sleeper(node)
      await sleeper(node, "member", { filter: group })
      await send(node)
      return finalRows(node, await send(node))
    },
    "the oldest on disk, and not the message that pushes it out": async () => {
      const { first, second } = await onDisk(async (node) => {
        expect(await rowsNow(node, await send(node))).toEqual(["gate queued"])
      }, { capacity: 2 })
      expect(second).toEqual(["gate queued"])
      return first
    }
  },
  mailbox_full: {
    "while the session holds its inbox": async () => {
      const node = await start("session.mailbox_capacity = 512\nqueue.capacity = 1")
      await sleeper(node)
      node.session("gate").move.messages.isHolding = true
      await adminCall(node, "POST", "/api/v1/publish", Array(1_000).fill({ topic: "t", payload: "" }))
      await adminCall(node, "POST", "/api/v1/publish", Array(24).fill({ topic: "t", payload: "" }))
      // A publisher on another node does not see that the inbox is full.
      node.broker.services.router.crowded.clear()
      return finalRows(node, await send(node))
    }
  },
  store_full: {
    "from memory": async () => {
      const node = await start()
      await sleeper(node)
      const id = await send(node)
      node.session("gate").outgoing.evict(1)
      return finalRows(node, id)
    },
    "from disk": async () => {
      const { first, second } = await onDisk(async ({ broker }) => broker.sessions.get("gate").outgoing.evict(1))
      expect(second).toEqual(["gate queued"])
      return first
    }
  },
  congested: {
    "with QoS 0": async () => {
      const node = await start()
      await subscriber(node, "gate", { qos: 0 })
      Object.assign(node.connection("gate").outlet, { congested: true, setWatermark: 1, hasRoomBehind: () => false })
      return finalRows(node, await send(node))
    }
  },
  offline_qos0: {
    "without queue.store_qos0": async () => {
      const node = await start("queue.store_qos0 = false")
      await sleeper(node)
      return finalRows(node, await send(node, { qos: 0 }))
    }
  },
  too_large: {
    "[MQTT5-3.1.2-25] for the client": async () => {
      const node = await start()
      await subscriber(node, "gate", { maximumPacketSize: 200 })
      await subscriber(node, "logger", { maximumPacketSize: 200, qos: 0 })
      return finalRows(node, await send(node, { payload: "x".repeat(300) }))
    }
  },
  denied: {
    "while its client is away": async () => {
      const node = await start(`authorization.sources = [{ type = "built_in" }]`)
      await sleeper(node)
      await adminCall(node, "POST", "/api/v1/rules", { rule: { effect: "deny", client: "gate", topics: ["t"] } })
      // A message of the same millisecond counts as older than the denial.
      const { services: { scheduler }, sessions } = node.broker
      await eventually(
        "the denial holds",
        () => (sessions.get("gate")?.lazyOutgoing?.acl?.madeAt ?? Infinity) < scheduler.refresh()
      )
      return finalRows(node, await send(node))
    }
  },
  session_ended: {
    "by a clean start, with its queue on disk": async () =>
      (await onDisk((node) => node.connect(5, { clientId: "gate" }))).first,
    "with its connection, in flight": async () => {
      const node = await start()
      const gate = await node.connect(4, { clientId: "gate" })
      await gate.subscribe("t", 1)
      const id = await send(node)
      await gate.receive("publish")
      expect(await rowsNow(node, id)).toEqual(["gate in_flight"])
      gate.drop()
      return finalRows(node, id)
    },
    "by its expiry, also as the last member of a group": async () => {
      const node = await start()
      await sleeper(node, "gate", { sessionExpiryInterval: 60 })
      await sleeper(node, "member", { filter: group, sessionExpiryInterval: 60 })
      const id = await send(node)
      jumpClock(node.broker, 70_000)
      const rows = await finalRows(node, id)
      expect(rows).toHaveLength(2)
      return rows
    }
  },
  deleted: {
    "from disk": async () =>
      (await onDisk((node) => adminCall(node, "DELETE", "/api/v1/queues/sessions/gate?all=true&dry_run=false"))).first,
    "from the queue of a group": async () => {
      const node = await start()
      await sleeper(node, "member", { filter: group })
      const id = await send(node)
      await adminCall(node, "DELETE", `/api/v1/queues/groups/${encodeURIComponent(group)}?all=true&dry_run=false`)
      return finalRows(node, id)
    }
  },
  refused: {
    "in PUBACK and in PUBREC, with the code": async () => {
      const node = await start()
      const clients = [await subscriber(node), await subscriber(node, "valve", { qos: 2 })]
      const id = await send(node, { qos: 2 })
      for (const client of clients) await reject(client, 0x99)
      const { body, status } = await read(node, id, "wait=50")
      expect([status, body.receivers]).toMatchObject([424, [{ reason_code: 0x99 }, { reason_code: 0x99 }]])
      return rowsNow(node, id)
    }
  },
  withdrawn: {
    "after the store has failed": async () => {
      let isFull = false
      const node = await startDurable(
        {},
        Effect.map(openMemory, (engine) =>
          engineWith(engine, {
            commit: (...all) => isFull ? Effect.fail(storeFailure("full", "no space left")) : engine.commit(...all)
          }))
      )
      await sleeper(node)
      const operator = await subscriber(node, "operator", { filter: "outcomes" })
      isFull = true
      const properties = { userProperties: { "emqttd-receipt": "outcomes" } }
      operator.send({ cmd: "publish", topic: "t", payload: "", qos: 1, messageId: 9, properties })
      await operator.receive("puback", { reasonCode: 0x97 })
      isFull = false
      await eventually("the store works", () => node.broker.services.journal.failing === null)
      await (await node.connect(5, durable("gate"))).expectNothing()
      return finalRows(node, JSON.parse((await operator.receive("publish")).payload).id)
    }
  },
  dead_letter: {
    "of a shared group": async () => {
      const node = await start(`shared.groups = [{ name = "g", dead_letter_topic = "dead", max_deliveries = 2 }]`)
      await subscriber(node, "undertaker", { filter: "dead/#" })
      await sleeper(node, "spare", { filter: group })
      const member = await subscriber(node, "member", { filter: group })
      const id = await send(node)
      for (let current = member; (await rowsNow(node, id))[0].endsWith("in_flight");) {
        await current.receive("publish")
        current.drop()
        await eventually("the member is away", () => !node.session("member").connected)
        current = await node.connect(5, durable("member"))
        await eventually("a next step", async () => !(await rowsNow(node, id))[0].endsWith("queued"))
      }
      return finalRows(node, id)
    },
    "of one of the results of a message rule": async () => {
      const node = await ruleTo((body) => body.includes("bad") ? 400 : 200, `FOREACH payload.list DO item FROM "t"`)
      return finalRows(node, await send(node, { payload: { list: ["good", "bad", "good"] } }))
    }
  },
  filtered: {
    "by a plugin": async () => {
      let rows
      const files = { "p.js": `export default { api: 1, topics: ["t"], hooks: { onMessage: () => "drop" } }` }
      await withPlugins({ files, own: [inProcess("p")] }, async (node) => {
        rows = await finalRows(node, await send(node))
      })
      return rows
    },
    "by a bridge, as too old": async () => {
      const bridged = new BridgedBrokers()
      onTestFinished(() => bridged.stop())
      await bridged.start(2, [{ from: 0, to: 1, topics: [{ direction: "out", qos: 1, maxAgeMillis: -1 }] }])
      return finalRows(bridged.brokers[0], await send(bridged.brokers[0]))
    }
  },
  forward_full: {
    "which is certain once the node is back": async () => {
      const [cluster, a, b] = await startCluster({ outboxMessages: 1 }, "a", "b")
      await sleeper(b)
      await killAndWait(cluster, "b")
      const first = await send(a)
      await send(a)
      expect(await rowsNow(a, first)).toEqual(["b unknown node_absent"])
      await cluster.start("b")
      return finalRows(a, first)
    }
  },
  forward_dead: {
    "for a session that ends with its connection": async () => {
      const [cluster, a, b] = await startCluster({}, "a", "b")
      await (await b.connect(5, { clientId: "gate" })).subscribe("t", 1)
      await cluster.settled()
      // The message has to be on its way when b dies. Afterwards it would find no subscriber.
      const { links } = a.broker.clusteredNode
      const sendFrame = links.send.bind(links)
      links.send = (peer, kind, body) => kind === FrameKind.Messages || sendFrame(peer, kind, body)
      const id = await send(a)
      await killAndWait(cluster, "b")
      links.send = sendFrame
      await cluster.start("b")
      return finalRows(a, id)
    }
  },
  forward_too_long: {
    "for a frame": async () => {
      const [cluster, a, b] = await startCluster({ maxFrameBytes: 256 * 1024 }, "a", "b")
      await sleeper(b)
      await cluster.settled()
      return finalRows(a, await send(a, { payload: "x".repeat(300_000) }))
    }
  }
}

it.for(lossReasons.flatMap((reason) => Object.keys(cases[reason]).map((name) => [reason, name])))(
  "lost, %s: %s",
  async ([reason, name]) => {
    const rows = await cases[reason][name]()
    expect(new Set(rows.map((row) => row.split(" ").slice(-2).join(" ")))).toEqual(new Set([`lost ${reason}`]))
  }
)

/** After these drops the receipt says "unknown", because no node can tell which messages they were. */
const uncertain = ["move_incomplete", "forward_removed", "forward_qos0"]

it("has a reason for each counter of dropped deliveries", () => {
  const reasons = Object.keys(new Counters()).flatMap((name) => {
    const [, kind, reason] = /^(deliveries|forward)_dropped_(\w+)_total$/.exec(name) ?? []
    // Nodes of 0.5.0 know no reason for a control character.
    if (reason === "control") return "filtered"
    // A receipt has an outcome of its own for this, with the receiver's reason code.
    if (reason === "rejected") return []
    return kind === undefined ? [] : kind === "forward" ? `forward_${reason}` : reason
  })
  expect(reasons.filter((reason) => !lossReasons.includes(reason)).toSorted()).toEqual(uncertain.toSorted())
})

it("does not know what a removed node had, or was to get", async () => {
  const [cluster, a, b] = await startCluster({}, "a", "b", "c")
  await sleeper(b)
  await cluster.settled()
  const held = await send(a)
  await untilRows(a, held, "gate queued")
  await killAndWait(cluster, "b")
  const [kept, bestEffort] = [await send(a), await send(a, { qos: 0 })]
  expect([await rowsNow(a, held), await rowsNow(a, kept)]).toEqual([["gate unknown node_absent"], [
    "b unknown node_absent"
  ]])
  expect((await adminCall(a, "POST", "/api/v1/cluster/members/b/remove", {})).status).toBe(200)
  await eventually("the receipts end", async () => {
    jumpClock(a.broker, 5_000)
    return (await read(a, held)).body.is_final && (await read(a, kept)).body.is_final
  }, { pauseMillis: 150 })
  expect((await read(a, held)).status).toBe(203)
  expect(await rowsNow(a, held)).toEqual(["gate unknown unreported"])
  for (const id of [kept, bestEffort]) expect(await rowsNow(a, id)).toEqual(["b unknown unreported"])
})

it("has the outcome of the next hop for a bridge", async () => {
  const bridged = new BridgedBrokers()
  onTestFinished(() => bridged.stop())
  await bridged.start(2, [{ from: 0, to: 1, topics: [{ direction: "out", qos: 1 }] }])
  const [near, far] = bridged.brokers
  const gate = await subscriber(far)
  expect(await finalRows(near, await send(near))).toEqual(["link0 acknowledged"])
  expect((await gate.receive("publish")).properties?.userProperties).toBeUndefined()
})

it("waits until the sink has all results of a message rule, which is no receiver without a result", async () => {
  let status = 503
  const seen = new Set<string>()
  const sql = `FOREACH payload.list DO item FROM "t"`
  const node = await ruleTo((body) => seen.add(body) && body.includes("late") ? status : 200, sql)
  const id = await send(node, { payload: { list: ["early", "late"] } })
  await eventually("the sink has seen both", () => seen.size === 2)
  expect(await rowsNow(node, id)).toEqual(["copy in_flight"])
  status = 200
  expect(await finalRows(node, id)).toEqual(["copy acknowledged"])
  expect((await read(node, await send(node, { payload: { list: [] } }))).body.status).toBe("no_subscribers")
})
