// With default settings, a plugin without a result admits nobody, and nothing is acknowledged and then lost.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { timeLimitsOf } from "../../../src/features/plugins/calls.ts"
import { PluginsService } from "../../../src/features/plugins/PluginsService.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { adminCall } from "../../support/adminCall.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { type PluginBroker, withPlugins } from "./support.ts"

/** Its hooks fail while the test has set their flag in shared memory. */
const door = (more = "") =>
  `const hook = (index) => (input, { settings }) => {
    if (Atomics.load(settings.isBroken, index) === 1 && input.topic !== "t/fine") throw new Error("unreachable")
  }
  export default { api: 1, ${more} topics: ["t/#"],
    hooks: { onConnect: hook(0), onSubscribe: hook(1), onMessage: hook(2) } }`

type Break = (...hooks: ReadonlyArray<"onConnect" | "onSubscribe" | "onMessage">) => void

const withDoor = (
  run: (at: PluginBroker, breakOnly: Break) => Promise<void>,
  { change = (same: Settings) => same, more = "" } = {}
) => {
  const isBroken = new Int32Array(new SharedArrayBuffer(12))
  const breakOnly: Break = (...hooks) =>
    (["onConnect", "onSubscribe", "onMessage"] as const)
      .forEach((hook, index) => Atomics.store(isBroken, index, Number(hooks.includes(hook))))
  const own = [{ name: "door", inProcess: false, values: { isBroken } }]
  return withPlugins({ files: { "door.js": door(more) }, own, change }, (at) => run(at, breakOnly))
}

const packet = (topic: string, messageId: number, qos: 1 | 2 = 1) =>
  ({ cmd: "publish", topic, payload: "", qos, messageId, dup: false, retain: false }) as const

const codeOf = async (client: TestClient, topic: string) => {
  client.send(packet(topic, client.nextPacketIdentifier()))
  return (await client.receive("puback")).reasonCode
}

const expectUnavailable = async (at: InnerBroker, clientId = "device") => {
  for (const version of [5, 4] as const) {
    const client = await at.open(version)
    client.sendConnect({ clientId, clean: false })
    await client.receive("connack", version === 5 ? { reasonCode: 0x88 } : { returnCode: 3 })
  }
}

const alertsOf = async (at: InnerBroker) => JSON.stringify(await adminCall(at, "GET", "/api/v1/alerts"))
const logged = (at: InnerBroker, text: string) => eventually(text, () => at.lines.some((line) => line.includes(text)))

describe("a hook that fails", () => {
  it("refuses a login with server unavailable, and raises an alert", () =>
    withDoor(async (at, breakOnly) => {
      breakOnly("onConnect")
      await expectUnavailable(at)
      await eventually("the alert", async () => (await alertsOf(at)).includes("plugin_failing"))
      breakOnly()
      await at.connect(5)
    }))

  it("refuses a subscription, and a message with a code after which it is repeated", () =>
    withDoor(async (at, breakOnly) => {
      const client = await at.connect(5)
      await client.subscribe("t/1")
      breakOnly("onSubscribe", "onMessage")
      assert.strictEqual(await client.subscribe("t/2"), 0x87)
      assert.strictEqual(await codeOf(client, "t/1"), 0x97)
      await client.expectNothing()
    }))

  it.each([1, 2] as const)(
    "acknowledges neither a message of MQTT 3 with QoS %d nor those after it",
    (qos) =>
      withDoor(async (at, breakOnly) => {
        const [reader, writer] = [await at.connect(5), await at.connect(4)]
        await reader.subscribe("t/#")
        breakOnly("onMessage")
        writer.send(packet("t/1", 1, qos), packet("t/fine", 2, qos))
        assert.isUndefined(await writer.nextOrClosed())
        await reader.expectNothing()
        assert.notInclude(await alertsOf(at), "plugin_dropped")
      })
  )

  it.each([false, true])(
    "keeps the session that a client resumes, and refuses the client (takeover: %s)",
    (isOnline) =>
      withDoor(async (at, breakOnly) => {
        const session = { clientId: "kept", clean: false }
        const first = await at.connect(4, session)
        await first.subscribe("u", 1)
        if (!isOnline) await first.disconnect()
        await (await at.connect(5)).publish("u", "waits", { qos: 1 })
        // After a restart, the broker does not know for whom it has checked the session.
        at.session("kept").checkedFor = null
        breakOnly("onSubscribe")
        await expectUnavailable(at, "kept")
        assert.strictEqual(at.session("kept").connected, isOnline)
        assert.strictEqual(Number.isFinite(at.session("kept").expiresAt), !isOnline)
        breakOnly()
        await (await at.connect(4, session)).receive("publish", { payload: "waits" })
      })
  )

  it("postpones a delayed message that has been acknowledged", () =>
    withDoor(async (at, breakOnly) => {
      const client = await at.connect(5)
      await client.subscribe("t/1")
      assert.isBelow(await codeOf(client, "$delayed/3/t/1") ?? 0, 0x80)
      breakOnly("onMessage")
      await logged(at, "delayed message postponed")
      breakOnly()
      await client.receive("publish", { topic: "t/1" })
    }))

  it("leaves the message of a bridge with the remote broker", async () => {
    const remote = await startInnerBroker()
    onTestFinished(remote.stop)
    const address = `mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`
    const bridges = [bridgeSettings("cloud", address, [{ filter: "t/#", direction: "in", qos: 1 }])]
    await withDoor(async (at, breakOnly) => {
      const [reader, writer] = [await at.connect(5), await remote.connect(5)]
      await reader.subscribe("t/1")
      await eventually("the bridge has subscribed", async () => await codeOf(writer, "t/fine") !== 0x10)
      breakOnly("onMessage")
      await codeOf(writer, "t/1")
      await logged(at, "a plugin has no result for a message")
      breakOnly()
      await reader.receive("publish", { topic: "t/1" })
    }, { change: (settings) => ({ ...settings, bridges }) })
  })

  it("of an optional plugin lets everybody pass", () =>
    withDoor(async (at, breakOnly) => {
      breakOnly("onConnect", "onSubscribe", "onMessage")
      const client = await at.connect(4)
      assert.strictEqual(await client.subscribe("t/1"), 0)
      await (await at.connect(4)).publish("t/1", "", { qos: 1 })
      await client.receive("publish", { topic: "t/1" })
    }, { more: "optional: true," }))
})

