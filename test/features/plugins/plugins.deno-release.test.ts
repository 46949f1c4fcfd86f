// Plugins in a real broker, in a thread and in process: what a hook returns, what happens when it throws, loops or ends,
// and how a new version takes the place of the old one.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readdirSync, rmSync } from "node:fs"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { inProcess, withPlugins } from "./support.ts"
import { PluginsService } from "../../../src/features/plugins/PluginsService.ts"

const gate = `
type Reading = { humidity: number }
export default {
  api: 1,
  version: "1.2",
  topics: ["t/#"],
  hooks: {
    onMessage(message: { topic: string; text(): string; json(): Reading | undefined }) {
      switch (message.topic) {
        case "t/drop": return "drop"
        case "t/refuse": return { refuse: "no", reasonCode: 0x99 }
        case "t/rename": return { ...message, topic: "u/renamed" }
        case "t/change": return { payload: { was: message.json()?.humidity }, properties: { contentType: "json" } }
        case "t/later": return Promise.resolve({ payload: message.text() + "!" })
        case "t/broken": throw new Error("broken")
        case "t/nonsense": return { payolad: "x" }
      }
    }
  }
}`

for (const [where, own] of [["in a thread", []], ["in process", [inProcess("gate")]]] as const) {
  describe(`a plugin ${where}`, () => {
    it("leaves, changes, drops and refuses messages", () =>
      withPlugins({ files: { "gate.ts": gate }, own }, async (at) => {
        assert.deepInclude(at.status("gate"), { state: "running", version: "1.2", inProcess: own.length > 0 })
        const subscriber = await at.connect(5)
        await subscriber.subscribe("#")
        const client = await at.connect(5, { clientId: "sensor" })
        const publish = async (topic: string, payload: string): Promise<number> => {
          const messageId = client.nextPacketIdentifier()
          client.send({ cmd: "publish", topic, payload, qos: 1, messageId, dup: false, retain: false })
          return (await client.receive("puback", { messageId })).reasonCode ?? 0
        }
        assert.strictEqual(await publish("t/same", "x"), 0)
        await subscriber.receive("publish", { topic: "t/same", payload: "x" })
        assert.strictEqual(await publish("t/drop", "x"), 0)
        assert.strictEqual(await publish("t/refuse", "x"), 0x99)
        assert.deepEqual(
          at.broker.services.log.history.ofClient("sensor").slice(1).map(({ info }) => info.reason),
          ["the plugin gate discarded it", "the plugin gate refused it: no"]
        )
        await publish("t/rename", "x")
        await subscriber.receive("publish", { topic: "u/renamed", payload: "x" })
        await publish("t/change", `{"humidity":7}`)
        await subscriber.receive("publish", { payload: `{"was":7}`, properties: { contentType: "json" } })
        await publish("t/later", "x")
        await subscriber.receive("publish", { payload: "x!" })
        for (const topic of ["t/broken", "t/nonsense"]) assert.strictEqual(await publish(topic, "x"), 0x97)
        await publish("other", "x")
        await subscriber.receive("publish", { topic: "other" })
        assert.deepStrictEqual(at.status("gate").results, {
          ...{ passed: 1, changed: 3, dropped: 1, refused: 1, failed: 2, late: 0 }
        })
        assert.isTrue(at.lines.some((line) => line.includes("plugin failed") && line.includes("Error: broken")))
      }))

    it("gets its settings, keeps its state and publishes", () =>
      withPlugins({
        files: {
          "gate.js": `export default { api: 1, topics: ["t"], hooks: { onMessage(message, context) {
            const count = (context.state.get("count") ?? 0) + 1
            context.state.set("count", count)
            context.publish({ topic: "t", payload: { count, unit: context.settings.unit } })
            return "drop"
          } } }`
        },
        own: [{ name: "gate", inProcess: own.length > 0, values: { unit: "m" } }]
      }, async (at) => {
        const subscriber = await at.connect(5)
        await subscriber.subscribe("t")
        const client = await at.connect(4)
        for (const count of [1, 2]) {
          await client.publish("t", "", { qos: 1 })
          await subscriber.receive("publish", { payload: JSON.stringify({ count, unit: "m" }) })
        }
        at.write(
          "gate.js",
          `export default { api: 1, topics: ["t"], hooks: { onMessage(message, context) {
          return { payload: "new " + context.state.get("count") }
        } } }`
        )
        await Effect.runPromise(at.broker.reload(at.broker.currentSettings))
        await client.publish("t", "", { qos: 1 })
        await subscriber.receive("publish", { payload: "new 2" })
        assert.deepStrictEqual(readdirSync(at.directory), ["gate.js"])
      }))

    it("decides who connects and who subscribes", () =>
      withPlugins({
        files: {
          "gate.ts": `export default { api: 1, hooks: {
            onConnect: ({ clientId }: { clientId: string }) => clientId === "bad" ? { refuse: "not you" } : undefined,
            onSubscribe: async ({ topicFilter }) => topicFilter === "secret" ? { refuse: "no" } : undefined
          } }`
        },
        own
      }, async (at) => {
        const bad = await at.open(5)
        bad.sendConnect({ clientId: "bad" })
        await bad.receive("connack", { reasonCode: 0x87, properties: { reasonString: "not you" } })
        const good = await at.connect(5)
        const messageId = 9
        good.send({ cmd: "subscribe", messageId, subscriptions: [{ topic: "a", qos: 1 }, { topic: "secret", qos: 1 }] })
        assert.deepStrictEqual([...(await good.receive("suback", { messageId })).granted], [1, 0x87])
      }))

    it("decides what a client gets of a session that it takes from another user", () =>
      withPlugins({
        files: {
          "gate.js": `export default { api: 1, hooks: { onSubscribe: ({ topicFilter, userName }) =>
            topicFilter.startsWith("private") && userName !== "ann" ? { refuse: "no" } : undefined } }`
        },
        own,
        change: (settings) => ({
          ...settings,
          authentication: { ...settings.authentication, links: ["users", "anonymous"], takeover: "anyone" }
        })
      }, async (at) => {
        await adminCall(at, "POST", "/api/v1/users/", { name: "ann", password: "secret" })
        const session = { clientId: "kept", clean: false }
        const asAnn = () => at.connect(4, { ...session, username: "ann", password: Buffer.from("secret") })
        const first = await asAnn()
        for (let index = 0; index < 200; index++) await first.subscribe(`public/${index}`, 1)
        await first.subscribe("private/#", 1)
        await first.disconnect()
        await (await asAnn()).disconnect()
        assert.deepInclude(at.status("gate").results, { passed: 201, refused: 0 })

        const publisher = await at.connect(4)
        for (const topic of ["private/waits", "public/1"]) await publisher.publish(topic, "", { qos: 1 })
        const guest = await at.connect(4, session)
        assert.isTrue(guest.connack.sessionPresent)
        for (const topic of ["private/new", "public/2"]) await publisher.publish(topic, "", { qos: 1 })
        for (const topic of ["public/1", "public/2"]) await guest.acknowledge(await guest.receive("publish", { topic }))
        await guest.expectNothing()
        await guest.disconnect()
        await (await asAnn()).receive("publish", { topic: "private/waits" })
      }))
  })
}

