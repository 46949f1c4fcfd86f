// Claims decide in a real broker: for connected clients, and for what is checked while they are away.
import { assert, it, onTestFinished } from "vitest"
import { forge, secret } from "../../access/authentication/tokens.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { adminCall } from "../../support/adminCall.ts"
import { allowedFilters } from "../../support/allowedFilters.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { byMethod, login, mayPublish, renew, siteRule, tokenWith, willAt, withTokens } from "./tokenClients.ts"

const startDurable = async () => {
  const durable = await new DurableBroker(withTokens()).start()
  onTestFinished(() => durable.stop())
  durable.broker.builtIn.rules.add(siteRule, undefined)
  return durable
}

it("ctl adds, edits and tests access rules with claims, and they hold for connected clients", async () => {
  const inner = await startInnerBroker(withTokens())
  onTestFinished(inner.stop)
  const data = ["--data", inner.broker.services.settings.node.dataDir]
  const ctl = (...args: Array<string>) => runInProcess(["ctl", "acl", ...args, ...data])
  const client = await inner.connect(5, await login("c", { realm: { roles: ["op"] }, sites: ["a", "b"] }))
  assert.isFalse(await mayPublish(client, "a/x"))
  await ctl("add", "allow", "pubsub", "${claim:sites}/#", "--claim", "realm.roles=op", "--claim", "realm.roles=admin")
  assert.include((await ctl("list")).stdout, "claim:realm.roles=op claim:realm.roles=admin  ${claim:sites}/#")
  assert.deepStrictEqual([await mayPublish(client, "a/x"), await mayPublish(client, "c/x")], [true, false])
  assert.strictEqual(await client.subscribe("b/#"), 0)

  const tested = (claims: string) =>
    adminCall(inner, "GET", `/api/v1/rules/test?action=publish&topic=a/x&claims=${encodeURIComponent(claims)}`)
  assert.isTrue((await tested(`{"realm":{"roles":["admin"]},"sites":"a"}`)).body.allowed)
  assert.isFalse((await tested(`{"sites":12345678901234567890}`)).body.allowed)
  for (const invalid of ["[]", "{", "null"]) assert.strictEqual((await tested(invalid)).status, 400)
  const sources = ["--set", "authorization.sources=built_in", "--set", "authorization.no_match=deny"]
  const test = (...claims: Array<string>) =>
    runInProcess(["acl", "test", ...data, ...sources, ...claims.flatMap((one) => ["--claim", one]), "publish", "a/x"])
  assert.strictEqual((await test("realm.roles=op", "sites=b", "sites=a")).stdout, "allow: built_in:1\n")
  assert.deepStrictEqual([(await test("sites=a")).code, (await test("sites")).code], [1, 2])

  assert.include((await ctl("edit", "1", "--claim", "realm.roles=admin")).stdout, "for claims realm.roles=admin")
  await eventually("the subscription is denied", () => allowedFilters(inner.session("c"))?.length === 0)
  assert.isFalse(await mayPublish(client, "a/x"))
  await ctl("edit", "2", "--claim", "")
  assert.isTrue(await mayPublish(client, "a/x"))
  assert.strictEqual((await ctl("add", "deny", "pubsub", "a", "--claim", "roles")).code, 2)
})

it("a claim may be a number that no double holds", async () => {
  const durable = await startDurable()
  const claims = `{"sub":"ann","exp":${2 ** 32},"sites":["a",12345678901234567890]}`
  const client = await durable.connect(5, byMethod(Buffer.from(forge({ alg: "HS256" }, claims, secret))))
  assert.deepStrictEqual([await mayPublish(client, "a"), await mayPublish(client, "12345678901234567000")], [
    true,
    false
  ])
})

it("a session that resumes with other claims gets no message that only the former ones allow", async () => {
  const durable = await startDurable()
  const first = await durable.durable(5, "c", await login("c", { sites: ["a", "b"] }))
  for (const filter of ["a/#", "b/#"]) await first.subscribe(filter, 1)
  await first.disconnect()
  const sender = await durable.connect(5, await login("s", { sites: ["a", "b"] }))
  for (const topic of ["a/x", "b/x"]) await sender.publish(topic, "", { qos: 1 })
  const second = await durable.durable(5, "c", await login("c", { sites: ["b"] }))
  await second.receive("publish", { topic: "b/x" })
  await second.expectNothing()
})

it("after a crash, wills have the claims of the last token, and delayed messages those of their own", async () => {
  const durable = await startDurable()
  const sender = await durable.connect(5, await login("s", { sites: "a", large: "ü".repeat(2_500) }))
  for (const sessionExpiryInterval of [0, 600]) {
    for (const [site, before] of [["a", "b"], ["b", "a"]]) {
      const clientId = `${site}${sessionExpiryInterval}`
      const options = { clientId, will: willAt(`a/${clientId}`), properties: { sessionExpiryInterval } }
      const client = await durable.connect(5, byMethod(await tokenWith({ sites: before }), options))
      await renew(client, await tokenWith({ sites: site }))
    }
  }
  await sender.publish("$delayed/2/a/late", "x", { qos: 1, retain: true })
  await durable.crash()
  const watcher = await durable.connect(5, await login("w", { sites: "a" }))
  await watcher.subscribe("a/#")
  const topics = (await watcher.receivePublishes(3)).map(({ topic }) => topic)
  assert.sameMembers(topics, ["a/a0", "a/a600", "a/late"])
  await eventually("two denied wills", () => durable.broker.counters.wills_denied_total === 2)
})
