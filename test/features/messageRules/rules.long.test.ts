// Message rules in a real broker: from a PUBLISH to a line in a file, over a restart, and into another topic.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { vi } from "vitest"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../src/features/messageRules/settings/messageRules.ts"
import type { SinkSettings } from "../../../src/features/messageRules/settings/sinks.ts"
import { RuleSession } from "../../../src/broker/session/rules/RuleSession.ts"
import type { RuleStatus } from "../../../src/features/messageRules/RuleStatus.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import { withPlugins } from "../plugins/support.ts"
import { BridgedBrokers, bridgeSettings } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { withService } from "./withService.ts"
import type { LazyExtension } from "../../../src/manage/feature/LazyExtension.ts"
import { deadLetterKind } from "../../../src/store/StoredState.ts"
import { MessageRulesService } from "../../../src/features/messageRules/MessageRulesService.ts"

const rule = (given: Partial<MessageRuleSettings>): MessageRuleSettings => ({
  ...messageRuleDefaults,
  name: "r",
  sql: `SELECT payload.n AS n FROM "t/#"`,
  ...given
})

const withRules = async (
  rules: ReadonlyArray<MessageRuleSettings>,
  sinks: ReadonlyArray<SinkSettings>,
  run: (broker: DurableBroker) => Promise<void>
) => {
  const broker = new DurableBroker((settings) => ({ ...settings, message_rules: rules, sinks }))
  try {
    await run(await broker.start())
  } finally {
    await broker.stop()
  }
}

const file: SinkSettings = { ...sinkDefaults, name: "f", type: "file", path: "out.jsonl", batchMillis: 5 }

const linesOf = (broker: DurableBroker): ReadonlyArray<unknown> => {
  const path = join(broker.broker.services.settings.node.dataDir, "out.jsonl")
  return existsSync(path)
    ? readFileSync(path, "utf8").split("\n").filter((line) => line !== "").map((line) => JSON.parse(line))
    : []
}

const statusOf = ({ broker }: Pick<DurableBroker, "broker">): RuleStatus => {
  const [status] = broker.extensions.get(MessageRulesService)?.list() ?? []
  if (status === undefined) throw new Error("there is no rule")
  return status
}

const errorsOf = (applying: ReturnType<LazyExtension["apply"]>): Promise<ReadonlyArray<string>> =>
  Effect.runPromise(Effect.catchTag(Effect.as(applying, []), "ExtensionFailed", ({ errors }) => Effect.succeed(errors)))

