// `$delayed/SECONDS/TOPIC` on one node: the time, the guards, the store, the limits, and what operators can do.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { isDueBefore } from "../../../src/broker/publish/delayed/DelayedMessage.ts"
import { splitDelay } from "../../../src/broker/publish/TopicRewriter.ts"
import { BinaryHeap } from "../../../src/base/std/BinaryHeap.ts"
import { storeFailure } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { TestServer } from "../../access/http/TestServer.ts"
import { adminCall } from "../../support/adminCall.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"
import { eventually } from "../../support/eventually.ts"
import { publishJobs, range } from "../../support/groupMembers.ts"
import { ackCodeOf, logged, passTime, topicsOf, usingBroker, withRules, withTopics } from "./rewriteBroker.ts"

const withDelayed = (own: Partial<Settings["delayed"]>) => (settings: Settings): Settings => ({
  ...settings,
  delayed: { ...defaultSettings.delayed, ...own }
})

describe("the prefix", () => {
  const now = 1_800_000_000_000
  const split = (topic: string) => splitDelay({ topic, delayMillis: undefined }, now)

  it.each([
    ["a/b", "a/b", undefined],
    ["$delayed", "$delayed", undefined],
    ["$delayed/0/a", "a", 0],
    ["$delayed/015//a/", "/a/", 15_000],
    ["$delayed/42949669/a", "a", 42_949_669_000],
    ["$delayed/1800000060/a", "a", 60_000],
    ["$delayed/1799999000/a", "a", 0],
    ["$delayed/1/$delayed/2/a", "a", 3_000]
  ])("%s is for %s", (written, topic, delayMillis) => assert.deepStrictEqual(split(written), { topic, delayMillis }))

  it.each([
    "",
    "5",
    "5/",
    "/a",
    "x/a",
    "-1/a",
    "1.5/a",
    "1e3/a",
    " 1/a",
    "42949670/a",
    `${now}/a`,
    `${"9".repeat(400)}/a`
  ])(
    "$delayed/%s is refused",
    (rest) => assert.property(split(`$delayed/${rest}`), "error")
  )
})

it("the order of due messages holds while others leave from its middle", () => {
  const entries = Array.from(
    { length: 500 },
    (_, n) => ({ id: String(1_000 + n), dueAt: n * 7_919 % 61 })
  )
  const order = new BinaryHeap(isDueBefore)
  for (const entry of entries) order.update(entry)
  for (const entry of entries.filter((_, n) => n % 3 === 0)) order.delete(entry)
  for (const entry of entries.filter((_, n) => n % 3 !== 0).sort((one, other) => one.dueAt - other.dueAt)) {
    assert.strictEqual(order.first, entry)
    order.delete(entry)
  }
  assert.isUndefined(order.first)
})

