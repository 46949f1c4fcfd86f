// Rules and plugins see the true publisher of a message, whatever its entrance is and whoever else has its client id.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { mountpoint } from "./guards.ts"
import { ann, connectObserver, Site } from "./Site.ts"
import { waysIn } from "./waysIn.ts"

const witness = `export default { api: 1, topics: ["+/who/#", "who/#"], hooks: { onMessage(message, context) {
  context.publish({ topic: "seen/plugin", payload: [message.clientId, message.userName ?? null] })
  return { qos: 1 }
} } }`

const rule = (name: string, sql: string) => ({ ...messageRuleDefaults, name, sql, publishTopic: `seen/${name}` })
const rules = [
  rule("message", `SELECT clientid, username, peerhost FROM "+/who/#", "who/#"`),
  rule("delivered", `SELECT from_clientid, from_username FROM "$events/message_delivered" WHERE payload = 'mine'`),
  rule("dropped", `SELECT clientid, username, peerhost FROM "$events/message_dropped" WHERE topic = '$nobody'`)
]

const local = "127.0.0.1"
const publishers: Readonly<Record<string, readonly [clientId: RegExp, user: string | null, address: string | null]>> = {
  "MQTT PUBLISH": [/^device$/, "ann", local],
  "will": [/^dying$/, "ann", local],
  "test client, publishing": [/^device$/, "ann", local],
  "HTTP publish of a user": [/^http:ann$/, "ann", local],
  "HTTP publish with a key": [/^http:publisher-key$/, null, local],
  "compatible endpoints, user": [/^http:ann$/, "ann", local],
  "compatible endpoints, key": [/^http:publisher-key$/, null, local],
  "bridge, from its remote broker": [/^bridge:b\d+$/, "ann", null],
  "message rule that publishes": [/^rule:maker$/, null, null]
}

describe("the publisher of a message", () => {
  let site: Site
  let reader: TestClient
  const mallory = (clientId: string) => site.at.connect(5, { ...ann, username: "mallory", clientId })
  /** Returns the payloads of the next reports by their topics. */
  const reports = async (count: number) =>
    Object.fromEntries(
      (await reader.receivePublishes(count)).map(({ payload, topic }) => [topic, JSON.parse(String(payload))])
    )

  beforeAll(async () => {
    site = await Site.start({
      files: { "witness.js": witness },
      change: (settings) => ({
        ...settings,
        listeners: settings.listeners.map((one) => one.name === "tcp" ? { ...one, mountpoint } : one),
        message_rules: [...settings.message_rules, ...rules]
      })
    })
    await adminCall(site.at, "POST", "/api/v1/users/", { name: "mallory", password: "secret" })
    reader = await connectObserver(site.at, "reader")
    await reader.subscribe("seen/#")
  })
  afterAll(() => {
    reader.drop()
    return site.stop()
  })

  for (const { name, ways } of waysIn) {
    const expected = publishers[name]
    if (expected === undefined) continue
    it(`is the true one for: ${name}`, async () => {
      const [clientId, username, peerhost] = expected
      // A client with the id of a connection would end that connection.
      const ready = async (id: string) => void (id.includes(":") && await mallory(id))
      // The messages of rules cause no events.
      const hasEvent = name !== "message rule that publishes"
      for (const way of ways) {
        await way(site, { topic: "who/am/i", text: "mine", times: 1, ready })
        const { "seen/delivered": delivered, "seen/message": message, "seen/plugin": plugin } = await reports(
          hasEvent ? 3 : 2
        )
        assert.match(message.clientid, clientId)
        assert.deepStrictEqual(message, { clientid: message.clientid, username, peerhost })
        assert.deepStrictEqual(plugin, [message.clientid, username])
        if (hasEvent) assert.deepStrictEqual(delivered, { from_clientid: message.clientid, from_username: username })
      }
    })
  }

  it("of a will is not the client that has taken its client id over", async () => {
    const will = { topic: "who/was/here", payload: Buffer.from("gone"), qos: 0, retain: false } as const
    await site.at.connect(5, { ...ann, clientId: "shared", will })
    await mallory("shared")
    assert.deepStrictEqual(await reports(2), {
      "seen/message": { clientid: "shared", username: "ann", peerhost: local },
      "seen/plugin": ["shared", "ann"]
    })
  })

  it("stays with a retained message after its client has left", async () => {
    const client = await site.at.connect(5, { ...ann, clientId: "left" })
    await client.publish("kept", "mine", { qos: 1, retain: true })
    await client.disconnect()
    await eventually("its session has ended", () => site.at.broker.sessions.get("left") === undefined)
    await reports(1)
    await (await mallory("left")).subscribe("kept")
    assert.deepStrictEqual(await reports(1), { "seen/delivered": { from_clientid: "left", from_username: "ann" } })
  })

  it("is in the event of a message that nobody gets", async () => {
    await mallory("http:publisher-key")
    const headers = { ...site.at.as.publisher, "content-type": "application/json" }
    const body = JSON.stringify({ topic: "$nobody", payload: "" })
    await (await fetch(`${site.at.url}/api/v1/publish`, { method: "POST", headers, body })).text()
    assert.deepStrictEqual(await reports(1), {
      "seen/dropped": { clientid: "http:publisher-key", username: null, peerhost: local }
    })
  })
})
