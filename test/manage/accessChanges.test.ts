// Access rules are edited and moved, users are limited to their own topics, and events say why a client was turned away.
import { spawn } from "node:child_process"
import { createInterface } from "node:readline"
import { afterEach, assert, describe, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { adminCall } from "../support/adminCall.ts"
import { brokerProgram } from "../support/brokerCommand.ts"
import { eventually } from "../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import type { TestClient } from "../support/TestClient.ts"

let inner: InnerBroker
afterEach(() => inner.stop())

const start = async (change: (settings: Settings) => Settings = (same) => same) => {
  inner = await startInnerBroker((settings) =>
    change({
      ...settings,
      authentication: { ...settings.authentication, links: ["users"] },
      authorization: { ...settings.authorization, sources: [{ type: "built_in", path: "" }] }
    })
  )
}
const call = (method: string, path: string, body?: unknown) => adminCall(inner, method, `/api/v1/${path}`, body)
const ctl = (...args: Array<string>) =>
  runInProcess(["ctl", ...args, "--data", inner.broker.services.settings.node.dataDir])
const numbers = async () => (await call("GET", "rules")).body.map(({ number }) => number)
const addRules = async (...rules: Array<object>) => {
  for (const rule of rules) await call("POST", "rules", { rule })
}
const addUser = (name: string, more = {}) => call("POST", "users", { name, password: "pw", ...more })
const login = (username: string) => inner.connect(5, { clientId: username, username, password: Buffer.from("pw") })

const mayPublish = async (client: TestClient, topic: string): Promise<boolean> => {
  const messageId = client.nextPacketIdentifier()
  client.send({ cmd: "publish", topic, payload: "", qos: 1, dup: false, retain: false, messageId })
  return (await client.receive("puback", { messageId })).reasonCode !== 0x87
}
const maySubscribe = async (client: TestClient, topic: string): Promise<boolean> => {
  const messageId = client.nextPacketIdentifier()
  client.send({ cmd: "subscribe", subscriptions: [{ topic, qos: 0 }], messageId })
  return (await client.receive("suback", { messageId })).granted[0] === 0
}

const deny = { effect: "deny", action: "publish", topics: ["a/#"] }
const allow = { effect: "allow", action: "publish", user: "ann", topics: ["a/b"] }

describe("an access rule", () => {
  it("is moved and edited with ctl, flagged while it is covered, and named by its denials", async () => {
    await start()
    await addUser("ann")
    await addRules(deny)
    const warning = "warning: rule 2 never applies, because rule 1 decides first"
    assert.include((await ctl("acl", "add", "allow", "publish", "a/b", "--user", "ann")).stderr, warning)
    assert.include((await ctl("acl", "list")).stdout, warning)
    const ann = await login("ann")
    assert.isFalse(await mayPublish(ann, "a/b"))
    assert.include((await ctl("acl", "move", "2", "--before", "1")).stdout, "To undo: emqttd ctl acl move 2 --last")
    assert.notInclude((await ctl("acl", "list")).stdout, "warning")
    assert.isTrue(await mayPublish(ann, "a/b"))
    assert.include((await ctl("acl", "edit", "1", "b/#")).stdout, "now: rule 3: deny publish to b/# for all clients")
    assert.deepStrictEqual([await mayPublish(ann, "a/c"), await mayPublish(ann, "b")], [true, false])
    const { stdout } = await ctl("events", "ann")
    assert.include(stdout, "message to a/b denied (former access rule 1: deny publish to a/# for all clients)")
    assert.include(stdout, "message to b denied (access rule 3: deny publish to b/# for all clients)")
    const named = { by: "built_in:3", by_text: "access rule 3: deny publish to b/# for all clients" }
    assert.include((await call("GET", "clients/ann/events")).body.events.at(-1), named)
    assert.include((await call("GET", "rules/test?action=publish&topic=b")).body, named)
    assert.include(JSON.stringify((await call("GET", "log/audit")).body), named.by_text)
    assert.include(inner.lines.findLast((line) => /message denied/.test(line)), JSON.stringify(named).slice(1, -1))
  })

  it("is named with its text by ctl trace", async (context) => {
    await start()
    await addUser("ann")
    await addRules(deny)
    const { dataDir } = inner.broker.services.settings.node
    const trace = (...flags: Array<string>) => {
      const args = [...brokerProgram.args, "ctl", "trace", "client", "ann", "--data", dataDir, ...flags]
      const child = spawn(brokerProgram.command, args)
      context.onTestFinished(() => void child.kill())
      const lines: Array<string> = []
      createInterface(child.stdout).on("line", (line) => lines.push(line))
      return async (part: string) => {
        await eventually(part, () => lines.some((line) => line.includes(part)))
        return lines.find((line) => line.includes(part)) ?? ""
      }
    }
    const [forPeople, asJson] = [trace(), trace("--json")]
    await Promise.all([forPeople("following"), asJson("following")])
    await mayPublish(await login("ann"), "a/b")
    const sentence = "message to a/b denied (built_in:1)"
    const by_text = "access rule 1: deny publish to a/# for all clients"
    assert.include(await forPeople("denied"), `${sentence}: ${by_text}`)
    assert.include(JSON.parse(await asJson("denied")), { text: sentence, by_text })
  })

  it("stays as it is if a change is invalid or out of date", async () => {
    await start()
    await addRules(deny, allow)
    const before = await call("GET", "rules")
    for (const wanted of [{ rule: allow }, { rule: null }, { before: null }]) {
      assert.strictEqual((await call("PATCH", "rules/1", { ...wanted, expected: allow })).body.code, "outdated")
    }
    assert.strictEqual((await call("PATCH", "rules/1", { rule: { effect: "maybe" }, before: null })).status, 409)
    assert.strictEqual((await call("PATCH", "rules/1", { rule: allow, before: 9 })).status, 409)
    assert.strictEqual((await call("PATCH", "rules/9", { rule: allow })).status, 404)
    assert.deepStrictEqual(await call("GET", "rules"), before)
  })

  it("is in force at every moment of many moves, and has its position after a restart", async () => {
    await start()
    await addRules(deny, allow, { effect: "allow", topics: ["z"] })
    const sizes = new Set<number>()
    inner.broker.builtIn.rules.onChange.listen(() => sizes.add(inner.broker.builtIn.rules.list.length))
    // So many moves use up the room between the ranks.
    for (let round = 0; round < 31; round++) {
      await call("PATCH", `rules/${2 - round % 2}`, { before: 1 + round % 2 })
    }
    const edited = await call("PATCH", "rules/1", { rule: { ...deny, qos: 1 }, before: null, expected: deny })
    assert.deepInclude(edited.body, { number: 4, was_before: 3 })
    assert.deepStrictEqual([...sizes], [3])
    const [first, { node }] = [inner, inner.broker.services.settings]
    await first.end()
    await start((settings) => ({ ...settings, node }))
    assert.deepStrictEqual(await numbers(), [2, 3, 4])
    await inner.end()
    await first.stop()
  })
})

describe("a user with own topics", () => {
  it("can use no other topic, also after its deletion, and other users lose nothing", async () => {
    await start()
    await addRules({ effect: "deny", action: "publish", topics: ["+/locked"] }, { effect: "allow", topics: ["#"] })
    await addUser("bob")
    await addUser("ann", { own_topics: true })
    const [ann, bob] = [await login("ann"), await login("bob")]
    for (const topic of ["ann", "ann/a/b"]) assert.isTrue(await mayPublish(ann, topic), topic)
    for (const topic of ["bob/a", "anna/a", "/ann", "$x/a", "$delayed/1/bob", "ann/locked"]) {
      assert.isFalse(await mayPublish(ann, topic), topic)
    }
    for (const filter of ["#", "+/a", "bob/#", "$SYS/#", "$share/ann/#"]) {
      assert.isFalse(await maySubscribe(ann, filter), filter)
    }
    assert.isTrue(await maySubscribe(ann, "ann/#"))
    assert.isTrue(await mayPublish(bob, "ann/a"))
    await ann.receive("publish", { topic: "ann/a" })
    assert.isTrue(await maySubscribe(bob, "#"))
    await call("DELETE", "users/ann?kick=false")
    assert.isFalse(await mayPublish(ann, "bob/a"))
    await addUser("ann", { own_topics: true })
    assert.deepStrictEqual(await numbers(), [1, 5, 6, 2])
  })

  it("is safe from other such users, and ctl says if a new user could forge its messages", async () => {
    await start()
    await addRules({ effect: "allow", topics: ["#"] })
    const data = inner.broker.services.settings.node.dataDir
    const add = (...words: Array<string>) =>
      runInProcess(["ctl", "users", "add", ...words, "--generate", "--data", data])
    assert.notInclude((await add("backend")).stderr, "own topics")
    for (const name of ["ann", "bob"]) await addUser(name, { own_topics: true })
    const bob = await login("bob")
    for (const topic of ["ann", "ann/a", "$delayed/1/ann/a"]) assert.isFalse(await mayPublish(bob, topic), topic)
    for (const filter of ["ann/#", "+/#", "$share/bob/ann/#"]) assert.isFalse(await maySubscribe(bob, filter), filter)
    assert.include((await add("plug")).stderr, "plug may also use the own topics of other users, such as ann/#.")
    assert.notInclude((await add("lamp", "--own-topics")).stderr, "own topics")
    assert.include((await add("tenants", "--own-topics")).stderr, "would be those of all tenants")
  })

  it("is not added if the limit could not hold", async () => {
    await start((settings) => ({ ...settings, authorization: { ...settings.authorization, maxBuiltInRules: 1 } }))
    const refusal = async (name: string, more = {}) => (await addUser(name, { own_topics: true, ...more })).body.message
    for (const name of ["+", "a#", "a/b", "$SYS"]) assert.include(await refusal(name), "needs a name without")
    assert.include(await refusal("ann", { superuser: true }), "a superuser cannot be limited")
    assert.include(await refusal("ann"), "max_built_in_rules")
    assert.deepStrictEqual([await numbers(), (await call("GET", "users")).body.total], [[], 0])
    await inner.stop()
    inner = await startInnerBroker()
    assert.include(await refusal("ann"), "authorization.sources")
  })
})

it("the events of an address have all refusals that the overview counts", async () => {
  await start()
  await addUser("bob")
  const knocks = [["c1", "bob"], ["c1", "bob"], ["c1", "anna"], ["c2", "eve"], ["", "eve"]] as const
  for (const [clientId, username] of knocks) {
    const client = await inner.open(5)
    client.sendConnect({ clientId, username, password: Buffer.from("wrong") })
    await client.receive("connack", { reasonCode: 0x86 })
  }
  assert.include((await call("GET", "attention")).body.concerns[0].message, "5 connections refused")
  const { events } = (await call("GET", "addresses/127.0.0.1/events")).body
  assert.sameMembers(
    events.map(({ client_id = "", times, user_name }) => `${client_id} ${user_name} ${times}`),
    ["c1 bob 2", "c1 anna 1", "c2 eve 1", " eve 1"]
  )
  assert.match(events[0].message, /^client "c1" refused from \S+: wrong password \(user "bob"\)$/)
})
