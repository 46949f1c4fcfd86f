// Resending, exporting and discarding dead letters, and who may do that.
import { describe, expect, it } from "vitest"
import { adminCall } from "../../support/adminCall.ts"
import { basic } from "../../support/httpBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import {
  ctl,
  deny,
  list,
  messagesOf,
  missByCleanStart,
  payloadsOf,
  prefix,
  publishAll,
  receiver,
  resend,
  rows,
  runCtl,
  sleeper,
  start,
  take,
  untilRows
} from "./support.ts"

const ann = { username: "ann", password: Buffer.from("secret") }
const numbers = (count) => Array.from({ length: count }, (_, index) => String(index))

describe("a resend", () => {
  it("brings the messages unchanged and in order, after newer ones, and only to their receiver", async () => {
    const node = await start()
    const properties = {
      contentType: "application/cbor",
      responseTopic: "answers",
      correlationData: Buffer.from([0, 255]),
      userProperties: { order: "7" }
    }
    const payloads = [Buffer.from([0, 200, 255]), Buffer.alloc(0), Buffer.from("ü")]
    const { id } = await missByCleanStart(node, payloads, {}, { properties })
    await publishAll(node, ["newer"])
    const bystander = await receiver(node, { clientId: "bystander" })
    expect(await resend(node, id, "dry_run=true")).toEqual({ resent: 3 })
    expect(await resend(node, id)).toEqual({ resent: 3 })
    const [newer, ...letters] = await (await receiver(node, { filter: null })).receivePublishes(4)
    expect(String(newer.payload)).toBe("newer")
    expect(letters).toMatchObject(payloads.map((payload) => ({ topic: "t/1", qos: 1, payload, properties })))
    await bystander.expectNothing()
    expect(await rows(node)).toEqual([])
  })

  it("keeps the order of several clean starts, which are one entry", async () => {
    const node = await start()
    await missByCleanStart(node, ["1", "2"])
    const { id, messages } = await missByCleanStart(node, ["3"])
    expect([messages, await resend(node, id)]).toEqual([3, { resent: 3 }])
    expect(await take(await receiver(node, { filter: null }), 3)).toEqual(["1", "2", "3"])
  })

  it("takes only the selected messages", async () => {
    const node = await start()
    await sleeper(node)
    for (const topic of ["t/a", "t/b", "t/c"]) await publishAll(node, [topic], { topic })
    const client = await receiver(node, { clean: true })
    const [{ id }] = await list(node)
    expect(await resend(node, id, "filter=t/b")).toEqual({ resent: 1 })
    expect(await resend(node, id, `messages=${(await messagesOf(node, id))[1].id}`)).toEqual({ resent: 1 })
    expect([await take(client, 2), await payloadsOf(node, id)]).toEqual([["t/b", "t/c"], ["t/a"]])
  })

  it("leaves the letters if the receiver has no persistent session, or subscribes with QoS 0", async () => {
    const node = await start()
    const { id } = await missByCleanStart(node, ["1"])
    const passing = await node.connect(5, { clientId: "ingest", clean: true })
    await passing.subscribe("t/#", 1)
    expect(await resend(node, id)).toEqual({ resent: 0, no_session: 1 })
    await receiver(node, { qos: 0 })
    expect(await resend(node, id)).toEqual({ resent: 0, qos_0: 1 })
    expect(await rows(node)).toEqual(["ingest clean_start 1"])
  })

  it("goes to no other user, and to no new user of the same name", async () => {
    const node = await start()
    const { id, user_name } = await missByCleanStart(node, ["1"], ann)
    await adminCall(node, "DELETE", "/api/v1/sessions/ingest")
    await sleeper(node)
    expect([user_name, await resend(node, id)]).toEqual(["ann", { resent: 0, other_user: 1 }])
    await sleeper(node, { ...ann, clean: true })
    expect(await resend(node, id, "dry_run=true")).toEqual({ resent: 1 })
    await adminCall(node, "DELETE", "/api/v1/users/ann")
    await adminCall(node, "POST", "/api/v1/users/", { name: "ann", password: "secret" })
    await sleeper(node, { ...ann, clean: true })
    expect(await resend(node, id)).toEqual({ resent: 0, other_user: 1 })
  })

  it.each([["subscribes", "t/#"], ["does not subscribe", null]])(
    "passes the access rules of today for a receiver that %s",
    async (_, filter) => {
      const node = await start()
      await sleeper(node)
      for (const topic of ["t/open", "t/secret"]) await publishAll(node, [topic], { topic })
      const client = await receiver(node, { clean: true, filter })
      await deny(node, "t/secret")
      expect(await resend(node, (await list(node))[0].id)).toEqual({ resent: 1, denied: 1 })
      expect(await take(client, 1)).toEqual(["t/open"])
    }
  )

  it("sends no expired letter, and one with QoS 2 that was in flight only on request", async () => {
    const node = await start()
    const first = await receiver(node)
    await publishAll(node, ["in flight"], { qos: 2 })
    await first.receive("publish")
    await first.disconnect()
    await publishAll(node, ["short"], { properties: { messageExpiryInterval: 60 } })
    await sleeper(node, { clean: true })
    jumpClock(node.broker, 120_000)
    const [{ id }] = await list(node)
    expect(await resend(node, id)).toEqual({ resent: 0, expired: 1, in_doubt: 1 })
    expect(await resend(node, id, "in_doubt=true")).toEqual({ resent: 1, expired: 1 })
    expect(await take(await receiver(node, { filter: null }), 1)).toEqual(["in flight"])
    expect(await messagesOf(node, id)).toMatchObject([{ payload: "short", is_expired: true }])
  })

  it("fills half of a queue at most, and goes on as the receiver takes them", async () => {
    const node = await start("queue.capacity = 20")
    const { id } = await missByCleanStart(node, numbers(20))
    expect(await resend(node, id)).toEqual({ resent: 10, is_busy: true })
    const [client, resending] = [await receiver(node, { filter: null }), ctl(node, "resend", id)]
    const got = []
    while (got.length < 20) {
      const packet = await client.receive("publish")
      got.push(String(packet.payload))
      await client.acknowledge(packet)
    }
    expect([got, await resending]).toMatchObject([numbers(20), {
      code: 0,
      stdout: expect.stringMatching(/resent: 10 messages/)
    }])
  })

  it("ends a retained topic on its last value", async () => {
    const node = await start()
    await sleeper(node)
    await publishAll(node, ["old"], { retain: true })
    await sleeper(node, { clean: true, filter: null })
    await publishAll(node, ["new"], { retain: true })
    const client = await receiver(node)
    expect(await take(client, 1)).toEqual(["new"])
    expect(await resend(node, (await list(node))[0].id)).toEqual({ resent: 1 })
    expect(await take(client, 2)).toEqual(["old", "new"])
  })

  it("continues the receipt of its message", async () => {
    const node = await start()
    await sleeper(node)
    const sent = await adminCall(node, "POST", "/api/v1/receipts", { topic: "t/1", payload: "open", qos: 1 })
    const status = async (wait) =>
      (await adminCall(node, "GET", `/api/v1/receipts/${sent.body.id}?wait=${wait}`)).body.status
    await sleeper(node, { clean: true })
    expect(await status(0)).toBe("lost")
    await resend(node, (await list(node))[0].id)
    expect(await status(0)).toBe("waiting")
    await take(await receiver(node, { filter: null }), 1)
    expect(await status(50)).toBe("acknowledged")
  })
})

