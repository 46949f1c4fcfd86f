// Message rules and plugins show the tenant beside the client id, and no such field for other clients.
import { assert, describe, it } from "@effect/vitest"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { inProcess, withPlugins } from "../plugins/support.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { addTenant, loginOf, password } from "./support.ts"

const withUsers = (settings: Settings): Settings => ({
  ...settings,
  authentication: { ...settings.authentication, links: ["users", "anonymous"] }
})

const jsonFrom = async (client: TestClient) => JSON.parse(String((await client.receive("publish")).payload))

/** Returns a subscriber of "out", and two clients with the id "d". */
const meet = async (node: InnerBroker) => {
  await addTenant(node, "acme", ["dev"])
  const operator = { username: "ann", password: Buffer.from(password) }
  await adminCall(node, "POST", "/api/v1/users/", { name: "ann", password })
  const reader = await node.connect(5)
  await reader.subscribe("out")
  const acme = await node.connect(5, { clientId: "d", ...loginOf("acme", "dev") })
  return { reader, acme, own: await node.connect(5, { clientId: "d", ...operator }) }
}

describe("the tenant of a client", () => {
  it("is a field of messages and events in message rules", async () => {
    const rule = (name: string, sql: string) => ({ ...messageRuleDefaults, name, sql, publishTopic: "out" })
    const node = await startInnerBroker((settings) => ({
      ...withUsers(settings),
      message_rules: [
        rule("messages", `SELECT * FROM "in", "tenants/+/in"`),
        rule("deliveries", `SELECT * FROM "$events/message_delivered"`),
        rule("events", `SELECT * FROM "$events/client_disconnected"`)
      ]
    }))
    try {
      const { acme, own, reader } = await meet(node)
      await own.subscribe("tenants/+/in")
      await acme.publish("in", "", { qos: 1 })
      await own.receive("publish")
      const [first, second] = [await jsonFrom(reader), await jsonFrom(reader)]
      const delivery = first.event === "message.delivered" ? first : second
      assert.include(delivery, { clientid: "d", from_clientid: "d", from_tenant: "acme" })
      assert.notProperty(delivery, "tenant")
      own.send({ cmd: "unsubscribe", messageId: 1, unsubscriptions: ["tenants/+/in"] })
      await own.receive("unsuback")
      for (const act of [(one: TestClient) => one.publish("in"), (one: TestClient) => one.disconnect()]) {
        await act(acme)
        assert.include(await jsonFrom(reader), { clientid: "d", tenant: "acme", username: "acme/dev" })
        await act(own)
        assert.notProperty(await jsonFrom(reader), "tenant")
      }
    } finally {
      await node.stop()
    }
  })

  const plugin = `
    const seen = []
    export default { api: 1, topics: ["#"], hooks: {
      onConnect({ clientId, tenant }) { if (clientId === "d") seen.push({ tenant }) },
      onMessage: (message) => ({ ...message, topic: "out", payload: { id: message.clientId, tenant: message.tenant, seen } })
    } }`
  for (const [where, own] of [["in a thread", []], ["in process", [inProcess("p")]]] as const) {
    it(`reaches a plugin ${where}`, () =>
      withPlugins({ files: { "p.js": plugin }, own, change: withUsers }, async (node) => {
        const { acme, own, reader } = await meet(node)
        const seen = [{ tenant: "acme" }, {}]
        await acme.publish("in")
        assert.deepStrictEqual(await jsonFrom(reader), { id: "d", tenant: "acme", seen })
        await own.publish("in")
        assert.deepStrictEqual(await jsonFrom(reader), { id: "d", seen })
      }))
  }
})
