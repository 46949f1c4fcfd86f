// The operator's shared groups, names and reserved topics inside a tenant.
import { assert, describe, expect, it, onTestFinished } from "@effect/vitest"
import { Authorization } from "../../../src/access/rules/Authorization.ts"
import { parseTomlRules, readRuleTable } from "../../../src/access/rules/parseTomlRules.ts"
import { Permissions } from "../../../src/access/rules/Permissions.ts"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { atOnce } from "../../../src/base/otp/inSlices.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { placeOverHttp, startWith } from "./loginSupport.ts"
import {
  addCustomer,
  addOperator,
  call,
  device,
  historyOf,
  type Node,
  ok,
  service,
  withHistory
} from "./removalSupport.ts"
import { addTenantUser } from "./support.ts"

await import("../../../src/manage/server/webHandler.ts")

const start = async () => {
  const node = await startWith(`
    http = { enabled = true, port = 0 }
    authentication.links = ["users"]
    authorization.sources = [{ type = "default" }, { type = "built_in" }]
    streams.history = { filters = ["#"], per_tenant = true }`)
  await Promise.all([addTenantUser(node, "acme", "dev", { superuser: true }), addOperator(node)])
  return node
}

const startCluster = () => {
  const cluster = new BrokerCluster(withHistory)
  onTestFinished(() => cluster.stop())
  return cluster
}

const asTenant = (node: Node, line: string, body?: object) => call(node, line, body, "acme")
const binding = { effect: "deny", tenant: "*", binding: true }
const reserve = (node: Node, action: string, topics: string) =>
  ok(node, "POST /rules", { rule: { ...binding, action, topics } })

const subscribeAndLeave = async (connecting: ReturnType<typeof device>, filter: string) => {
  const client = await connecting
  await client.subscribe(filter, 1)
  await client.disconnect()
}

describe("the queue of a shared group", () => {
  const queue = `/queues/groups/${encodeURIComponent("$share/g/jobs")}`
  const empty = `DELETE ${queue}?all=true&dry_run=false`

  it("is hidden from a tenant without a member, which cannot delete it after joining either", async () => {
    const node = await start()
    await subscribeAndLeave(service(node, "billing"), "$share/g/tenants/acme/jobs")
    await subscribeAndLeave(device(node, "acme", "away"), "other")
    await (await device(node, "acme", "d")).publish("jobs", "1", { qos: 1 })
    expect((await asTenant(node, "GET /subscriptions/waiting")).body.groups).toEqual([])
    expect((await asTenant(node, `GET ${queue}`)).body.total).toBe(0)
    expect((await asTenant(node, empty)).body.messages).toBe(0)
    await asTenant(node, "POST /subscriptions", { client_id: "away", topic_filter: "$share/g/jobs", qos: 1 })
    expect((await asTenant(node, "GET /subscriptions/waiting")).body.groups).toHaveLength(1)
    expect((await asTenant(node, empty)).status).toBe(409)
    await (await service(node, "billing")).receive("publish", { topic: "tenants/acme/jobs" })
  })

  it("belongs to a tenant only if the members on other nodes do too", async () => {
    const [a, b] = await startCluster().start("a", "b")
    await Promise.all([addCustomer(a, "acme"), addOperator(a)])
    await until("b has the users", () => b.broker.builtIn.users.size === 2)
    await subscribeAndLeave(device(a, "acme", "one"), "$share/g/jobs")
    await subscribeAndLeave(device(b, "acme", "two"), "$share/g/jobs")
    await subscribeAndLeave(service(b, "billing"), "$share/g/tenants/acme/jobs")
    const key = "$share/g/tenants/acme/jobs"
    const members = (all: number) =>
      until("a knows the members", () => {
        const counts = a.broker.services.router.remote.otherMembers.count(key)
        return counts.all === all && counts.connected === 0
      })
    await members(2)
    await (await device(a, "acme", "d")).publish("jobs", "1", { qos: 1 })
    for (const node of [a, b]) expect(JSON.stringify(await asTenant(node, empty))).toContain("outside the tenant")
    await ok(b, "DELETE /sessions/billing")
    await members(1)
    expect((await asTenant(b, empty)).body.messages).toBe(1)
  })
})

it("history over MQTT names the operator's publishers only to the operator", async () => {
  const node = await start()
  const [operator, own] = [await service(node, "backend"), await device(node, "acme", "d")]
  await operator.publish("tenants/acme/t", "1", { qos: 1 })
  await own.publish("t", "2", { qos: 1 })
  await own.subscribe("$s/earliest/t", 0)
  await operator.subscribe("$s/earliest/tenants/acme/t", 0)
  const keys = []
  for (const reader of [own, own, operator]) {
    keys.push((await reader.receive("publish")).properties?.userProperties?.key)
  }
  expect(keys).toEqual(["", "d", "backend"])
})

