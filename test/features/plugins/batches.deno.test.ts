// The PUBLISH packets that a client has sent together go to a plugin in a thread together: their order, their bound, and
// the packets that the plugin must not get.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { Settings } from "../../../src/config/Settings.ts"
import type { Outcome } from "../../../src/features/plugins/calls.ts"
import { callsPerBatch } from "../../../src/features/plugins/OpenCalls.ts"
import { ThreadHost } from "../../../src/features/plugins/ThreadHost.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import type { PacketOf, TestClient } from "../../support/TestClient.ts"
import { type PluginBroker, type PluginSetup, withPlugins } from "./support.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

/** Adds the number of the call and of its batch to each payload. A microtask runs only after a whole batch. */
const numbering = (...topics: ReadonlyArray<string>): string => `
let calls = 0, batches = 0, isInBatch = false
export default { api: 1, topics: ${JSON.stringify(topics)}, hooks: { onMessage(message) {
  if (!isInBatch) batches++
  isInBatch = true
  queueMicrotask(() => isInBatch = false)
  return { payload: message.text() + " " + ++calls + "/" + batches }
} } }`

const files = { "b.js": numbering("t/#") }

const publish = (payload: string, more: Partial<PacketOf<"publish">> = {}): PacketOf<"publish"> => ({
  cmd: "publish",
  topic: "t/1",
  payload,
  qos: 0,
  dup: false,
  retain: false,
  ...more
})

interface Clients {
  readonly at: PluginBroker
  readonly client: TestClient
  /** Checks the payloads that a subscriber of all topics has got since the last call. */
  readonly delivered: (...payloads: ReadonlyArray<string>) => Promise<void>
}

const withClients = (setup: PluginSetup, run: (clients: Clients) => Promise<void>): Promise<void> =>
  withPlugins(setup, async (at) => {
    const subscriber = await at.connect(5)
    await subscriber.subscribe("#")
    const delivered = async (...payloads: ReadonlyArray<string>): Promise<void> => {
      const packets = await subscriber.receivePublishes(payloads.length)
      assert.deepStrictEqual(packets.map(({ payload }) => String(payload)), payloads)
      await subscriber.expectNothing()
    }
    await run({ at, client: await at.connect(5), delivered })
  })

describe("messages that a client has sent together", () => {
  it("go to the plugin in batches of plugins.batch_size, in their order", () =>
    withClients({ files, plugins: { batchSize: 4 } }, async ({ client, delivered }) => {
      client.send(
        publish("a", { qos: 1, messageId: 1, properties: { topicAlias: 1 } }),
        publish("b", { properties: { contentType: "text" } }),
        publish("c", { topic: "other" }),
        publish("d", { qos: 1, messageId: 2 }),
        publish("e", { topic: "", qos: 1, messageId: 3, properties: { topicAlias: 1 } })
      )
      for (const messageId of [1, 2, 3]) await client.receive("puback", { messageId })
      await delivered("a 1/1", "b 2/1", "c", "d 3/1", "e 4/2")
    }))

  it("make smaller batches if they are large", () => {
    const change = (settings: Settings) => ({
      ...settings,
      connection: { ...settings.connection, mailboxBytes: 1_000 }
    })
    const large = "x".repeat(600)
    return withClients({ files, change }, async ({ client, delivered }) => {
      client.send(publish(large), publish(large), publish(large))
      await delivered(`${large} 1/1`, `${large} 2/1`, `${large} 3/2`)
    })
  })

  it("reach each of several plugins in their order", () =>
    withClients({ files: { ...files, "a.js": numbering("t/2") } }, async ({ client, delivered }) => {
      client.send(publish("a", { topic: "t/2" }), publish("b"))
      await delivered("a 1/1 1/1", "b 2/1")
    }))

  it("reach an asynchronous hook one after the other", () => {
    const plugin = `let open = 0
      export default { api: 1, topics: ["t/#"], hooks: { async onMessage(message) {
        const together = ++open
        await new Promise(setImmediate)
        open--
        return { payload: message.text() + " " + together }
      } } }`
    return withClients({ files: { "a.js": plugin } }, async ({ client, delivered }) => {
      client.send(publish("a"), publish("b"), publish("c"))
      await delivered("a 1", "b 1", "c 1")
    })
  })

  it("do not reach the plugin if the access rules deny them", async () => {
    const directory = mkdtempSync(join(tmpdir(), "emqttd-acl-"))
    const path = join(directory, "acl.config")
    writeFileSync(path, `{deny, all, publish, ["t/denied"]}.\n{allow, all}.\n`)
    const change = (settings: Settings): Settings => ({
      ...settings,
      authorization: { ...settings.authorization, sources: [{ type: "acl_config", path }] }
    })
    await withClients({ files, change }, async ({ client, delivered }) => {
      client.send(
        ...["t/1", "t/denied", "t/1"].map((topic, index) => publish("a", { topic, qos: 1, messageId: index + 1 }))
      )
      for (const reasonCode of [0, 0x87, 0]) await client.receive("puback", { reasonCode })
      await delivered("a 1/1", "a 2/2")
    }).finally(() => rmSync(directory, { recursive: true }))
  })

  it("do not reach the plugin if they are above the rate of the client", () => {
    const change = (settings: Settings): Settings => ({
      ...settings,
      limits: { ...settings.limits, byteRate: 1, byteBurst: 100, whenExceeded: "refuse" }
    })
    return withClients({ files, change }, async ({ at, client, delivered }) => {
      client.send(publish("x".repeat(10_000), { topic: "t/1" }), publish("b", { qos: 1, messageId: 1 }))
      await client.receive("puback", { reasonCode: 0x97 })
      await delivered(`${"x".repeat(10_000)} 1/1`)
      assert.strictEqual(at.status("b").results.changed, 1)
    })
  })

  it("do not reach the plugin again if they are duplicates with QoS 2", () =>
    withClients({ files }, async ({ client, delivered }) => {
      const exactlyOnce = (payload: string, messageId: number) => publish(payload, { qos: 2, messageId })
      client.send(
        exactlyOnce("a", 1),
        exactlyOnce("a", 1),
        exactlyOnce("b", 2),
        exactlyOnce("a", 1),
        exactlyOnce("c", 3),
        { cmd: "pubrel", messageId: 3 },
        exactlyOnce("d", 3)
      )
      for (const messageId of [1, 1, 2, 1, 3]) await client.receive("pubrec", { messageId })
      await client.receive("pubcomp", { messageId: 3 })
      await client.receive("pubrec", { messageId: 3 })
      await delivered("a 1/1", "b 2/2", "c 3/3", "d 4/4")
    }))

  it.each(
    [
      ["DISCONNECT", "e0 00"],
      ["a PUBLISH with QoS 3", "36 04 00 01 74 00"],
      ["a length that is not valid", "30 ff ff ff ff 01"]
    ] as const
  )(
    "are delivered before %s ends the connection",
    (_, last) =>
      withClients({ files }, async ({ client, delivered }) => {
        client.send(publish("a"), publish("b"), last, publish("c"))
        while (await client.nextOrClosed() !== undefined);
        await delivered("a 1/1", "b 2/1")
      })
  )

  it("keep their results if a later one fails", () => {
    const plugin = `export default { api: 1, topics: ["t/#"], hooks: { onMessage(message) {
      if (message.text() === "a") return "drop"
      throw new Error("broken")
    } } }`
    return withClients({ files: { "a.js": plugin }, plugins: { onFailure: "pass" } }, async (clients) => {
      clients.client.send(publish("a"), publish("b"))
      await clients.delivered("b")
      assert.deepInclude(clients.at.status("a").results, { dropped: 1, failed: 1 })
    })
  })
})

