// The share of each tenant in the stored records, and the names of new records.
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { recordKinds } from "../../../src/app/recordKinds.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { NodeRecords } from "../../../src/store/ReplicatedRecords.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"
import { alertsOf } from "../alerts/logins.ts"
import { addTenant, loginOf, password } from "./support.ts"
import { addKey, ask, ok } from "./walkApi.ts"

const start = async (toml = "") => {
  const inner = await startHttpBroker(fromToml(`authentication.links = ["users"]\n${toml}`))
  onTestFinished(inner.stop)
  const site = { url: inner.url, operator: inner.as.administrator, connect: (options) => inner.connect(5, options) }
  const party = (as) => ({
    ok: (line: string, body?: object) => ok(site, as, line, body),
    ask: (line: string, body?: object) => {
      const [method = "", path] = line.split(" ")
      return ask(site, as, { method, path: `/api/v1${path}`, body: body && JSON.stringify(body) })
    }
  })
  const tenant = async (name: string) => {
    await addTenant(inner, name)
    return party(await addKey(site, { name: "admin", tenant: name }))
  }
  const [acme, zeta] = [await tenant("acme"), await tenant("zeta")]
  await until("usage is recorded", () => inner.broker.services.ledger.traffic.recorder.value !== undefined)
  return { inner, acme, zeta, operator: party(site.operator), ...inner.broker.builtIn }
}

const storedBytes = async (party) => (await party.ok("GET /usage")).usage.at(-1).stored_bytes
const refused = { status: 409, text: expect.stringContaining("tenants.max_record_bytes") }

/** For each kind that tenants write: a request that adds one record. */
const requests: Record<string, (name: string) => [line: string, body?: object]> = {
  user: (name) => ["POST /users/generate", { names: [name] }],
  user_removal: (name) => [`DELETE /user-removal?name=${name}&confirm=${name}`],
  leak: (name) => ["POST /leaks", { kind: "user", name }],
  api_key: (name) => ["POST /keys", { name }],
  account: (name) => ["POST /accounts", { name, password: "long enough" }],
  device_label: (name) => [`PUT /devices/${name}`, { note: "a" }]
}