describe("emqttd ctl dead-letters", () => {
  it("lists by receiver, reason and time", async () => {
    const node = await start()
    const { id } = await missByCleanStart(node, ["1", "2"])
    const listed = async (...flags) => (await ctl(node, "list", ...flags)).stdout
    expect(await listed()).toMatch(new RegExp(`ID +RECEIVER +REASON +MESSAGES +SINCE\\n${id} +ingest +clean start +2 `))
    expect(await listed("--receiver", "ingest", "--reason", "clean start", "--since", "1h")).toContain(id)
    for (const flags of [["--receiver", "x"], ["--reason", "rejected"], ["--until", "1h"]]) {
      expect(await listed(...flags)).not.toContain(id)
    }
    expect(await ctl(node, "list", "--since", "soon")).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/expected an age/)
    })
  })

  it("exports whole payloads as JSON lines, over several pages", async () => {
    const node = await start("connection.max_packet_size = '4MiB'")
    const payloads = [Buffer.alloc(1_500_000, 0xfe), Buffer.from("two\nlines"), Buffer.alloc(0)]
    const { id } = await missByCleanStart(node, payloads, {}, { properties: { userProperties: { unit: "°C" } } })
    const lines = (await ctl(node, "export", id)).stdout.trim().split("\n").map((line) => JSON.parse(line))
    const bytesOf = ({ payload, payload_encoding }) =>
      Buffer.from(payload, payload_encoding === "text" ? "utf8" : "base64")
    expect(lines.map((line, index) => bytesOf(line).equals(payloads[index]))).toEqual([true, true, true])
    expect(lines[2]).toMatchObject({
      receiver: "ingest",
      topic: "t/1",
      properties: { user_properties: [["unit", "°C"]] }
    })
  })

  it("says in a preview that the letters arrive late, and fails if some stay", async () => {
    const node = await start()
    const { id } = await missByCleanStart(node, ["1"])
    expect((await ctl(node, "resend", id, "--dry-run")).stdout).toMatch(/would resend: 1 message\n.*after the newer/)
    await adminCall(node, "DELETE", "/api/v1/sessions/ingest")
    expect(await ctl(node, "resend", id)).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/1 letter not sent, .* no persistent session/)
    })
  })

  it("discards some or all, and spares those that have come since the preview", async () => {
    const node = await start()
    const { id } = await missByCleanStart(node, ["1", "2", "3"])
    const [first] = await messagesOf(node, id)
    expect((await ctl(node, "discard", id, "--messages", first.id)).stdout).toBe("deleted messages: 1\n")
    const { preview } = (await adminCall(node, "DELETE", `${prefix}/${id}?dry_run=true`)).body
    await missByCleanStart(node, ["4"])
    await adminCall(node, "DELETE", `${prefix}/${id}?as_of=${preview.as_of}`)
    expect([preview.deletes, await payloadsOf(node, id)]).toEqual([2, ["4"]])
    expect((await ctl(node, "discard", id)).code).toBe(0)
    expect([await rows(node), (await ctl(node, "show", id)).code]).toEqual([[], 1])
  })
})

