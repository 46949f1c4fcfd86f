// A resent dead letter never follows a newer message on a topic of `queue.latest_only`.
import { expect, it } from "vitest"
import { SentValues } from "../../../src/features/deadLetters/SentValues.ts"
import { adminCall } from "../../support/adminCall.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { list, missByCleanStart, payloadsOf, publishAll, receiver, resend, start, take } from "./support.ts"

const startWithLetter = async (client = {}) => {
  const node = await start(`queue.latest_only = ["t/#"]`)
  await missByCleanStart(node, ["old"], client)
  const [{ id }] = await list(node)
  jumpClock(node.broker, 1_000)
  return { id, node }
}

it("a letter is resent if the receiver has nothing newer, and a later message replaces it", async () => {
  const { id, node } = await startWithLetter()
  await publishAll(node, ["other"], { topic: "t/2" })
  expect(await resend(node, id)).toEqual({ resent: 1 })
  await publishAll(node, ["new"])
  expect(await take(await receiver(node, { filter: null }), 2)).toEqual(["other", "new"])
})

it.each([0, 1])("a letter stays if a newer message with QoS %i waits", async (qos) => {
  const { id, node } = await startWithLetter()
  await publishAll(node, ["new"], { qos })
  expect(await resend(node, id, "dry_run=true")).toEqual({ resent: 0, replaced: 1 })
  expect(await resend(node, id)).toEqual({ resent: 0, replaced: 1 })
  expect([await take(await receiver(node, { filter: null }), 1), await payloadsOf(node, id)]).toEqual([["new"], [
    "old"
  ]])
})

it("a letter waits until the queue has read its backlog", async () => {
  const { id, node } = await startWithLetter()
  await publishAll(node, ["new"])
  const { durable, outgoing } = node.session("ingest")
  outgoing.queue.latest.close()
  outgoing.leaveOnDisk(durable, 0)
  expect(await resend(node, id)).toEqual({ resent: 0, is_busy: true })
  await expect.poll(() => resend(node, id), { timeout: 240_000 }).toEqual({ resent: 0, replaced: 1 })
})

it("the values that were sent count from the moment at which the setting is stored", async () => {
  const node = await start()
  const { id } = await missByCleanStart(node, ["old"])
  jumpClock(node.broker, 1_000)
  await adminCall(node, "PATCH", "/api/v1/config", { set: { "queue.latest_only": ["t/#"] } })
  const client = await receiver(node, { filter: null })
  await publishAll(node, ["new"])
  expect([await take(client, 1), await resend(node, id)]).toEqual([["new"], { resent: 0, replaced: 1 }])
})

it.each([["a session", "t/#"], ["a group", "$share/g/t/#"]])(
  "a letter of %s stays if the receiver has got a newer message",
  async (_, filter) => {
    const { id, node } = await startWithLetter({ filter })
    const client = await receiver(node, { filter: null })
    await publishAll(node, ["new"])
    expect(await take(client, 1)).toEqual(["new"])
    expect(await resend(node, id)).toEqual({ resent: 0, replaced: 1 })
  }
)

it("a letter is in doubt if the receiver may have got a newer message before the broker has watched", async () => {
  const node = await start()
  const { id } = await missByCleanStart(node, ["old"])
  jumpClock(node.broker, 1_000)
  const client = await receiver(node, { filter: null })
  await publishAll(node, ["new"])
  expect(await take(client, 1)).toEqual(["new"])
  await adminCall(node, "PATCH", "/api/v1/config", { set: { "queue.latest_only": ["t/#"] } })
  expect(await resend(node, id)).toEqual({ resent: 0, in_doubt: 1 })
  expect(await resend(node, id, "in_doubt=true")).toEqual({ resent: 1 })
})

it("a forgotten value leaves the older letters of its tenant in doubt, and no others", () => {
  const sent = new SentValues({ currentSettings: { queue: { latestOnly: ["#"] } } }, 2)
  for (const receivedAt of [10, 20, 30]) sent.delivered(`room-${receivedAt}`, { topic: "t/1", receivedAt })
  const asked = [["t/1", 9], ["t/1", 10], ["tenants/acme/t/1", 9]]
  expect(asked.map(([topic, receivedAt]) => sent.knowsAllAfter({ topic, receivedAt }))).toEqual([false, true, true])
})
