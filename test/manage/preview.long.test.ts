// The preview of a change: its counts are those of the real change, over all nodes, and a confirmed deletion deletes
// only what was counted.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { exceeds, previewOf } from "../../src/manage/preview/Preview.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { BrokerCluster, type ClusteredBroker } from "../cluster/BrokerCluster.ts"
import { adminCall } from "../support/adminCall.ts"
import { fromToml } from "../support/fromToml.ts"

const withRules = `[authorization]\nsources = [{ type = "built_in" }, { type = "default" }]\n`

const start = async (toml: string, ...names: Array<string>) => {
  const cluster = new BrokerCluster((settings) =>
    fromToml(toml, {
      "node.name": settings.node.name,
      "cluster.listen": settings.cluster.listen,
      "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join(),
      "cluster.max_backoff": "200ms",
      "http.enabled": "false"
    })(settings)
  )
  onTestFinished(() => cluster.stop())
  return Object.assign(await cluster.start(...names.map((name) => `${name}@t`)), { cluster })
}

const call = async (node: ClusteredBroker, method: string, path: string, body?: unknown) =>
  (await adminCall(node, method, `/api/v1/${path}`, body)).body

const ctl = (node: ClusteredBroker, line: string) =>
  runInProcess(["ctl", ...line.split(" "), "--data", node.broker.services.settings.node.dataDir])

const publish = async (node: ClusteredBroker, topics: ReadonlyArray<string>, payload = "x", retain = false) => {
  const client = await node.connect(5)
  for (const topic of topics) await client.publish(topic, payload, { qos: 1, retain })
  await client.disconnect()
}

const times = (count: number, topic: string) => Array.from({ length: count }, () => topic)

const leave = async (node: ClusteredBroker, clientId: string, filter: string) => {
  const client = await node.durable(clientId)
  await client.subscribe(filter, 1)
  await client.disconnect()
}

const kept = ({ broker }: ClusteredBroker) =>
  [...broker.services.streams.find("s")?.logs.values() ?? []].reduce((sum, { messages }) => sum + messages, 0)

it("counts the subscriptions that an access rule silences on all nodes, also of absent clients", async () => {
  const [a, b] = await start(withRules, "a", "b")
  await (await a.connect(5)).subscribe("vault/a", 1)
  await (await a.connect(5)).subscribe("other", 1)
  await leave(b, "away", "vault/b")
  const rule = { effect: "deny", topics: ["vault/#"] }
  const { preview } = await call(a, "POST", "rules?dry_run=true", { rule })
  expect(preview).toMatchObject({ silences: 2, deletes: 0, needs_confirmation: false, missing: [] })
  expect(await call(a, "GET", "rules")).toEqual([])

  await call(a, "POST", "rules", { rule: { effect: "allow", topics: ["vault/b"] } })
  expect((await call(a, "POST", "rules", { rule })).preview.silences).toBe(1)
  await expect.poll(() => b.broker.builtIn.rules.size).toBe(2)
  expect((await call(a, "PATCH", "rules/2?dry_run=true", { before: 1 })).preview.silences).toBe(1)
  expect((await ctl(a, "acl remove 1")).stdout).toMatch(/^removed: rule 1\nsilences 1 subscription /)
})

it("counts a subscription that loses some topics, again when it loses all, and not while nothing changes", async () => {
  const [a] = await start(withRules, "a")
  await (await a.connect(5)).subscribe("house/#", 1)
  const silences = async (topic: string) =>
    (await call(a, "POST", "rules", { rule: { effect: "deny", topics: [topic] } })).preview.silences
  expect([await silences("house/vault"), await silences("garden"), await silences("house/#"), await silences("#")])
    .toEqual([1, 0, 1, 0])
})

it("counts what a changed file of access rules silences, and reports its errors", async () => {
  const file = path.join(fs.mkdtempSync(path.join(os.tmpdir(), "rules-")), "acl.toml")
  onTestFinished(() => fs.rmSync(path.dirname(file), { recursive: true }))
  const write = (effect: string) => fs.writeFileSync(file, `[[rules]]\neffect = "${effect}"\ntopics = ["vault"]\n`)
  write("allow")
  const [a] = await start(`[authorization]\nsources = [{ type = "toml", path = ${JSON.stringify(file)} }]`, "a")
  await leave(a, "away", "vault")
  write("perhaps")
  expect(await ctl(a, "acl reload --dry-run")).toMatchObject({ code: 1, stderr: expect.stringContaining("acl.toml") })
  write("deny")
  expect((await ctl(a, "acl reload --dry-run")).stdout).toContain("nothing was changed\nsilences 1 subscription ")
  expect((await ctl(a, "acl reload")).stdout).toContain("read again\nsilences 1 subscription ")
  expect((await ctl(a, "acl reload")).stdout).not.toContain("silences")
})

