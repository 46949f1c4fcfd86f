// The only member of a shared group starts clean while messages are in flight to it.
import { expect, it, onTestFinished } from "vitest"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"

it("they become its own letters, and a resend brings them", async () => {
  const node = await new DurableBroker(fromToml("http.enabled = false\nlisteners.ws.enabled = false")).start()
  onTestFinished(() => node.stop())
  const first = await node.durable(5, "member")
  await first.subscribe("$share/g/t", 1)
  await (await node.connect(5)).publish("t", "job", { qos: 1 })
  await first.receive("publish")
  first.drop()
  const second = await node.durable(5, "member", { clean: true })
  const entries = async () => (await adminCall(node, "GET", "/api/v1/dead-letters")).body.dead_letters
  await eventually("there is a letter", async () => (await entries()).length > 0)
  const [entry] = await entries()
  expect(entry).toMatchObject({ receiver: "member", messages: 1 })
  await second.subscribe("$share/g/t", 1)
  await adminCall(node, "POST", `/api/v1/dead-letters/${entry.id}/resend`)
  await second.receive("publish", { payload: "job" })
})