describe("the records of a tenant", () => {
  it.each(recordKinds.filter(({ share }) => share.by === "tenant"))("$name: leave room for others", async (kind) => {
    const { acme, inner, records, zeta } = await start(`tenants.max_record_bytes = "1KiB"`)
    const [add, before] = [requests[kind.name], await storedBytes(zeta)]
    let added = 0
    let response
    while ((response = await acme.ask(...add(`n${added}`))).status < 300 && added < 10) added++
    expect(response).toEqual(refused)
    expect(await storedBytes(acme)).toSatisfy((bytes) => bytes > before && bytes <= 1_024)
    expect((await alertsOf(inner)).alerts.filter(({ kind }) => kind === "tenant_quota"))
      .toMatchObject([{ subject: "tenant acme", message: refused.text }])
    expect(await storedBytes(zeta)).toBe(before)
    for (let index = 0; index < added; index++) await zeta.ok(...add(`n${index}`))

    const restored = new NodeRecords(inner.broker.services.journal, recordKinds, () => defaultSettings, [])
    for (const one of records.all) {
      for (const [key, entry] of one.snapshot()) restored.of(one.kind).load(key, one.kind.codec.encode(entry))
    }
    expect(restored.bytes.byOwner).toEqual(records.bytes.byOwner)
    for (const [key, entry] of records.of(kind).snapshot()) {
      expect(kind.share.tenantNameIn(key)).toBe(kind.share.tenantOf(entry)?.replace("@1", ""))
    }
  })

  it("leave a reserve of users to small tenants, and one to the operator", async () => {
    const { acme, operator, users, zeta } = await start("auth_users.max_users = 100")
    const some = (length: number) => ({ names: Array.from({ length }, (_, at) => `u${at}`) })
    await acme.ok("POST /users/generate", some(90 - users.size))
    expect((await acme.ask(...requests.user("more"))).status).toBe(409)
    await zeta.ok("POST /users/generate", some(3))
    expect((await zeta.ask(...requests.user("more"))).status).toBe(409)
    await operator.ok("POST /users/generate", some(7))
  })

  it("declare only the tenant's own credentials leaked, and go with the tenant", async () => {
    const { acme, inner, leaks, users, zeta } = await start()
    // The operator had this user before the tenant existed.
    users.put({ ...users.find("ann"), name: "acme/old" })
    for (const party of [acme, zeta]) await party.ok("POST /users", { name: "pump", password })
    for (const [username, count] of [["acme/old", 0], ["ann", 0], ["zeta/pump", 0], ["acme/pump", 1]] as const) {
      const client = await inner.connect(5, { username, password: Buffer.from(password) })
      await client.publish("$delayed/900/valve", "open", { qos: 1 })
      expect((await acme.ok(...requests.leak(username))).stopped.delayed_messages, username).toBe(count)
    }
    await acme.ok("POST /publish", { topic: "$delayed/900/valve", payload: "open", qos: 1 })
    expect((await acme.ok("POST /leaks", { kind: "key", name: "admin" })).stopped.delayed_messages).toBe(1)
    expect((await acme.ask("POST /leaks", { kind: "issuer", name: "none" })).status).toBe(409)
    expect([...inner.broker.services.delayed.values()]).toHaveLength(3)
    const { dataDir } = inner.broker.services.settings.node
    await runInProcess(["ctl", "tenants", "remove", "acme", "--yes", "--data", dataDir])
    await until("its markers are gone", () => leaks.size === 0)
  })

  it("follow the size of the store by default", async () => {
    const { acme, zeta } = await start(`store.max_size = "16MiB"`)
    const users = (mark: string) => ({ names: Array.from({ length: 300 }, (_, at) => `${at}`.padEnd(1_024, mark)) })
    await acme.ok("POST /users/generate", users("a"))
    expect(await acme.ask("POST /users/generate", users("b"))).toEqual(refused)
    await zeta.ok("POST /users/generate", users("a"))
  })

  it("cannot grow above the share, but can be disabled and deleted", async () => {
    const { acme, operator } = await start(`tenants.max_record_bytes = "1KiB"`)
    await acme.ok("PUT /devices/d", { note: "ab" })
    await operator.ok("POST /users/generate", { names: ["a", "b"], tenant: "acme" })
    expect(await acme.ask("PUT /devices/d", { note: "abc" })).toEqual(refused)
    expect(await acme.ask("PATCH /users/a", { client_id: "d" })).toEqual(refused)
    await acme.ok("PUT /devices/d", { note: "a" })
    await acme.ok("PATCH /users/a", { disabled: true })
    await acme.ok("PUT /users/a/password", { password })
    await acme.ok(...requests.user_removal("a"))
    await acme.ok("DELETE /users/b")
    await acme.ok("PUT /devices/d", { note: "abc" })
  })

  it("count as tombstones on each node, also after a restart, until cluster.forget_after", async () => {
    const cluster = new BrokerCluster((settings) => ({ ...settings, admin: defaultSettings.admin }))
    onTestFinished(() => cluster.stop())
    const [a, b] = await cluster.start("a", "b")
    const bytesOn = ({ broker }) => broker.builtIn.records.bytes.of("acme@1")
    await addTenant(a, "acme", ["pump"])
    await until("b has the user", () => bytesOn(b) === bytesOn(a))
    await adminCall(b, "DELETE", "/api/v1/users/acme%2Fpump")
    await until("a has the tombstone", () => bytesOn(a) === 109)
    await cluster.kill("b")
    expect(bytesOn(await cluster.startOne("b"))).toBe(109)
    const { records, tokens } = a.broker.clusteredNode
    const later = tokens.millis + 2 * a.broker.services.settings.cluster.forgetAfterMillis
    const clock = vi.spyOn(tokens, "millis", "get").mockReturnValue(later)
    records.tick(later)
    clock.mockRestore()
    expect(bytesOn(a)).toBe(0)
  })
})

describe("names", () => {
  it("have a limit only if they are new", async () => {
    const { acme, inner, users } = await start()
    const long = "ü".repeat(513)
    const tooLong = { status: 409, text: expect.stringContaining("1,024 bytes") }
    expect(await acme.ask(...requests.user(long))).toEqual(tooLong)
    expect(await acme.ask(...requests.user_removal(long))).toEqual(tooLong)
    expect(await acme.ask("POST /keys", { name: "k", role: "publisher", topics: [long] })).toEqual(tooLong)
    users.put({ ...users.find("ann"), name: `acme/${long}`, tenant: "acme@1" })
    await acme.ok(`PUT /users/${long}/password`, { password })
    await inner.connect(5, loginOf("acme", long))
    await acme.ok(...requests.user_removal(long))
  })

  it("mean the same with and without their tenant", async () => {
    const { acme, inner, operator } = await start()
    await acme.ok("POST /users", { name: "acme/pump", password })
    await inner.connect(5, loginOf("acme", "pump"))
    await operator.ok("POST /users/generate", { names: ["acme/a", "zeta/b"], tenant: "acme" })
    for (const names of [["c", "acme/c"], ["acme/"], ["pump"]]) {
      expect((await acme.ask("POST /users/generate", { names })).status).toBe(409)
    }
    expect((await acme.ok("GET /users")).users.map(({ name }) => name)).toEqual(["acme/a", "acme/pump", "acme/zeta/b"])
    const ban = { kind: "user_name", value: "acme/a", tenant: "acme", reason: "", milliseconds: null }
    expect(await operator.ok("POST /bans", ban)).toMatchObject({ value: "acme/a" })
    expect(await operator.ok("POST /certificates/clients", { name: "acme/a", tenant: "acme" }))
      .toMatchObject({ name: "acme/a" })
  })
})
