// The functions of the host program: authenticate, authorize and onMessage. Each may return at once or later.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { join } from "node:path"
import { setImmediate } from "node:timers/promises"
import type { AccessRequest, Admission, Credentials, Message } from "../../src/library/index.ts"
import { connect, refusalOf, Seen, start, temporaryFolder } from "./withBroker.ts"

type Timing = <A, B>(respond: (input: A) => B) => (input: A) => B | Promise<B>

const timings: ReadonlyArray<readonly [string, Timing]> = [
  ["at once", (respond) => respond],
  ["later", (respond) => (input) => setImmediate().then(() => respond(input))]
]

const fail = (): never => {
  throw new Error("no database")
}

describe.each(timings)("a function that returns %s", (_, timed) => {
  it("authenticates: only a clear yes lets a client in", async () => {
    const results = new Map<string | undefined, () => unknown>([
      ["yes", () => true],
      ["token", () => ({ userName: "ann" })],
      ["no", () => false],
      ["throws", fail],
      ["text", () => "secret"],
      ["row", () => ({ userName: "ann", isLocked: true })]
    ])
    const asked: Array<Credentials> = []
    const broker = await start({
      authentication: { on_failure: "ignore" },
      authenticate: timed((credentials) => {
        asked.push(credentials)
        return results.get(credentials.userName)?.() as Admission
      })
    })
    const names = new Seen<string | undefined>()
    broker.on("connected", ({ userName }) => names.add(userName))
    await connect(broker.url, { clientId: "c", username: "yes", password: "sésame" })
    await connect(broker.url, { username: "token" })
    assert.deepStrictEqual(await names.first(2), ["yes", "ann"])
    assert.deepInclude(asked[0], { clientId: "c", password: "sésame", address: "127.0.0.1", listener: "tcp" })
    assert.deepInclude(asked[1], { password: "", passwordBytes: undefined })
    const codes = []
    for (const username of ["no", "unknown", undefined, "throws", "text", "row"]) {
      codes.push(await refusalOf(connect(broker.url, username === undefined ? {} : { username })))
    }
    assert.deepStrictEqual(codes, [0x86, 0x86, 0x87, 0x88, 0x88, 0x88])
    assert.deepStrictEqual(broker.errors.all.map(({ code }) => code), Array(3).fill("function_failed"))
    assert.strictEqual(broker.errors.all[0]?.message, "authenticate has failed: no database")
    assert.notInclude(broker.errors.all[1]?.message, "secret")
  })

  it("authenticates before the settings, which then accept no unchecked name", async () => {
    const broker = await start({ access: { anonymous: "loopback" }, authenticate: timed(() => undefined) })
    await connect(broker.url)
    assert.strictEqual(await refusalOf(connect(broker.url, { username: "ann" })), 0x86)
  })

  it("authorizes each packet anew, and cannot give what the access rules deny", async () => {
    const path = join(temporaryFolder(), "acl.config")
    fs.writeFileSync(path, `{deny, all, pubsub, ["ruled"]}.\n{allow, all}.\n`)
    const open = new Set(["a", "a/+", "ruled"])
    const asked: Array<AccessRequest> = []
    const broker = await start({
      authorization: { sources: [{ type: "acl_config", path }] },
      authorize: timed((request) => {
        asked.push(request)
        return request.topic === "throws" ? fail() : request.topic === "forgets" ? undefined! : open.has(request.topic)
      })
    })
    const client = await connect(broker.url, { clientId: "c" })
    await client.subscribeAsync(["a", "$share/g/a/+"], { qos: 1 })
    await client.publishAsync("a", "1", { qos: 1, retain: true })
    assert.deepStrictEqual(asked.map(({ action, qos, retain, topic }) => [action, topic, qos, retain]), [
      ["subscribe", "a", 1, false],
      ["subscribe", "a/+", 1, false],
      ["publish", "a", 1, true]
    ])
    open.delete("a")
    for (const topic of ["a", "ruled", "throws", "forgets"]) {
      assert.strictEqual(await refusalOf(client.publishAsync(topic, "2", { qos: 1 })), 0x87, topic)
      assert.strictEqual(await refusalOf(client.subscribeAsync(topic, { qos: 0 })), 0x87, topic)
    }
    assert.deepStrictEqual(client.received.all, ["a 1"])
    assert.lengthOf(broker.errors.all, 4)
  })

  it("authorizes wills and resumed sessions, but not superusers", async () => {
    let isOpen = true
    const wills = new Seen<string>()
    const broker = await start({
      authenticate: ({ clientId }) => ({ userName: clientId, superuser: clientId === "root" }),
      authorize: timed(({ topic }) => {
        if (topic === "will") wills.add(topic)
        return isOpen
      })
    })
    const root = await connect(broker.url, { clientId: "root" })
    const session = { clientId: "c", clean: false, properties: { sessionExpiryInterval: 600 } }
    const client = await connect(broker.url, { ...session, will: { topic: "will", payload: Buffer.from("gone") } })
    await client.subscribeAsync("a")
    isOpen = false
    await root.subscribeAsync("#")
    client.stream.destroy()
    await wills.first(1)
    const back = await connect(broker.url, session)
    await root.publishAsync("a", "1", { qos: 1 })
    isOpen = true
    await back.subscribeAsync("b")
    await root.publishAsync("b", "2", { qos: 1 })
    assert.deepStrictEqual(await back.received.first(1), ["b 2"])
    assert.deepStrictEqual(await root.received.first(2), ["a 1", "b 2"])
  })

  it("changes, drops and refuses messages, and keeps their order", async () => {
    const results: Record<string, (message: Message) => unknown> = {
      change: (message) => ({ topic: "changed", payload: { was: message.json() } }),
      drop: () => "drop",
      refuse: () => ({ refuse: "no", reasonCode: 0x99 }),
      $refuse: () => ({ refuse: "no", reasonCode: 0x99 }),
      throws: fail,
      nonsense: () => 7
    }
    const broker = await start({
      authorize: timed(() => true),
      onMessage: timed((message) => results[message.topic]?.(message) as undefined)
    })
    const client = await connect(broker.url)
    await client.subscribeAsync("#")
    const codes = []
    for (const topic of ["refuse", "$refuse", "throws", "nonsense"]) {
      codes.push(await refusalOf(client.publishAsync(topic, "", { qos: 1 })))
    }
    assert.deepStrictEqual(codes, [0x99, 0x99, 0x83, 0x83])
    const numbers = Array.from({ length: 100 }, (_, index) => `${index}`)
    await Promise.all([
      client.publishAsync("drop", "", { qos: 1 }),
      client.publishAsync("change", "1"),
      ...numbers.map((number, index) => client.publishAsync("n", number, { qos: index % 2 === 0 ? 0 : 1 }))
    ])
    assert.deepStrictEqual(await client.received.first(101), [`changed {"was":1}`, ...numbers.map((one) => `n ${one}`)])
    assert.lengthOf(broker.errors.all, 2)
  })
})