it("counts what settings silence, and the clients and delayed messages of a ban or a user", async () => {
  const [a, b] = await start(`[authentication]\nlinks = ["users"]`, "a", "b")
  await call(a, "POST", "users", { name: "ann", password: "secret" })
  await expect.poll(() => b.broker.builtIn.users.size).toBe(1)
  const login = { username: "ann", password: Buffer.from("secret") }
  const [one, two] = [await a.connect(5, { clientId: "one", ...login }), await b.connect(5, login)]
  await one.subscribe("t", 1)
  await two.publish("$delayed/600/t", "x", { qos: 1 })
  const settings = await call(a, "PATCH", "config", { set: { "authorization.no_match": "deny" }, dry_run: true })
  expect(settings.preview).toMatchObject({ silences: 1, may_delete: 1 })

  const ban = { kind: "user_name", value: "ann", reason: "", milliseconds: null }
  const costs = { disconnects: 2, may_delete: 1, needs_confirmation: true }
  expect((await call(a, "POST", "bans?dry_run=true", ban)).preview).toMatchObject(costs)
  expect((await call(a, "DELETE", "users/ann?dry_run=true")).preview).toMatchObject(costs)
  expect((await call(a, "PATCH", "users/ann?dry_run=true", { client_id: "one" })).preview.disconnects).toBe(1)
  expect(await call(a, "DELETE", "users/ann?confirm=nothing")).toMatchObject({ code: "costs_more" })
  await Promise.all([one.ping(), two.ping()])
  expect((await ctl(a, "users delete ann")).stdout).toContain("deleted: ann\ndisconnects 2 clients")
})

it("deletes as much history as it has said, and refuses a confirmation that is out of date", async () => {
  const [a, b] = await start("", "a", "b")
  await call(a, "PATCH", "config", { set: { "streams.s.filters": "t" } })
  const fill = () => Promise.all([a, b].map((node) => publish(node, times(20, "t"), "x".repeat(100_000))))
  const set = { "streams.s.max_bytes": "1MiB" }
  await fill()
  const { confirm } = (await call(a, "PATCH", "config", { set, dry_run: true })).preview
  await fill()
  expect(await call(a, "PATCH", "config", { set, confirm })).toMatchObject({ code: "costs_more" })
  expect(kept(a) + kept(b)).toBe(80)
  const { preview } = await call(a, "PATCH", "config", { set })
  expect(preview.deletes).toBeGreaterThan(50)
  await expect.poll(() => kept(a) + kept(b), { timeout: 60_000 }).toBe(80 - preview.deletes)
})

it("wants a confirmation if a node that may have history does not respond", async () => {
  const nodes = await start("", "a", "b")
  const [a] = nodes
  await call(a, "PATCH", "config", { set: { "streams.s.filters": "t" } })
  await nodes.cluster.kill("b@t")
  const previewOfSet = async (set: object) => (await call(a, "PATCH", "config", { set, dry_run: true })).preview
  expect(await previewOfSet({ "streams.s.max_age": "1m" }))
    .toMatchObject({ deletes: 0, needs_confirmation: true, missing: [{ node: "b@t" }] })
  expect(await previewOfSet({ "log.level": "debug" })).toMatchObject({ needs_confirmation: false })
})

it.each([
  ["queues/sessions/away?all=true", "t"],
  ["queues/groups/%24share%2Fg%2Ft?all=true", "t"],
  ["delayed?filter=t", "$delayed/600/t"],
  ["streams/s/messages?", "t"]
])("DELETE %s spares the messages that came after its preview", async (path, topic) => {
  const [a] = await start(`[streams.s]\nfilters = ["t"]`, "a")
  await leave(a, "away", "t")
  await leave(a, "member", "$share/g/t")
  await publish(a, times(3, topic))
  const { preview } = await call(a, "DELETE", `${path}&dry_run=true`)
  expect(preview).toMatchObject({ deletes: 3, needs_confirmation: true })
  await publish(a, times(7, topic))
  expect((await call(a, "DELETE", `${path}&dry_run=false&as_of=${preview.as_of}`)).preview.deletes).toBe(3)
  expect((await call(a, "DELETE", `${path}&dry_run=true`)).preview.deletes).toBe(7)
  expect(await call(a, "DELETE", `${path}&dry_run=false&as_of=x`)).toMatchObject({ _tag: "Invalid" })
})

