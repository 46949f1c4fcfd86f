// The event of a refusal says what was wrong with the login. The client does not learn it.
import { assert, it } from "vitest"
import { adminCall } from "../support/adminCall.ts"
import { startInnerBroker } from "../support/innerBroker.ts"

it("an event tells an unknown user from a wrong password, and the CONNACK does not", async ({ onTestFinished }) => {
  const inner = await startInnerBroker((settings) => ({
    ...settings,
    authentication: { ...settings.authentication, links: ["users"] }
  }))
  onTestFinished(inner.stop)
  await adminCall(inner, "POST", "/api/v1/users", { name: "bob", password: "pw" })
  const connacks: Array<unknown> = []
  for (const [username, password] of [["anna", "x"], ["anna", "x"], ["bob", "x"], ["bob", undefined]]) {
    const client = await inner.open(5)
    client.sendConnect({ clientId: "c1", username, ...password && { password: Buffer.from(password) } })
    connacks.push(await client.receive("connack", { reasonCode: 0x86 }))
  }
  for (const connack of connacks) assert.deepStrictEqual(connack, connacks[0])
  const { events } = (await adminCall(inner, "GET", "/api/v1/clients/c1/events")).body
  const unknown = "no authenticator of authentication.links (users) knows this client"
  assert.deepStrictEqual(events.map(({ message, reason, times }) => [message.replace(/^.*?: /, ""), reason, times]), [
    [`unknown user "anna" (${unknown})`, unknown, 2],
    [`wrong password (user "bob")`, "wrong password", 1],
    [`no password for user "bob"`, "wrong password", 1]
  ])
  assert.include(inner.lines.join("\n"), `"cause":"unknown_user","reason":"${unknown}"`)
  assert.strictEqual(
    (await adminCall(inner, "GET", "/api/v1/attention")).body.concerns.find(({ kind }) => kind === "refused").message,
    `4 connections refused. Last reason: no password for user "bob". ` +
      `Other reasons: wrong password (user "bob"); unknown user "anna"`
  )
})