describe("the thread of a plugin", () => {
  it("gets the calls of many clients in several batches", () =>
    withPlugins({ files }, async ({ directory }) => {
      const timeLimits = { onMessage: 30_000, onConnect: 30_000, onSubscribe: 30_000 }
      const file = join(directory, "b.js")
      const start = { file, name: "b", node: "", settings: {}, state: new Map(), maxStateBytes: 0, timeLimits }
      const scope = Scope.makeUnsafe()
      const host = await Effect.runPromise(Scope.provide(ThreadHost.open(() => start), scope))
      const about = { topic: "t", qos: 0, retain: false, userName: undefined, receivedAt: 0, properties: null } as const
      const ask = (clientId: string) =>
        new Promise<Outcome>((resolve) =>
          host.ask({ hook: "onMessage", input: { ...about, clientId, payload: Buffer.from("a") } }, resolve)
        )
      const outcomes = await Promise.all(Array.from({ length: callsPerBatch + 1 }, (_, index) => ask(`c${index}`)))
      await Effect.runPromise(Scope.close(scope, Exit.void))
      const last = outcomes.at(-1)
      const payload = last?._tag === "Change" ? last.change.payload : undefined
      assert.strictEqual(new TextDecoder().decode(payload), `a ${callsPerBatch + 1}/2`)
    }))
})

describe("a bridge beside a plugin in a thread", () => {
  it("counts each message of the remote broker once, and publishes its status", async () => {
    const remote = await startInnerBroker()
    await withClients({ files }, async ({ at: { broker }, delivered }) => {
      const address = `mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`
      const more = { localStatusTopic: "t/status", clientId: "bridge" }
      const bridges = [bridgeSettings("peer", address, [{ filter: "t/1", direction: "in" }], more)]
      await Effect.runPromise(broker.extensions.of(BridgesService).apply({ ...broker.services.settings, bridges }))
      await delivered("0 1/1", "1 2/2")
      await eventually("the bridge has subscribed", () => remote.session("bridge").subscriptions !== null)
      const publisher = await remote.connect(5)
      publisher.send(publish("a"), publish("b"))
      await delivered("a 3/3", "b 4/3")
      assert.strictEqual(broker.extensions.get(BridgesService)?.list()[0]?.messagesIn, 2)
    }).finally(remote.stop)
  })
})
