// Each parameter that EMQX documents is applied or refused, and no accepted value breaks a later list.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { auditKind } from "../../../../src/manage/support/AuditLog.ts"
import { decodeBan, encodeBan } from "../../../../src/access/bans/Ban.ts"
import { needs } from "../../../support/applicable.ts"
import type { TestClient } from "../../../support/TestClient.ts"
import { type CurlBroker, startCurlBroker } from "./curlBroker.ts"

const rules = "/authorization/sources/built_in_database/rules"

describe("the parameters of EMQX", needs("curl"), () => {
  let broker: CurlBroker
  let admin = ""
  let meter: TestClient
  beforeAll(async () => {
    broker = await startCurlBroker()
    admin = await broker.key("ops")
    meter = await broker.connect(5, { clientId: "meter", username: "ann" })
    await meter.subscribe("home/+/power", 1)
    await meter.subscribe("$share/g/jobs/a", 0)
    const lamp = await broker.connect(4, { clientId: "lamp", username: "bob", clean: false })
    await lamp.subscribe("home/lamp", 2)
    const away = await broker.connect(4, { clientId: "away", username: "anna", clean: false })
    await away.subscribe("jobs/a", 1)
    await away.disconnect()
  })
  afterAll(() => broker.stop())

  const call = (path: string, ...args: ReadonlyArray<string>) => broker.curl(`/api/v5${path}`, "-u", admin, ...args)
  const post = (path: string, body: unknown, ...args: ReadonlyArray<string>) =>
    call(path, "-d", JSON.stringify(body), ...args)
  const remove = async (path: string) => (await call(path, "-X", "DELETE")).status
  /** Returns one field of each row, or the status of a refusal. */
  const listed = async (path: string, field: string) => {
    const { json, status } = await call(path)
    return status === 200 ? json.data.map((row: Record<string, unknown>) => row[field]).join(" ") : status
  }

  it.each([
    ["like_username=nn", "meter"],
    ["username=ann&username=bob", "lamp meter"],
    ["clean_start=false", "lamp"],
    ["proto_ver=5", "meter"],
    ["conn_state=disconnected", "away"],
    ["conn_state=disconnected&like_username=bob", ""],
    ["gte_connected_at=2100-01-01T00:00:00+08:00", ""],
    ["lte_connected_at=4102444800000&limit=1&page=2", "meter"],
    ["clientid=lamp&clientid=meter&username=ann", "meter"],
    ["clientid=lamp&ip_address=10.0.0.1", ""],
    ["clientid=lamp&clientid=away&ip_address=127.0.0.1", "lamp"],
    ["clientid=&clientid=.&clientid=..", ""],
    ["clientid=lamp&conn_state=asleep", 400],
    ["clean_start=maybe", 400],
    ["gte_connected_at=2030-02-30", 400],
    ["fields=clientid,heap_size", 400],
    ["ns=tenant", 400]
  ])(
    "/clients?%s",
    async (query, expected) => assert.strictEqual(await listed(`/clients?${query}`, "clientid"), expected)
  )

  it("/clients has only the fields that the HTTP client names, and knows of the next page", async () => {
    assert.deepStrictEqual((await call("/clients?fields=clientid,proto_ver&like_username=b")).json, {
      data: [{ clientid: "lamp", proto_ver: 4 }],
      meta: { page: 1, limit: 100, count: 1, hasnext: false }
    })
    assert.deepStrictEqual((await call("/clients?limit=1")).json.meta, { page: 1, limit: 1, count: 2, hasnext: true })
  })

  it.each([
    ["", "jobs/a home/lamp $share/g/jobs/a home/+/power"],
    ["page=2&limit=3", "home/+/power"],
    ["clientid=lamp", "home/lamp"],
    ["qos=1&clientid=meter", "home/+/power"],
    ["topic=jobs/a", "jobs/a"],
    ["topic=jobs/a&share_group=g", "$share/g/jobs/a"],
    ["topic=jobs&share_group=g", ""],
    ["match_topic=home/%23", "home/lamp home/+/power"],
    ["match_topic=jobs/%2B", "jobs/a $share/g/jobs/a"],
    ["match_topic=a%23", 400],
    ["qos=3", 400],
    ["durable=true", 400]
  ])(
    "/subscriptions?%s",
    async (query, expected) => assert.strictEqual(await listed(`/subscriptions?${query}`, "topic"), expected)
  )

  it("/clients/ID/subscriptions is a plain list", async () => {
    assert.deepStrictEqual((await call("/clients/away/subscriptions")).json, [
      { node: "emqttd@127.0.0.1", topic: "jobs/a", clientid: "away", qos: 1, nl: 0, rap: 0, rh: 0, durable: true }
    ])
    assert.strictEqual((await call("/clients/nobody/subscriptions")).json.code, "CLIENTID_NOT_FOUND")
  })

  it("retained messages are listed, shown and deleted", async () => {
    const [all, one] = ["/mqtt/retainer/messages", "/mqtt/retainer/message"]
    await meter.publish("r/bytes", Buffer.from([0, 0xfa]), { qos: 1, retain: true })
    for (const topic of ["r/text", "s/1", "s/2", "t"]) await meter.publish(topic, "grün", { qos: 1, retain: true })
    assert.strictEqual(await listed(`${all}?topic=r/%2B`, "topic"), "r/bytes r/text")
    assert.deepInclude((await call(`${one}/r%2Fbytes`)).json, { payload: "APo=", from_clientid: "meter", qos: 1 })
    assert.strictEqual((await call(`${one}/t`)).json.payload, Buffer.from("grün").toString("base64"))
    const viewer = await broker.key("look", "viewer")
    assert.strictEqual((await broker.curl(`/api/v5${one}/t`, "-u", viewer)).status, 403)
    assert.deepStrictEqual([await remove(`${one}/t`), await remove(`${one}/t`)], [204, 404])
    assert.deepStrictEqual([await remove(`${one}/s%2F%23`), await remove(`${all}?topic=r/text`)], [204, 400])
    assert.strictEqual(await listed(all, "topic"), "r/bytes r/text")
    assert.strictEqual(await remove(all), 204)
    assert.strictEqual(await listed(all, "topic"), "")
  })

  it("/banned applies its filters", async () => {
    const bans = [["clientid", "kiosk"], ["clientid", "kiosk-2"], ["username", "kiosk"], ["peerhost", "2001:db8::1"], [
      "peerhost_net",
      "10.9.0.0/16"
    ], ["clientid", `${"a".repeat(5_000)}!`]]
    for (const [as, who] of bans) await post("/banned", { as, who })
    const expected = {
      "clientid=kiosk": "clientid",
      "username=kiosk-2": "",
      "peerhost=2001:0db8:0::1": "peerhost",
      "like_clientid=%5Eki.sk": "clientid clientid",
      "like_peerhost=10": "",
      "like_peerhost_net=10": "peerhost_net",
      "like_clientid=%5E(a%2B)%2B$": "",
      "like_username=(": 400,
      "peerhost=here": 400,
      "clientid=a&username=b": 400
    }
    for (const [query, kinds] of Object.entries(expected)) {
      assert.strictEqual(await listed(`/banned?${query}`, "as"), kinds, query)
    }
  })

  it("a ban keeps its source and its times, or is refused", async () => {
    const ban = { as: "username", who: "eve", by: "script", reason: "r".repeat(2_000), at: "2020-01-01T00:00:00Z" }
    const { json } = await post("/banned", { ...ban, until: "4102444800" })
    assert.deepStrictEqual(json, { ...ban, until: "2100-01-01T00:00:00Z" })
    assert.isTrue(broker.lines.some((line) => line.includes('"eve"') && line.includes('"by":"key ops"')))
    const wrong = [{ until: 1e13 }, { until: 1e308 }, { until: "+275760-09-13T00:00:00Z" }, { at: -1e15 }, {
      who: "\ud800"
    }]
    for (const more of wrong) {
      assert.strictEqual((await post("/banned", { ...ban, who: "x", ...more })).status, 400, JSON.stringify(more))
    }
    const own = (path: string, body: object) => broker.curl(`/api/v1/${path}`, "-u", admin, "-d", JSON.stringify(body))
    assert.strictEqual(
      (await own("bans", { kind: "user_name", value: "x", reason: "", milliseconds: 9e15 })).status,
      409
    )
    assert.strictEqual((await own("keys", { name: "x", milliseconds: 9e15 })).status, 409)
    assert.strictEqual(await listed("/banned?like_username=%5E(x|eve)", "who"), "eve")
  })

  it("a stored ban that ends after the year 9999 never ends", () => {
    const ban = { kind: "user_name", value: "x", reason: "", by: "ctl", since: 0, until: 1e16 } as const
    assert.strictEqual(decodeBan(encodeBan(ban))?.until, Infinity)
  })

  it("users, rules and metrics refuse what they cannot apply", async () => {
    const rule = { topic: "a", permission: "allow", action: "all" }
    const responses = [
      await call("/authentication/password_based:built_in_database/users?is_superuser=1"),
      await call("/prometheus/stats?mode=all"),
      await post(`${rules}/all`, { rules: [{ ...rule, ipaddr: "10.0.0.1" }] }),
      await post(`${rules}/all`, { rules: [{ ...rule, topic: "a/%u" }] }),
      await post(`${rules}/users/ann`, { username: "bob", rules: [rule] }, "-X", "PUT")
    ]
    assert.deepStrictEqual(responses.map(({ status }) => status), [400, 400, 400, 400, 400])
  })

  it("rules that are added before others do not write all rules again and again", async () => {
    const rule = { topic: "z", permission: "allow", action: "all" }
    await post(`${rules}/all`, { rules: [rule] })
    const { journal } = broker.broker.services
    const putRecord = journal.putRecord.bind(journal)
    let written = 0
    journal.putRecord = (...args) => (written += Number(args[0] !== auditKind), putRecord(...args))
    const entries = Array.from({ length: 500 }, (_, index) => ({ username: `u${index}`, rules: [rule] }))
    assert.strictEqual((await post(`${rules}/users`, entries)).status, 204)
    assert.isBelow(written, 1_000)
    assert.strictEqual(await listed(`${rules}/users?page=500&limit=1`, "username"), "u499")
  })
})