const dangerous = `export default { api: 1, topics: ["t/#"], hooks: { onMessage(message) {
  if (message.topic === "t/loop") for (;;) {}
  if (message.topic === "t/exit") process.exit(3)
  if (message.topic === "t/never") return new Promise(() => {})
  // Deno cannot interrupt a loop after an await. An endless one would take a core from all later tests.
  if (message.topic === "t/stuck") return Promise.resolve().then(() => { for (const end = Date.now() + 15_000; Date.now() < end;); })
  if (message.topic === "t/throw") throw new Error("x")
  return { payload: "seen" }
} } }`

describe("a plugin that fails", () => {
  for (const topic of ["t/loop", "t/exit", "t/never", "t/stuck"]) {
    it(`concerns only its own result: ${topic}`, () =>
      withPlugins({
        files: { "bad.js": dangerous },
        plugins: { timeLimitMillis: 1_000, onTimeout: "refuse", onFailure: "refuse", maxFailures: 1_000 }
      }, async (at) => {
        const subscriber = await at.connect(5)
        await subscriber.subscribe("#")
        const clients = await Promise.all(Array.from({ length: 5 }, () => at.connect(5)))
        for (const [index, client] of clients.entries()) {
          const packet = { topic: index === 2 ? topic : `t/${index}`, payload: "", dup: false, retain: false } as const
          client.send({ cmd: "publish", qos: 1, messageId: 1, ...packet })
        }
        for (const [index, client] of clients.entries()) {
          await client.receive("puback", { reasonCode: index === 2 ? 0x83 : 0 })
        }
        for (const { payload } of await subscriber.receivePublishes(4)) assert.strictEqual(String(payload), "seen")
        await subscriber.expectNothing()
      }), 120_000)
  }
})