describe("rights", () => {
  const request = async (node, headers, path = "", method = "GET") => {
    const response = await fetch(`${node.url}${prefix}${path}`, { method, headers })
    return { status: response.status, body: await response.json() }
  }

  const withTenant = async (node, tenant) => {
    await adminCall(node, "POST", "/api/v1/tenants/", { name: tenant })
    await adminCall(node, "POST", "/api/v1/users/", { name: "device", password: "secret", tenant })
    const key = await adminCall(node, "POST", "/api/v1/keys/", { name: "admin", role: "administrator", tenant })
    const login = { username: `${tenant}/device`, password: Buffer.from("secret") }
    await sleeper(node, login)
    const sensor = await node.connect(5, { clientId: "sensor", ...login })
    await sensor.publish("t/1", tenant, { qos: 1 })
    await sleeper(node, { ...login, clean: true })
    return basic(`${tenant}/admin:${key.body.secret}`)
  }

  it("a viewer sees the list, but no payloads, and changes nothing", async () => {
    const node = await start()
    const { id } = await missByCleanStart(node, ["1"])
    const asked = [[""], [`/${id}`], [`/${id}/resend`, "POST"], [`/${id}`, "DELETE"]]
    const responses = await Promise.all(asked.map((parts) => request(node, node.as.viewer, ...parts)))
    expect(responses.map(({ status }) => status)).toEqual([200, 403, 403, 403])
  })

  it("a tenant reaches only its own letters, and its removal deletes them", async () => {
    const node = await start()
    const [acme] = [await withTenant(node, "acme"), await withTenant(node, "other")]
    const [own, foreign] = [(await list(node, "tenant=acme"))[0], (await list(node, "tenant=other"))[0]]
    expect((await request(node, acme)).body.dead_letters).toMatchObject([{ id: own.id, receiver: "ingest" }])
    expect((await request(node, acme, `/${own.id}`)).body.messages).toMatchObject([{ topic: "t/1", payload: "acme" }])
    for (const parts of [[`/${foreign.id}`], [`/${foreign.id}/resend`, "POST"], [`/${foreign.id}`, "DELETE"]]) {
      expect((await request(node, acme, ...parts)).status).toBe(404)
    }
    expect((await runCtl(node, "tenants", "remove", "other", "--yes")).code).toBe(0)
    await untilRows(node, "ingest clean_start 1")
    expect((await request(node, acme, `/${own.id}/resend`, "POST")).body.resent).toBe(1)
  })

  it.each(["--purge", "--leaked"])("the deletion of a user with %s deletes its letters", async (flag) => {
    const node = await start()
    await missByCleanStart(node, ["1"], { clientId: "other", filter: "o" }, { topic: "o" })
    await missByCleanStart(node, ["1"], ann)
    expect(await runCtl(node, "users", "delete", "ann", flag, "--yes")).toMatchObject({ code: 0 })
    await untilRows(node, "other clean_start 1")
  })
})