it("spares the retained messages that are new or were replaced after the preview", async () => {
  const [a] = await start("", "a")
  await publish(a, ["r/1", "r/2", "r/3"], "old", true)
  const { preview } = await call(a, "DELETE", "retained?filter=r/%2B")
  await publish(a, ["r/3", "r/4"], "new", true)
  expect(await call(a, "DELETE", `retained?filter=r/%2B&confirm=3&as_of=${preview.as_of}`)).toMatchObject({
    deleted: 2
  })
  expect((await call(a, "GET", "retained")).retained.map(({ topic }) => topic)).toEqual(["r/3", "r/4"])
})

it("ends only the sessions that were counted, and none that has got more messages than confirmed", async () => {
  const [a] = await start("", "a")
  await leave(a, "first", "t")
  await publish(a, times(3, "t"))
  const { confirm } = (await call(a, "DELETE", "sessions/first?dry_run=true")).preview
  const { as_of } = (await call(a, "DELETE", "sessions?connected=false&dry_run=true")).preview
  await leave(a, "second", "t")
  await publish(a, times(7, "t"))
  expect(await call(a, "DELETE", `sessions/first?confirm=${confirm}`)).toMatchObject({ code: "costs_more" })
  expect(await call(a, "DELETE", `sessions?connected=false&dry_run=false&as_of=${as_of}`))
    .toMatchObject({ sessions: 1, preview: { deletes: 10 } })
  expect((await ctl(a, "sessions delete second")).stdout).toContain("deletes 7 messages")
})

it("counts the queue of a shared group that loses its last member", async () => {
  const [a] = await start("", "a")
  for (const member of ["m1", "m2"]) await leave(a, member, "$share/g/t")
  await publish(a, times(3, "t"))
  const deletes = async (path: string) => (await call(a, "DELETE", `${path}dry_run=true`)).preview.deletes
  const subscriptionOf = (id: string) => `subscriptions?client_id=${id}&topic_filter=$share/g/t&`
  expect([await deletes("sessions/m1?"), await deletes(subscriptionOf("m1"))]).toEqual([0, 0])
  expect(await deletes("sessions?prefix=m&")).toBe(3)
  await call(a, "DELETE", "sessions/m1")
  expect([await deletes("sessions/m2?"), await deletes(subscriptionOf("m2"))]).toEqual([3, 3])
  expect((await ctl(a, "subscriptions delete m2 $share/g/t")).stdout)
    .toContain("deletes 3 messages of shared groups that lose their last member")
  expect(a.broker.services.groups.waiting).toBe(0)
})

it("counts the clients and the history of one tenant", async () => {
  const [a] = await start(`[streams.s]\nfilters = ["t"]\nper_tenant = true`, "a")
  for (const tenant of ["acme", "globex"]) {
    await call(a, "POST", "tenants", { name: tenant })
    await call(a, "POST", "users", { name: "dev", password: "secret", tenant })
    const client = await a.connect(5, { username: `${tenant}/dev`, password: Buffer.from("secret") })
    for (let left = 30; left > 0; left--) await client.publish("t", "x".repeat(100_000), { qos: 1 })
  }
  expect((await call(a, "PATCH", "tenants/acme?dry_run=true", { suspended: true })).preview.disconnects).toBe(1)
  const { preview } = await call(a, "PATCH", "tenants/acme", { quotas: { history_bytes: 2 ** 20 } })
  expect(preview.deletes).toBeGreaterThan(15)
  await expect.poll(() => a.broker.services.streams.find("s")?.totals.deletedBySize, { timeout: 60_000 })
    .toBe(preview.deletes)
})

it("a confirmation covers up to a tenth more, and nothing else", () => {
  const losing = (count: number, detail = "of stream s") =>
    previewOf([{ effect: "deletes", of: "history_messages", count, detail }])
  const { confirm } = losing(100)
  expect([losing(0), losing(110), losing(111), losing(1, "of stream t")].map((one) => exceeds(one, confirm)))
    .toEqual([false, false, true, true])
})

it("says that a new filter of queue.latest_only may delete waiting messages, and then it does", async () => {
  const [a] = await start("", "a")
  await leave(a, "away", "#")
  await publish(a, [...times(3, "set/a"), "log"])
  const change = (filter: string, isDryRun: boolean) =>
    call(a, "PATCH", "config", { set: { "queue.latest_only": [filter] }, dry_run: isDryRun })
  expect((await change("set/#", true)).preview).toMatchObject({ may_delete: 3, needs_confirmation: true })
  await change("set/#", false)
  expect((await change("set/a", true)).preview.may_delete).toBe(0)
  await publish(a, ["set/a"])
  expect(a.broker.sessions.get("away")?.pending).toBe(2)
})