describe("the directory of plugins", () => {
  it("a new version with an error leaves the old one in place", () =>
    withPlugins({ files: { "a.js": dangerous, "a.test.js": "throw 1", "b.d.ts": "export type A = 1" } }, async (at) => {
      const client = await at.connect(5)
      await client.subscribe("t/1")
      at.write("a.js", "export default { api: 2, hooks: {} }")
      const { faults } = await Effect.runPromise(at.broker.reload(at.broker.currentSettings))
      assert.strictEqual(faults.length, 1)
      assert.match(faults[0] ?? "", /^plugin a: .*a\.js: its api is 2, but this broker has api 1$/)
      assert.deepInclude(at.status("a"), { state: "running" })
      assert.match(at.status("a").reason, /^the new version has an error/)
      client.send({ cmd: "publish", topic: "t/1", payload: "", qos: 0, dup: false, retain: false })
      await client.receive("publish", { payload: "seen" })
    }))

  it("a directory that cannot be read is an error, and its plugins stay", () =>
    withPlugins({ files: { "a.js": dangerous }, plugins: { onFailure: "refuse" } }, async (at) => {
      const client = await at.connect(5)
      await client.subscribe("t/1")
      rmSync(at.directory, { recursive: true })
      const error = `plugins.directory: cannot read ${at.directory}: it does not exist`
      const { faults } = await Effect.runPromise(at.broker.reload(at.broker.currentSettings))
      assert.deepStrictEqual(faults, [error])
      assert.deepInclude(at.status("a"), { state: "running" })
      client.send({ cmd: "publish", topic: "t/1", payload: "", qos: 0, dup: false, retain: false })
      await client.receive("publish", { payload: "seen" })

      const plugins = at.broker.extensions.get(PluginsService) ?? assert.fail("no plugins")
      assert.strictEqual((await Effect.runPromise(Effect.flip(plugins.load("a")))).message, error)
    }))

  it("no message goes past the plugin while a new version takes over", () =>
    withPlugins({ files: { "a.js": dangerous } }, async (at) => {
      const subscriber = await at.connect(5)
      await subscriber.subscribe("t/#")
      const client = await at.connect(5)
      let isOver = false
      const publishing = (async () => {
        let count = 0
        for (; !isOver; count++) await client.publish("t/x", "", { qos: 1 })
        return count
      })()
      for (let round = 0; round < 3; round++) await Effect.runPromise(at.broker.reload(at.broker.currentSettings))
      isOver = true
      for (const { payload } of await subscriber.receivePublishes(await publishing)) {
        assert.strictEqual(String(payload), "seen")
      }
    }))

  it("clients and messages reach the new version if it takes over while an earlier plugin has them", () => {
    const waiting: Array<() => void> = []
    const hold = () => new Promise<void>((resolve) => waiting.push(resolve))
    const hooks = (hook: string) =>
      `export default { api: 1, topics: ["t"], hooks: { onSubscribe: ${hook}, onMessage: ${hook} } }`
    return withPlugins({
      files: { "a.js": hooks("(_, context) => context.settings.hold()"), "b.js": hooks(`() => ({ refuse: "no" })`) },
      own: [{ ...inProcess("a"), values: { hold } }]
    }, async (at) => {
      const [publisher, subscriber] = [await at.connect(5), await at.connect(5)]
      publisher.send({ cmd: "publish", topic: "t", payload: "", qos: 1, messageId: 1, dup: false, retain: false })
      subscriber.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "t", qos: 1 }] })
      await eventually("the first plugin has both", () => waiting.length === 2)
      await Effect.runPromise(at.broker.extensions.get(PluginsService)?.load("b") ?? Effect.die("no plugins"))
      for (const goOn of waiting) goOn()
      await publisher.receive("puback", { reasonCode: 0x83 })
      assert.deepStrictEqual([...(await subscriber.receive("suback")).granted], [0x87])
    })
  })

  it("a plugin can be unloaded and loaded", () =>
    withPlugins({ files: { "a.js": dangerous } }, async (at) => {
      const plugins = at.broker.extensions.get(PluginsService) ?? assert.fail("no plugins")
      assert.isTrue(await Effect.runPromise(plugins.unload("a")))
      assert.strictEqual(at.status("a").state, "unloaded")
      assert.isNull(at.broker.services.publish.hooks.messages)
      await Effect.runPromise(at.broker.reload(at.broker.currentSettings))
      assert.strictEqual(at.status("a").state, "unloaded")
      assert.isTrue(await Effect.runPromise(plugins.load("a")))
      assert.isFalse(await Effect.runPromise(plugins.load("b")))
      await eventually("it runs", () => at.status("a").state === "running")
    }))

  it("a plugin that cannot be loaded ends the start if its messages must not pass", async () => {
    const files = { "a.ts": "export default {" }
    await withPlugins({ files }, async (at) => assert.strictEqual(at.status("a").state, "faulty"))
    const failure = await withPlugins({ files, plugins: { onFailure: "refuse" } }, async () => {}).catch((error) =>
      error
    )
    assert.match(String(failure), /plugin a: /)
  })
})