describe("a message rule", () => {
  it("writes each matching message once, in the order of its publisher", () =>
    withRules(
      [rule({ sink: "f", sql: `SELECT payload.n AS n FROM "t/#" WHERE payload.n > 10` })],
      [file],
      async (at) => {
        const client = await at.connect(5)
        for (let n = 1; n <= 60; n++) await client.publish("t/a", JSON.stringify({ n }), { qos: n % 3 as 0 | 1 | 2 })
        await eventually("50 lines are in the file", () => linesOf(at).length === 50)
        assert.deepEqual(linesOf(at), Array.from({ length: 50 }, (_, index) => ({ n: index + 11 })))
        await eventually("the sink has confirmed all", () => statusOf(at).written === 50 && statusOf(at).stored === 0)
        assert.deepInclude(statusOf(at), { state: "running", matched: 50, written: 50, stored: 0, withoutResult: 10 })
      }
    ))

  it("publishes under another topic, and stops rules that feed each other", () =>
    withRules([rule({ publishTopic: "t/again", sql: `SELECT payload.n + 1 AS n FROM "t/#"` })], [], async (at) => {
      const client = await at.connect(5)
      await client.subscribe("t/again", 1)
      const publisher = await at.connect(5)
      await publisher.publish("t/a", `{"n": 1}`, { qos: 1 })
      for (let n = 2; n <= 9; n++) {
        const received = await client.receive("publish", { topic: "t/again" })
        assert.strictEqual(String(received.payload), `{"n":${n}}`)
        await client.acknowledge(received)
      }
      await eventually(
        "the ninth result is dead-lettered",
        () => statusOf(at).deadLetters === 1 && statusOf(at).stored === 0
      )
      assert.strictEqual(at.broker.extensions.get(MessageRulesService)?.discard("r"), 1)
      assert.deepInclude(statusOf(at), { matched: 9, written: 8, deadLetters: 0, dropped: { discarded: 1 } })
      await client.expectNothing()
    }))

  it("keeps its results over a crash while the sink does not take them", async () => {
    // A folder stands where the file should be.
    const blocked = { ...file, path: ".", retryMinMillis: 100, retryMaxMillis: 100 }
    const broker = new DurableBroker((settings) => ({
      ...settings,
      message_rules: [rule({ sink: "f" })],
      sinks: [sink]
    }))
    let sink = blocked
    try {
      await broker.start()
      const client = await broker.connect(5)
      for (let n = 1; n <= 20; n++) await client.publish("t/a", JSON.stringify({ n }), { qos: 1 })
      await eventually("20 results wait", () => {
        const { state, stored } = statusOf(broker)
        return state === "troubled" && stored === 20
      })
      await eventually("the status names the next attempt", () => statusOf(broker).retryMillis !== undefined)
      sink = file
      await broker.crash()
      await eventually("20 lines are in the file", () => linesOf(broker).length === 20)
      assert.deepEqual(linesOf(broker), Array.from({ length: 20 }, (_, index) => ({ n: index + 1 })))
    } finally {
      await broker.stop()
    }
  })

  it("takes events, and not those that it causes itself", () => {
    const sql = `SELECT event, clientid, topic, reason FROM "$events/client/connected", "$events/client_disconnected",
      "$events/session_subscribed", "$events/message_acked", "$events/message_dropped" WHERE clientid = 'c1'`
    return withRules([rule({ sink: "f", sql })], [file], async (at) => {
      const client = await at.connect(5, { clientId: "c1" })
      await client.subscribe("a", 1)
      const publisher = await at.connect(5)
      await publisher.publish("a", "x", { qos: 1 })
      await client.acknowledge(await client.receive("publish"))
      await eventually("the acknowledgement is in the file", () => linesOf(at).length === 3)
      await client.publish("nobody", "x", { qos: 1 })
      await client.disconnect()
      await eventually("five events are in the file", () => linesOf(at).length === 5)
      assert.deepEqual(linesOf(at), [
        { event: "client.connected", clientid: "c1", topic: null, reason: null },
        { event: "session.subscribed", clientid: "c1", topic: "a", reason: null },
        { event: "message.acked", clientid: "c1", topic: "a", reason: null },
        { event: "message.dropped", clientid: "c1", topic: "nobody", reason: "no_subscribers" },
        { event: "client.disconnected", clientid: "c1", topic: null, reason: "normal" }
      ])
    })
  })

  it("takes deliveries, dropped deliveries and the end of a subscription", () => {
    const sql = `SELECT event, topic, from_clientid, reason FROM "$events/message/delivered",
      "$events/message/delivery_dropped", "$events/session/unsubscribed" WHERE clientid = 'c1'`
    return withRules([rule({ sink: "f", sql })], [file], async (at) => {
      const client = await at.connect(5, { clientId: "c1", properties: { maximumPacketSize: 200 } })
      await client.subscribe("a", 1)
      const publisher = await at.connect(5, { clientId: "c2" })
      await publisher.publish("a", "x".repeat(300), { qos: 1 })
      await publisher.publish("a", "x", { qos: 1 })
      await client.receive("publish")
      client.send({ cmd: "unsubscribe", messageId: 9, unsubscriptions: ["a"] })
      const reason = "larger than the Maximum Packet Size of the client"
      await eventually("three events are in the file", () => linesOf(at).length === 3)
      assert.deepEqual(linesOf(at), [
        { event: "delivery.dropped", topic: "a", from_clientid: "c2", reason },
        { event: "message.delivered", topic: "a", from_clientid: "c2", reason: null },
        { event: "session.unsubscribed", topic: "a", from_clientid: null, reason: null }
      ])
    })
  })

  it("writes a payload that is not UTF-8 in base64, also inside a list", () =>
    withRules([rule({ sink: "f", sql: `SELECT payload, [payload] AS list FROM "t/#"` })], [file], async (at) => {
      const client = await at.connect(5)
      client.send({ cmd: "publish", topic: "t/a", payload: Buffer.of(0xff, 0), qos: 0, dup: false, retain: false })
      await eventually("the result is in the file", () => linesOf(at).length === 1)
      assert.deepEqual(linesOf(at), [{ payload: "/wA=", list: ["/wA="] }])
    }))

  it("counts and logs stored results that are damaged, and writes the others", () =>
    withRules([rule({ sink: "f" })], [file], async (at) => {
      at.broker.services.journal.putRecord(deadLetterKind, "r/1", Buffer.from(`{"at":1,"res`))
      await at.restart()
      const { services: { log, scheduler: { now } }, sessions } = at.broker
      const logged = vi.spyOn(log, "about")
      assert.deepEqual(statusOf(at).dropped, { damaged: 1 })
      const session = [...sessions.all()].find((one) => one instanceof RuleSession) ?? assert.fail("no session")
      const damaged = [`{"id":"1","fiel`, `{"exact":true,"id`, `{"id":"1"}`, `{"fields":{"n":"\xff"}}`]
      session.keep(damaged.map((text) => {
        const payload = Buffer.from(text, "latin1")
        return Message.make({ topic: "t", payload, qos: 1, retain: false, publisher: "c", properties: null, now })
      }))
      await (await at.connect(5)).publish("t/a", `{"n": 1}`, { qos: 1 })
      await eventually("the session is empty", () => statusOf(at).written > 0 && statusOf(at).stored === 0)
      assert.deepEqual(linesOf(at), [{ n: 1 }])
      assert.deepEqual(statusOf(at).dropped, { damaged: 5 })
      assert.lengthOf(logged.mock.calls.filter(([, , line]) => line.includes("damaged")), 4)
    }))

  it("that is gone from the settings gets no more messages, and its results wait", async () => {
    const blocked = { ...file, path: ".", retryMinMillis: 100, retryMaxMillis: 100 }
    let rules = [rule({ sink: "f" })]
    const broker = new DurableBroker((settings) => ({ ...settings, message_rules: rules, sinks: [blocked] }))
    try {
      await broker.start()
      const client = await broker.connect(5)
      await client.publish("t/a", `{"n": 1}`, { qos: 1 })
      rules = []
      await broker.restart()
      const session = [...broker.broker.sessions.all()].find(({ clientId }) => clientId.startsWith("rule:r:"))
      assert.deepInclude(session, { expiryMillis: 0xffff_fffe * 1000, pending: 1 })
      const other = await broker.connect(5)
      await other.publish("t/a", `{"n": 2}`, { qos: 1 })
      assert.strictEqual(session?.pending, 1)
      const { extensions, services: { settings } } = broker.broker
      for (const sink of [blocked, file]) {
        await Effect.runPromise(
          extensions.of(MessageRulesService).apply({ ...settings, message_rules: [rule({ sink: "f" })], sinks: [sink] })
        )
      }
      await other.publish("t/a", `{"n": 3}`, { qos: 1 })
      await eventually("the rule is back", () => statusOf(broker).written === 2)
      assert.sameDeepMembers([...linesOf(broker)], [{ n: 1 }, { n: 3 }])
    } finally {
      await broker.stop()
    }
  })

  it("keeps what waits in memory when the settings are read again, also with another sink", async () => {
    const blocked = { ...file, path: ".", retryMinMillis: 100, retryMaxMillis: 100 }
    await withRules([rule({ sink: "f", keep: false })], [blocked], async (at) => {
      const client = await at.connect(5)
      for (let n = 1; n <= 20; n++) await client.publish("t/a", JSON.stringify({ n }), { qos: 1 })
      await eventually("20 results wait", () => statusOf(at).state === "troubled" && statusOf(at).stored === 20)
      const { extensions, services: { settings } } = at.broker
      const apply = (sink: SinkSettings, template = "") =>
        errorsOf(
          extensions.of(MessageRulesService).apply({
            ...settings,
            message_rules: [rule({ sink: "f", keep: false, template })],
            sinks: [sink]
          })
        )
      assert.deepEqual(await apply(blocked), [])
      assert.deepInclude(statusOf(at), { state: "troubled", stored: 20 })
      assert.lengthOf(await apply(file, "${"), 0)
      await eventually("20 lines are in the file", () => statusOf(at).written === 20 && statusOf(at).stored === 0)
      assert.lengthOf(await apply(file, "${}"), 1)
      await client.publish("t/a", `{"n": 21}`, { qos: 1 })
      await eventually("the rule goes on in spite of the error", () => statusOf(at).written === 21)
    })
  })

  it("leaves out what has not changed, and what comes too soon", async () => {
    for (const [limit, expected] of [[{ onChange: true }, [1, 1, 2]], [{ everyMillis: 3_600_000 }, [1, 1]]] as const) {
      await withRules([rule({ sink: "f", ...limit })], [file], async (at) => {
        const client = await at.connect(5)
        for (const [topic, n] of [["t/a", 1], ["t/b", 1], ["t/a", 1], ["t/a", 2]] as const) {
          await client.publish(topic, JSON.stringify({ n }), { qos: 1 })
        }
        assert.strictEqual(statusOf(at).leftOut, 4 - expected.length)
        await eventually("all are written", () => statusOf(at).written === expected.length)
        assert.deepEqual(linesOf(at), expected.map((n) => ({ n })))
      })
    }
  })

  it("keeps each element of a long list under an id of its own, and drops a list that is too long", () =>
    withRules([rule({ sink: "f", sql: `FOREACH payload.l DO id FROM "t/#"` })], [file], async (at) => {
      const client = await at.connect(5)
      for (const length of [9_000, 10_001]) {
        await client.publish("t/a", JSON.stringify({ l: Array.from({ length }, () => 0) }), { qos: 1 })
      }
      await eventually("nothing waits", () => statusOf(at).written > 0 && statusOf(at).stored === 0)
      assert.deepInclude(statusOf(at), { matched: 9_001, written: 9_000, dropped: { too_large: 1 } })
      assert.strictEqual(new Set(linesOf(at).map((line) => JSON.stringify(line))).size, 9_000)
    }))

  it("dead-letters what a plugin refuses, what goes round through a plugin, and topics of the broker", () =>
    withPlugins({
      files: {
        "p.js": `export default { api: 1, topics: ["t/again", "no"], hooks: {
          onMessage: (m) => m.topic === "no" ? { refuse: "no" } : { payload: m.text() + " " } } }`
      },
      change: (settings) => ({
        ...settings,
        message_rules: [rule({ publishTopic: "${to}", sql: `SELECT payload.to AS to FROM "t/#"` })]
      })
    }, async (at) => {
      const client = await at.connect(5)
      for (const to of ["no", "$SYS/x", "t/again"]) await client.publish("t/a", JSON.stringify({ to }), { qos: 1 })
      await eventually("three are dead-lettered", () => statusOf(at).deadLetters === 3 && statusOf(at).stored === 0)
      assert.deepInclude(statusOf(at), { matched: 11, written: 8, retried: 0 })
    }))

  it("takes the messages that a bridge brings in, and not those of local clients", async () => {
    const brokers = new BridgedBrokers()
    try {
      const topics = [{ filter: "t/#", direction: "in" }] as const
      await brokers.start(2, [{ from: 0, to: 1, topics }])
      const { extensions, services: { settings } } = brokers.at(0).broker
      const errors = await errorsOf(
        extensions.of(MessageRulesService).apply({
          ...settings,
          bridges: [bridgeSettings("link0", `mqtt://127.0.0.1:${brokers.ports[1]}`, topics)],
          message_rules: ["link0", "none"].map((name) =>
            rule({ name, publishTopic: "out", sql: `SELECT payload FROM "$bridges/mqtt:${name}"` })
          )
        })
      )
      assert.deepEqual(errors, ["message_rules.none.sql: there is no table [bridges.none] with incoming topics"])
      const [near, far] = [await brokers.at(0).connect(5), await brokers.at(1).connect(5)]
      await near.subscribe("out", 0)
      await near.publish("t/a", "near", { qos: 1 })
      await far.publish("t/a", "far", { qos: 1 })
      assert.strictEqual(String((await near.receive("publish")).payload), `{"payload":"far"}`)
    } finally {
      await brokers.stop()
    }
  })

  it("waits for a web service that is silent, hangs up, or responds with 429 and 500, and keeps the id of the result", () => {
    const faults = ["silent", "hangs up", 429, 500]
    return withService((_, response) => {
      const fault = faults.shift() ?? 200
      if (typeof fault === "number") response.writeHead(fault).end()
      else if (fault === "hangs up") response.destroy()
    }, (url, seen) => {
      const sink = { ...file, type: "http", url, timeoutMillis: 1_000, retryMinMillis: 10, retryMaxMillis: 10 } as const
      return withRules([rule({ sink: "f", template: "${id}" })], [sink], async (at) => {
        await (await at.connect(5)).publish("t/a", "", { qos: 1 })
        await eventually("it is written", () => statusOf(at).written === 1)
        assert.isAtLeast(seen.length, 5)
        assert.match([...new Set(seen.map(({ body }) => body))].join(), /^[\da-f]{32}$/)
      })
    })
  })

  it("dead-letters the one line of many that a receiver rejects, keeps it over a restart, and tries it again", () => {
    const taken: Array<string> = []
    let bad = "m n=37"
    return withService(({ body }, response) => {
      const lines = body.split("\n").map((line) => line.replace(/ \d{19}$/, ""))
      if (!lines.includes(bad)) taken.push(...lines)
      response.writeHead(lines.includes(bad) ? 400 : 204).end()
    }, (url) => {
      const sink = { ...file, type: "influx", url, batchMillis: 200, timeoutMillis: 60_000 } as const
      const sql = `FOREACH payload.l AS n FROM "t/#"`
      return withRules([rule({ sink: "f", sql, template: "m n=${n}" })], [sink], async (at) => {
        const l = Array.from({ length: 100 }, (_, n) => n)
        await (await at.connect(5)).publish("t/a", JSON.stringify({ l }), { qos: 1 })
        await eventually("nothing waits", () => statusOf(at).written > 0 && statusOf(at).stored === 0)
        assert.deepInclude(statusOf(at), { matched: 100, written: 99, deadLetters: 1, dropped: {} })
        assert.deepEqual(taken, l.map((n) => `m n=${n}`).filter((line) => line !== bad))
        await at.restart()
        bad = ""
        assert.strictEqual(at.broker.extensions.get(MessageRulesService)?.retry("r"), 1)
        await eventually("it is written", () => taken.includes("m n=37"))
      })
    })
  })

  it("limits the number and the age of results that wait, and counts each of them", () => {
    const blocked = { ...file, path: ".", retryMinMillis: 100, retryMaxMillis: 100 }
    return withRules([rule({ sink: "f", queueMessages: 10, maxAgeMillis: 1_000 })], [blocked], async (at) => {
      const client = await at.connect(5)
      // No result may become too old while the queue fills.
      const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now())
      try {
        for (let n = 1; n <= 60; n++) await client.publish("t/a", JSON.stringify({ n }), { qos: 1 })
      } finally {
        clock.mockRestore()
      }
      const { dropped, matched, stored } = statusOf(at)
      assert.strictEqual(matched, 60)
      assert.isAtMost(stored, 11)
      assert.isAtLeast(dropped["queue_full"] ?? 0, 40)
      await eventually("the others are too old", () => statusOf(at).stored === 0)
      const all = Object.values(statusOf(at).dropped).reduce((sum, count) => sum + count, 0)
      assert.deepEqual([all, statusOf(at).written], [60, 0])
    })
  })

  it("follows its settings for the results of one message, for batches and for refused results", () =>
    withService((_, response) => void response.writeHead(400).end(), (url, seen) => {
      const sink = { ...file, type: "http", body: "lines", url, batchBytes: 1, timeoutMillis: 60_000 } as const
      const limits = { maxElements: 3, maxResultBytes: 1_024, setAsideMessages: 2 }
      return withRules(
        [rule({ sink: "f", sql: `FOREACH payload.l AS n FROM "t/#"`, ...limits })],
        [sink],
        async (at) => {
          const client = await at.connect(5)
          for (const l of [[1, 2, 3, 4], ["x".repeat(1_024)], [5, 6, 7]]) {
            await client.publish("t/a", JSON.stringify({ l }), { qos: 1 })
          }
          await eventually("nothing waits", () => statusOf(at).stored === 0)
          assert.deepInclude(statusOf(at), { matched: 5, deadLetters: 2, dropped: { too_large: 2, discarded: 1 } })
          assert.deepEqual(
            seen.map(({ body }) => body.trim()),
            [`{"n":5}`, `{"n":6}`, `{"n":7}`]
          )
        }
      )
    }))

  it("knows the DUP flag of a message", () =>
    withRules([rule({ sink: "f", sql: `SELECT flags.dup AS dup FROM "t"` })], [file], async (at) => {
      const client = await at.connect(4)
      client.send("32 05 00 01 74 00 01 3a 05 00 01 74 00 02")
      await eventually("both are in the file", () => linesOf(at).length === 2)
      assert.deepEqual(linesOf(at), [{ dup: false }, { dup: true }])
    }))
})