describe("a binding access rule", () => {
  it("of a file comes before superusers, tokens and earlier rules, and only in its tenants", () => {
    const file = (text: string) => atOnce(parseTomlRules("f", text)).rules
    const allowAll = file(`rules = [{ effect = "allow" }]`)
    const reserved = file(
      `rules = [{ effect = "deny", binding = true, tenant = ["acme", "x"], topics = ["fw/#", "$share/billing/#"] }]`
    )
    const authorization = new Authorization([allowAll, reserved], { noMatch: "allow", denyCovers: false })
    for (const tenant of ["acme@1", "beta@1", undefined] as const) {
      for (const rights of [{}, { superuser: true }, { rules: allowAll }]) {
        const client = new Permissions({ authorization }, { ...nobodyKnown("c"), tenant, ...rights }, 0)
        const filters = ["fw/1", "#", "$queue/fw/+", "$share/billing/t", "$local/$share/billing/t"]
        const decisions = [client.publish("fw/1", 0, false), ...filters.map((one) => client.subscribe(one, 0))]
        expect(decisions.map(({ allowed }) => allowed)).toEqual(decisions.map(() => tenant !== "acme@1"))
        assert(client.publish("t", 0, false).allowed && client.subscribe("$share/own/t", 0).allowed)
      }
    }
  })

  it.each([{ effect: "allow" }, { tenant: undefined }, { user: "u" }, { qos: 1 }, { topics: "a/%c" }, { binding: 1 }])(
    "cannot have %o",
    (part) => expect(readRuleTable({ ...binding, ...part }, 1).errors).toHaveLength(1)
  )

  it("stops an API key, and an older will and delayed message of a superuser, until it is removed", async () => {
    const node = await start()
    const { secret } = await ok(node, "POST /keys", { name: "k", tenant: "acme" })
    const watcher = await service(node, "watcher")
    await watcher.subscribe("tenants/acme/#")
    const own = await device(node, "acme", "d", { will: { topic: "fw", payload: Buffer.from("will") } })
    const { builtIn: { rules }, services: { delayed } } = node.broker
    // The rule comes right after the message is accepted, however slow the machine is.
    delayed.onAdded.listen(() => void rules.add({ ...binding, topics: "+" }, undefined))
    await own.publish("$delayed/1/fw", "delayed", { qos: 1 })
    await device(node, "acme", "d", { clean: true })
    expect(await placeOverHttp(node, "acme/k", secret)).toBe(403)
    await until("the message is due", () => delayed.size === 0)
    await watcher.expectNothing()
    expect(JSON.stringify(node.broker.services.log.history.ofClient("tenant\x1facme@1\x1fd"))).toContain("will_denied")
    await ok(node, "DELETE /rules/1")
    expect(await placeOverHttp(node, "acme/k", secret)).toBe("tenants/acme/")
  })

  const withMessages = async () => {
    const node = await start()
    await subscribeAndLeave(device(node, "acme", "away"), "#")
    const operator = await service(node, "s")
    await operator.publish("tenants/acme/fw", "secret", { qos: 1, retain: true })
    await operator.publish("tenants/acme/t", "open", { qos: 1, retain: true })
    return node
  }

  it("against publishing keeps the tenant from deleting messages, but not the operator", async () => {
    const node = await withMessages()
    await ok(node, "POST /rules", { rule: { effect: "allow", binding: false } })
    await reserve(node, "publish", "fw/#")
    const [ordinary, reserved] = await ok(node, "GET /rules")
    expect([ordinary.rule, reserved.covered_by]).toEqual([{ effect: "allow", binding: false }, undefined])
    for (const path of ["retained/fw", "streams/history/messages"]) {
      expect((await asTenant(node, `DELETE /${path}`)).body.message).toContain("the operator has reserved")
    }
    expect((await asTenant(node, "DELETE /retained?confirm=1")).body.deleted).toBe(1)
    await asTenant(node, "DELETE /queues/sessions/away?all=true&dry_run=false")
    expect((await asTenant(node, "GET /queues/sessions/away")).body.messages).toMatchObject([{ topic: "fw" }])
    expect((await ok(node, "DELETE /retained?tenant=acme&confirm=1")).deleted).toBe(1)
  })

  it("against subscribing hides the payloads in all views of the tenant", async () => {
    const node = await withMessages()
    const paths = ["retained/fw", "queues/sessions/away", "topics/tree", "topics/values?topic=fw"]
    const showing = () =>
      Promise.all(
        paths.map(async (path) => /secret|c2VjcmV0/.test(JSON.stringify(await asTenant(node, `GET /${path}`))))
      )
    expect(await showing()).toEqual(paths.map(() => true))
    await reserve(node, "subscribe", "fw/#")
    expect(await showing()).toEqual(paths.map(() => false))
    expect(await historyOf(node, "history/messages", "acme")).toEqual(["t open"])
    expect((await asTenant(node, "POST /subscriptions", { client_id: "away", topic_filter: "+" })).status).toBe(409)
    const reader = await device(node, "acme", "r")
    for (const topic of ["$s/earliest/fw", "$stream/history@earliest"]) {
      reader.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic, qos: 0 }] })
      await reader.receive("suback", { granted: [0x87] })
      await asTenant(node, "POST /subscriptions", { client_id: "r", topic_filter: topic })
    }
    await reader.expectNothing()
  })
})
