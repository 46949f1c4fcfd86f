// The input of one client never switches off a plugin's checks of others. A hook that fails for everybody pauses, and
// comes on again by itself. The policy is "pass" here, so a check that is skipped lets its client or message through.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync } from "node:fs"
import { join } from "node:path"
import type { Settings } from "../../../src/config/Settings.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { inProcess, type PluginBroker, withPlugins as withDefaults } from "./support.ts"

const withPlugins: typeof withDefaults = (setup, run) =>
  withDefaults({ ...setup, plugins: { onFailure: "pass", onTimeout: "pass", ...setup.plugins } }, run)

const guard = `
const sleep = (millis) => new Promise((resolve) => setTimeout(resolve, millis))
const compute = (millis) => { for (const end = performance.now() + millis; performance.now() < end;); }
const misbehave = (how) => {
  if (how === "throw") throw new Error("broken")
  if (how === "loop") for (;;) {}
  if (how === "exit") process.exit(3)
  if (how === "never") return new Promise(() => {})
  // Deno cannot interrupt a loop after an await, so this one ends.
  if (how === "loop later") return sleep(1).then(() => compute(1_500))
  if (how === "throw later") setTimeout(() => { throw new Error("stray") }, 5)
  if (how === "compute") compute(60)
  if (how === "forbidden") return { refuse: "no" }
}
export default { api: 1, topics: ["t"], hooks: {
  onMessage: (message) => misbehave(message.text()),
  onSubscribe: ({ topicFilter }) => misbehave(topicFilter),
  async onConnect({ clientId }) {
    if (clientId !== "blocked") return undefined
    // Like a request to a service, this needs several turns of the event loop.
    for (let step = 0; step < 5; step++) await sleep(2)
    return { refuse: "no" }
  }
} }`

const files = { "guard.js": guard }

const send = (client: TestClient, payloads: ReadonlyArray<string>): void =>
  client.send(
    ...payloads.map((payload) =>
      ({
        cmd: "publish",
        topic: "t",
        payload,
        qos: 1,
        messageId: client.nextPacketIdentifier(),
        dup: false,
        retain: false
      }) as const
    )
  )

const ackCodeOf = async (client: TestClient, payload: string): Promise<number | undefined> => {
  send(client, [payload])
  return (await client.receive("puback")).reasonCode
}

const expectChecks = async (at: PluginBroker, other: TestClient): Promise<void> => {
  const blocked = await at.open(5)
  blocked.sendConnect({ clientId: "blocked" })
  await blocked.receive("connack", { reasonCode: 0x87 })
  assert.strictEqual(await ackCodeOf(other, "forbidden"), 0x83)
  assert.strictEqual(await other.subscribe("forbidden"), 0x87)
}

/** Makes the checks again and again until the attack is over, and once more after it. */
const expectChecksDuring = async (at: PluginBroker, other: TestClient, attack: Promise<unknown>): Promise<void> => {
  const state = { isOver: false }
  const over = attack.finally(() => state.isOver = true)
  do await expectChecks(at, other)
  while (!state.isOver)
  await over
  await expectChecks(at, other)
  assert.strictEqual(at.status("guard").state, "running")
}

describe("the checks of others hold", () => {
  const turns = new Uint32Array(new SharedArrayBuffer(4))

  for (const how of ["throw", "loop", "exit", "never", "loop later", "throw later"]) {
    it(`while messages from several client ids make the hook ${how}`, () =>
      withPlugins({ files, plugins: { timeLimitMillis: 400, maxFailures: 2 } }, async (at) => {
        const [other, ...attackers] = [await at.connect(5), await at.connect(5), await at.connect(5)] as const
        const attack = Promise.all(attackers.map(async (client) => {
          send(client, [how, how])
          for (const messageId of [1, 2]) await client.receive("puback", { messageId })
        }))
        await expectChecksDuring(at, other, attack)
      }))
  }

  it("while a client fails under several user names that nobody checks", () =>
    withPlugins({ files, plugins: { maxFailures: 2 } }, async (at) => {
      const other = await at.connect(5)
      for (const username of ["ann", "bob", "cy"]) {
        const client = await at.connect(5, { username })
        await ackCodeOf(client, "throw")
        await client.subscribe("throw")
      }
      await expectChecks(at, other)
      assert.deepStrictEqual(logged(at, "plugin switched off"), [])
    }))

  it("while the filters of a client make onSubscribe loop", () =>
    withPlugins({ files, plugins: { timeLimitMillis: 400, maxFailures: 2 } }, async (at) => {
      const [other, attacker] = [await at.connect(5), await at.connect(5)]
      attacker.send({ cmd: "subscribe", messageId: 1, subscriptions: Array(3).fill({ topic: "loop", qos: 0 }) })
      await expectChecksDuring(at, other, attacker.receive("suback"))
    }))

  for (const own of [[], [inProcess("guard")]]) {
    it(`while messages keep the plugin busy ${own.length === 0 ? "in a thread" : "in process"}`, () =>
      withPlugins({ files, own, plugins: { timeLimitMillis: 400 } }, async (at) => {
        const [other, attacker] = [await at.connect(5), await at.connect(5)]
        const attack = async () => {
          for (let round = 0; round < 3; round++) {
            send(attacker, Array(10).fill("compute"))
            for (let left = 10; left > 0; left--) await attacker.receive("puback")
          }
        }
        await expectChecksDuring(at, other, attack())
      }))
  }

  it("and a thread in an endless loop ends", () =>
    withPlugins({
      files: {
        "loop.js": `export default { api: 1, topics: ["t"], hooks: { onMessage(_, { settings }) {
          for (;;) Atomics.add(settings.turns, 0, 1)
        } } }`
      },
      own: [{ name: "loop", inProcess: false, values: { turns } }],
      plugins: { timeLimitMillis: 100 }
    }, async (at) => {
      await ackCodeOf(await at.connect(5), "")
      assert.isAbove(Atomics.load(turns, 0), 0)
      await eventually("the loop has ended", async () => {
        const before = Atomics.load(turns, 0)
        await new Promise((resolve) => setTimeout(resolve, 300))
        return Atomics.load(turns, 0) === before
      })
    }))

  it("and the status names a hook that fails for one client", () =>
    withPlugins({ files, plugins: { maxFailures: 2 } }, async (at) => {
      const client = await at.connect(5)
      for (const payload of ["throw", "throw"]) await ackCodeOf(client, payload)
      assert.match(at.status("guard").reason, /^onMessage: 2 failures in a row, the last one: Error: broken/)
      assert.strictEqual(await ackCodeOf(client, "forbidden"), 0x83)
      assert.deepInclude(at.status("guard"), { state: "running", reason: "" })
    }))
})