describe("a slow hook", () => {
  const files = {
    "slow.js": `export default { api: 1, hooks: { onConnect: ({ clientId }) =>
      new Promise((resolve) => clientId === "patient" && setTimeout(() => resolve({ refuse: "no" }), 300)) } }`
  }

  it("has 5 s for a login, unless the operator has set a limit", () => {
    assert.deepStrictEqual(timeLimitsOf(defaultSettings.plugins), {
      onMessage: 1000,
      onConnect: 5000,
      onSubscribe: 5000
    })
    assert.strictEqual(timeLimitsOf({ timeLimitMillis: 100 }).onConnect, 100)
    return withPlugins({ files, plugins: { timeLimitMillis: "auto" } }, async (at) => {
      const client = await at.open(5)
      client.sendConnect({ clientId: "patient" })
      await client.receive("connack", { reasonCode: 0x87 })
    })
  })

  it("refuses the login after the limit", () =>
    withPlugins({ files, plugins: { timeLimitMillis: 50 } }, expectUnavailable))
})

describe("a plugin that does not load at the start", () => {
  const restart = async (at: PluginBroker): Promise<InnerBroker> => {
    const { journal } = at.broker.services
    await Effect.runPromise(awaitBatch(journal, journal.barrier()))
    await at.end()
    const again = await startInnerBroker(() => at.broker.currentSettings)
    onTestFinished(again.stop)
    return again
  }
  const validator = `export default { api: 1, topics: ["t/#"], hooks: { onMessage() {} } }`

  it("refuses every client if it has never run, until it is corrected", () =>
    withPlugins({ files: { "a.js": `${validator}}` } }, async (at) => {
      await expectUnavailable(at)
      await eventually("the alert", async () => (await alertsOf(at)).includes("the broker refuses new connections"))
      await Effect.runPromise(at.broker.reload(at.broker.currentSettings))
      await expectUnavailable(at)
      at.write("a.js", validator)
      await Effect.runPromise(at.broker.extensions.get(PluginsService)?.load("a") ?? Effect.die("no plugins"))
      await at.connect(5)
    }))

  it.each(["a typing error", "no directory"])(
    "refuses only what it has checked before, with %s",
    (mistake) =>
      withPlugins({ files: { "a.js": validator } }, async (at) => {
        if (mistake === "no directory") rmSync(at.directory, { recursive: true })
        else at.write("a.js", "}")
        const again = await restart(at)
        const client = await again.connect(5)
        assert.deepStrictEqual([await codeOf(client, "t/1"), await codeOf(client, "u")], [0x97, 0x10])
        await again.end()
      })
  )

  it("refuses nothing if it was optional, or if its file is removed", () =>
    withPlugins({
      files: { "a.js": validator.replace("api: 1,", "api: 1, optional: true,"), "b.js": validator }
    }, async (at) => {
      at.write("a.js", "}")
      rmSync(join(at.directory, "b.js"))
      const again = await restart(at)
      assert.strictEqual(await codeOf(await again.connect(5), "t/1"), 0x10)
      await eventually("the alert", async () => (await alertsOf(again)).includes("plugin_down"))
      await again.end()
    }))
})