describe.concurrent("a delayed message", () => {
  it("arrives unchanged under its topic, not early, and in the order of the times", () =>
    usingBroker({}, async (at) => {
      const [reader, source] = [await at.connect(5), await at.connect(5)]
      await reader.subscribe("#", 1, { rap: true })
      await reader.subscribe("$delayed/#", 1)
      const payload = Buffer.from([0, 255, 0xc3])
      const properties = { messageExpiryInterval: 1, contentType: "x", userProperties: { a: "b" } }
      const sentAt = performance.now()
      await source.publish("$delayed/1/späť", payload, { qos: 1, retain: true, properties })
      for (const topic of ["a", "b", "c"]) await source.publish(`$delayed/0/${topic}`)
      const got = await reader.receivePublishes(4)
      assert.isAtLeast(performance.now() - sentAt, 990)
      const late = got.find(({ topic }) => topic === "späť")
      assert.deepStrictEqual(topicsOf(got.filter((one) => one !== late)), ["a", "b", "c"])
      assert.deepInclude(late, { payload, qos: 1, retain: true })
      assert.deepInclude(JSON.parse(JSON.stringify(late?.properties)), { contentType: "x", userProperties: { a: "b" } })
      assert.deepInclude(at.broker.counters, { messages_delayed_total: 4, delayed_published_total: 4 })
      assert.deepInclude(at.broker.services.delayed, { size: 0, bytes: 0 })
    }))

  it("is due at the same moment as all others for its Unix time, and they go out in portions", () =>
    usingBroker({}, async (at) => {
      const { counters, services: { delayed } } = at.broker
      const source = await at.connect(5)
      const seconds = Math.floor(Date.now() / 1_000) + 1_000
      await publishJobs(source, range(1, 2_000), () => `$delayed/${seconds}/jobs`)
      assert.strictEqual(new Set(Array.from(delayed.values(), ({ dueAt }) => dueAt)).size, 1)
      // The tick that counts the last arrivals passes.
      await source.publish("$delayed/0/first")
      await eventually("the first one is published", () => counters.delayed_published_total === 1)
      const passedAt = performance.now()
      passTime(at.broker, 1_000)
      await eventually("all are published", () => delayed.size === 0)
      assert.isAtLeast(performance.now() - passedAt, 190)
    }))

  it("cannot reach $SYS or another topic with $ through a value in a message rule", () => {
    const sql = `SELECT * FROM "in"`
    const rule = { ...messageRuleDefaults, name: "later", sql, publishTopic: "$delayed/0/${payload}" }
    const rewrite = withTopics(`[[rewrite.rules]]\nfilter = "old/#"\npattern = '^old/(.+)$'\nto = "$1"`)
    return usingBroker({ change: (all) => ({ ...rewrite(all), message_rules: [rule] }) }, async (at) => {
      const [reader, source] = [await at.connect(5), await at.connect(5)]
      for (const filter of ["$SYS/forged", "$own", "out"]) await reader.subscribe(filter)
      for (const topic of ["$SYS/forged", "$own", "old/$SYS/forged", "out"]) await source.publish("in", topic)
      await reader.receive("publish", { topic: "out" })
    })
  })

  it("is an ordinary one after a reload with delayed.enabled = false", () =>
    usingBroker({}, async (at) => {
      const client = await at.connect(4)
      await client.subscribe("$delayed/#")
      await Effect.runPromise(at.broker.reload(withDelayed({ enabled: false })(at.broker.currentSettings)))
      await (await at.connect(4)).publish("$delayed/60/a")
      await client.receive("publish", { topic: "$delayed/60/a" })
    }))

  it("gets a reason code and a line in the log if its topic is wrong, and a will gets them at CONNECT", () =>
    usingBroker({}, async (at) => {
      const client = await at.connect(5)
      assert.strictEqual(await ackCodeOf(client, "$delayed/soon/a"), 0x90)
      assert.strictEqual(await ackCodeOf(client, "$delayed/1/$SYS/a"), 0x87)
      assert.match(logged(at, "message refused for its topic"), /whole number of seconds/)
      const dying = await at.open(5)
      dying.sendConnect({ will: { topic: "$delayed/soon/a", payload: Buffer.from(""), qos: 0, retain: false } })
      await dying.expectConnectRefused(0x90)
    }))

  it("is re-authorized when it is due, by the access rules and the bans of that time", () =>
    usingBroker({ rules: "{allow, all}." }, async (at, files) => {
      const reader = await at.connect(5)
      await reader.subscribe("#")
      await (await at.connect(5, { clientId: "banned" })).publish("$delayed/600/open/1", "", { qos: 1 })
      const source = await at.connect(5)
      for (const topic of ["closed", "open/2"]) await source.publish(`$delayed/600/${topic}`, "", { qos: 1 })
      await withRules(at, files, `{deny, all, publish, ["closed"]}.\n{allow, all}.`)
      await adminCall(at, "POST", "/api/v1/bans/", {
        kind: "client_id",
        value: "banned",
        reason: "",
        milliseconds: null
      })
      passTime(at.broker, 600)
      await reader.receive("publish", { topic: "open/2" })
      assert.strictEqual(at.broker.counters.delayed_dropped_total, 2)
      assert.match(logged(at, "delayed message dropped"), /banned: client_id banned[^]*denied by .*acl.config:1/)
    }))

  it("waits for a service of access rules that fails, and holds up only its own publisher", async () => {
    const scope = Scope.makeUnsafe()
    const server = await Effect.runPromise(Effect.provideService(TestServer.start(), Scope.Scope, scope))
    const change = (settings: Settings): Settings => ({
      ...withTopics(`[[rewrite.rules]]\nfilter = "old"\nto = "second"`)(settings),
      auth_http: { ...settings.auth_http, aclReq: `${server.url}/acl`, breakerFailures: 0, timeoutMillis: 60_000 },
      authorization: { ...settings.authorization, sources: [{ type: "http", path: "" }] }
    })
    await usingBroker({ change }, async (at) => {
      const [reader, source] = [await at.connect(5), await at.connect(5)]
      await reader.subscribe("#")
      for (const topic of ["first", "old"]) assert.strictEqual(await ackCodeOf(source, `$delayed/600/${topic}`), 0)
      await (await at.connect(5)).publish("$delayed/600/other", "", { qos: 1 })
      server.reply = ({ url }) => url.includes("first") ? { status: 503 } : {}
      passTime(at.broker, 600)
      await reader.receive("publish", { topic: "other" })
      await eventually("the log says it", () => logged(at, "delayed message postponed") !== "")
      server.reply = () => ({})
      assert.deepStrictEqual(topicsOf(await reader.receivePublishes(2)), ["first", "second"])
    }).finally(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  })

  it("may come from a bridge and from a message rule", () =>
    usingBroker({}, async (remote) => {
      const address = `mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`
      const topics = [{ filter: "in", direction: "in", qos: 1, localPrefix: "$delayed/0/" }] as const
      const rule = { ...messageRuleDefaults, name: "again", sql: `SELECT * FROM "in"`, publishTopic: "$delayed/0/out" }
      const change = (settings: Settings): Settings => ({
        ...settings,
        bridges: [bridgeSettings("peer", address, topics, { clientId: "bridge" })],
        message_rules: [rule]
      })
      await usingBroker({ change }, async (at) => {
        const reader = await at.connect(5)
        await reader.subscribe("#")
        await eventually(
          "the bridge has subscribed",
          () => remote.broker.sessions.get("bridge")?.subscriptions?.size === 1
        )
        await (await remote.connect(5)).publish("in", "", { qos: 1 })
        assert.deepStrictEqual(topicsOf(await reader.receivePublishes(2)), ["in", "out"])
        assert.strictEqual(at.broker.counters.delayed_published_total, 2)
      })
    }))

  it("is changed once by a plugin in a thread, and a plugin's own one does not come back to it", () => {
    const plugin = `export default { api: 1, topics: ["#", "$delayed/#"], hooks: { onMessage(message, context) {
      if (message.topic === "order") context.publish({ topic: "$delayed/0/own", payload: "own" })
      return { payload: message.text() + "!" }
    } } }`
    return usingBroker({ plugin }, async (at) => {
      const [reader, source] = [await at.connect(5), await at.connect(5)]
      await reader.subscribe("own")
      await reader.subscribe("a")
      await source.publish("$delayed/0/a", "text", { qos: 2 })
      await reader.receive("publish", { topic: "a", payload: "text!" })
      await source.publish("order")
      await reader.receive("publish", { topic: "own", payload: "own" })
    })
  })

  it("is refused above the limits of its publisher and of the node, and MQTT 3 gets no PUBACK", () =>
    usingBroker(
      { change: withDelayed({ maxMessages: 3, maxMessagesPerPublisher: 2, maxBytesPerPublisher: 1_024 }) },
      async (at) => {
        const [one, sameUser] = [await at.connect(5, { username: "ann" }), await at.connect(5, { username: "ann" })]
        const other = await at.connect(5)
        assert.strictEqual(await ackCodeOf(other, "$delayed/600/a", "x".repeat(1_024)), 0x97)
        const results: Array<number> = []
        for (const client of [one, sameUser, sameUser, other, other]) {
          results.push(await ackCodeOf(client, "$delayed/600/a"))
        }
        assert.deepStrictEqual(results, [0, 0, 0x97, 0, 0x97])
        assert.match(logged(at, "delayed message refused"), /max_bytes_per_publisher[^]*max_messages_per_publisher/)
        const old = await at.connect(4)
        old.send({
          cmd: "publish",
          topic: "$delayed/600/a",
          payload: "",
          qos: 1,
          messageId: 1,
          dup: false,
          retain: false
        })
        await old.expectClosed()
        await adminCall(at, "DELETE", "/api/v1/delayed/?user_name=ann")
        assert.strictEqual(await ackCodeOf(one, "$delayed/600/a"), 0)
      }
    ))

  it("can be listed, shown and cancelled", () =>
    usingBroker({}, async (at) => {
      const source = await at.connect(5, { clientId: "timer" })
      for (const topic of ["900/a/1", "600/a/2", "700/b"]) await source.publish(`$delayed/${topic}`, topic, { qos: 1 })
      const call = (method: string, rest: string) => adminCall(at, method, `/api/v1/delayed/${rest}`)
      const { delayed } = (await call("GET", "")).body
      assert.deepStrictEqual(topicsOf(delayed), ["a/2", "b", "a/1"])
      assert.strictEqual(delayed[0].due_at - delayed[0].received_at, 600_000)
      assert.deepInclude((await call("GET", delayed[1].id)).body, { payload: "700/b", publisher: "timer", qos: 1 })
      assert.strictEqual((await call("GET", "?filter=a/%2B")).body.total, 2)
      for (const query of ["", "?filter=a%23"]) assert.strictEqual((await call("DELETE", query)).status, 400)
      assert.deepInclude((await call("DELETE", "?filter=a/%23&publisher=other")).body, { cancelled: 0 })
      assert.deepInclude((await call("DELETE", "?filter=a/%23")).body, { cancelled: 2 })
      assert.strictEqual((await call("DELETE", delayed[1].id)).status, 204)
      assert.strictEqual((await call("DELETE", delayed[1].id)).status, 404)
      assert.isEmpty(await Effect.runPromise(at.broker.engine?.readRecords("delayed", "", 1) ?? Effect.die("no store")))
    }))

  it("waits without its payload in memory, outlasts a failed read, and is dropped alone if its record is lost", () =>
    usingBroker({}, async (at) => {
      const { counters, engine, services: { delayed, journal } } = at.broker
      assert(engine !== undefined)
      const [reader, source] = [await at.connect(5), await at.connect(5)]
      await reader.subscribe("#")
      const payloads = ["first", "", "x".repeat(100_000), "lost", "last"]
      for (const [n, payload] of payloads.entries()) await ackCodeOf(source, `$delayed/${600 - 100 * n}/${n}`, payload)
      const all = [...delayed.values()]
      await eventually("memory has no record", () => all.every(({ record }) => record === undefined))
      assert.deepInclude((await adminCall(at, "GET", `/api/v1/delayed/${all[0]?.id}`)).body, { payload: "first" })
      await Effect.runPromise(awaitBatch(journal, journal.deleteRecord("delayed", all[3]!.id)))
      // Streams read their own kind of record in the background.
      const read = engine.readRecords.bind(engine)
      let failures = 1
      engine.readRecords = (kind, ...page) =>
        kind === "delayed" && failures-- > 0
          ? Effect.fail(storeFailure("unreachable", "no connection"))
          : read(kind, ...page)
      passTime(at.broker, 600)
      for (const n of [4, 2, 1, 0]) await reader.receive("publish", { topic: `${n}`, payload: payloads[n] })
      assert.match(logged(at, "store: delayed messages cannot be read"), /no connection/)
      assert.match(logged(at, "delayed message dropped"), /the store has lost it/)
      assert.strictEqual(counters.delayed_dropped_total, 1)
    }))

  it("is retained and queued on a store that delayed messages have filled", () =>
    usingBroker({
      change: (all) => ({
        ...all,
        queue: { ...all.queue, capacity: 1_000 },
        store: { ...all.store, maxBytes: 1024 * 1024 }
      })
    }, async (at) => {
      const { services: { delayed, retainer }, sessions } = at.broker
      const reader = await at.connect(4, { clientId: "reader", clean: false })
      await reader.subscribe("#", 1)
      await reader.disconnect()
      const source = await at.connect(5)
      await source.publish("$delayed/600/state", "on", { qos: 1, retain: true })
      let accepted = 1
      while (await ackCodeOf(source, "$delayed/600/bulk", "x".repeat(100_000)) === 0) accepted++
      assert.isTrue(at.broker.services.journal.admission.isOverQuota)
      passTime(at.broker, 600)
      await eventually("all are queued", () => delayed.size === 0 && sessions.get("reader")?.pending === accepted)
      assert.isDefined(retainer.get("state"))
    }))

  it("survives a crash right after its PUBREC, and arrives once with QoS 2", async () => {
    const node = await new DurableBroker().start()
    try {
      const reader = await node.durable(5, "reader")
      await reader.subscribe("#", 2)
      await reader.disconnect()
      const packet = {
        cmd: "publish",
        topic: "$delayed/2/a",
        payload: "once",
        qos: 2,
        messageId: 7,
        retain: false
      } as const
      for (const dup of [false, true]) {
        const source = await node.durable(5, "source")
        source.send({ ...packet, dup })
        await source.receive("pubrec", { messageId: 7 })
        await node.crash()
      }
      await eventually("it is published", () => node.broker.services.delayed.size === 0)
      await node.crash()
      await eventually("no copy waits", () => node.broker.services.delayed.size === 0)
      const back = await node.durable(5, "reader")
      await back.acknowledge(await back.receive("publish", { topic: "a", payload: "once", qos: 2 }))
      await back.expectNothing()
    } finally {
      await node.stop()
    }
  })

  it("is not published if the store has failed and its publisher was refused", async () => {
    let isFull = false
    const openFillable = Effect.map(openMemory, (engine) =>
      engineWith(engine, {
        commit: (changes, now) =>
          Effect.suspend(() =>
            isFull ? Effect.fail(storeFailure("full", "no space left")) : engine.commit(changes, now)
          )
      }))
    const quickRetry = (settings: Settings) => ({ ...settings, store: { ...settings.store, retryIntervalMillis: 100 } })
    const node = await new DurableBroker(quickRetry, openFillable).start()
    try {
      const [reader, source] = [await node.connect(5), await node.connect(5)]
      await reader.subscribe("#")
      isFull = true
      for (const topic of ["first", "second"]) assert.strictEqual(await ackCodeOf(source, `$delayed/0/${topic}`), 0x97)
      isFull = false
      await eventually("the store is back", async () => await ackCodeOf(source, "$delayed/0/later") === 0)
      await reader.receive("publish", { topic: "later" })
    } finally {
      await node.stop()
    }
  })
})