const logged = (at: PluginBroker, start: string): ReadonlyArray<string> =>
  at.lines.filter((line) => line.startsWith(start))

describe.concurrent("a plugin comes on again by itself", () => {
  const change = (settings: Settings): Settings => ({
    ...settings,
    authentication: { ...settings.authentication, links: ["users", "anonymous"] }
  })

  for (const [onFailure, whileOff] of [["pass", 0x10], ["drop", 0], ["refuse", 0x83]] as const) {
    it(`after a hook has failed for several users, and "${onFailure}" holds only for this hook meanwhile`, () =>
      withPlugins({ files, change, plugins: { maxFailures: 2, onFailure } }, async (at) => {
        const users: Array<TestClient> = []
        for (const username of ["ann", "bob"]) {
          await adminCall(at, "POST", "/api/v1/users/", { name: username, password: "secret" })
          users.push(await at.connect(5, { username, password: Buffer.from("secret") }))
        }
        const other = await at.connect(5)
        // Each pause is longer than the one before, so a slow machine also gets its results within one.
        await eventually("the results of a pause", async () => {
          const pauses = logged(at, "plugin switched on again").length
          for (const user of users) await ackCodeOf(user, "throw")
          const seen = [await ackCodeOf(other, "throw"), await other.subscribe("forbidden"), await other.subscribe("x")]
          if (logged(at, "plugin switched on again").length > pauses) return false
          assert.deepStrictEqual(seen, [whileOff, 0x87, 0])
          assert.deepInclude(at.status("guard"), { state: "off" })
          assert.match(at.status("guard").reason, /^onMessage is off: /)
          return true
        })
        assert.match(logged(at, "plugin switched off")[0] ?? "", /"hook":"onMessage","reason":"2 failures in a row/)
        await eventually("it is on again", () => at.status("guard").state === "running")
        await expectChecks(at, other)
      }))
  }

  it("after its thread could not be started", () =>
    withPlugins({ files }, async (at) => {
      const client = await at.connect(5)
      rmSync(join(at.directory, "guard.js"))
      await ackCodeOf(client, "exit")
      await eventually("it is off", () => at.status("guard").state === "off")
      assert.strictEqual(await ackCodeOf(client, "forbidden"), 0x10)
      at.write("guard.js", guard)
      await eventually("it is on again", () => at.status("guard").state === "running")
      await expectChecks(at, client)
      assert.lengthOf(logged(at, "plugin switched off"), 1)
    }))
})

describe("the warning about a guard that lets everybody pass", () => {
  const warning = "plugin lets everybody pass if it fails"
  const plain = `export default { api: 1, topics: ["t"], hooks: { onMessage() {} } }`

  it("comes at the start and at each reload, until on_failure refuses", () =>
    withPlugins({ files: { ...files, "plain.js": plain } }, async (at) => {
      const { currentSettings } = at.broker
      assert.match(logged(at, warning).join(), /^[^\n]*guard has onSubscribe and onConnect, but plugins\.on_failure/)
      await Effect.runPromise(at.broker.reload(currentSettings))
      assert.lengthOf(logged(at, warning), 2)
      const plugins = { ...currentSettings.plugins, onFailure: "refuse", onTimeout: "auto" } as const
      await Effect.runPromise(at.broker.reload({ ...currentSettings, plugins }))
      assert.lengthOf(logged(at, warning), 2)
    }))
})

describe("json() of a message", () => {
  const depth = `export default { api: 1, topics: ["t"], hooks: { onMessage(message) {
    let levels = 0
    for (let value = message.json(); value !== undefined; value = value[0]) levels++
    return { ...message, payload: String(levels) }
  } } }`

  it("reads 1,000 levels, and the log names a payload with more", () =>
    withPlugins({ files: { "depth.js": depth } }, async (at) => {
      const client = await at.connect(5)
      await client.subscribe("t")
      for (const [levels, read] of [[40, 40], [1_000, 1_000], [1_001, 0], [200_000, 0]] as const) {
        const payload = "[".repeat(levels) + "]".repeat(levels)
        client.send({ cmd: "publish", topic: "t", payload, qos: 0, dup: false, retain: false })
        await client.receive("publish", { payload: String(read) })
      }
      assert.match(logged(at, "plugin depth")[0] ?? "", /more than 1000 levels/)
    }))
})