it("a function that never returns refuses, and is reported", async () => {
  const never = () => new Promise<never>(() => {})
  const broker = await start({
    authentication: { timeout: "100ms" },
    authenticate: ({ clientId }) => clientId === "c" || never(),
    authorize: ({ action }) => action === "publish" || never(),
    onMessage: never
  })
  const client = await connect(broker.url, { clientId: "c" })
  assert.strictEqual(await refusalOf(connect(broker.url)), 0x88)
  assert.strictEqual(await refusalOf(client.subscribeAsync("a")), 0x87)
  assert.strictEqual(await refusalOf(client.publishAsync("a", "", { qos: 1 })), 0x83)
  assert.sameMembers(
    (await broker.errors.first(3)).map(({ message }) => message),
    ["authenticate", "authorize", "onMessage"].map((name) =>
      `${name} has failed: no response within authentication.timeout (100 ms)`
    )
  )
})

it("onMessage may wait for a message of its own, and comes before the plugins of the directory", async () => {
  const directory = temporaryFolder()
  fs.writeFileSync(
    join(directory, "0.mjs"),
    `export default { api: 1, topics: ["#"], hooks: { onMessage: (one) => ({ payload: one.text() + " plugin" }) } }`
  )
  const broker = await start({
    plugins: { directory },
    plugin_settings: { 0: { in_process: true } },
    onMessage: async (message): Promise<{ payload: string }> => {
      await broker.publish("copy", message.payload, { qos: 1 })
      return { payload: `${message.text()} function` }
    }
  })
  const client = await connect(broker.url)
  await client.subscribeAsync("#")
  await client.publishAsync("a", "1")
  assert.deepStrictEqual(await client.received.first(2), ["copy 1 plugin", "a 1 function plugin"])
})
