// Jobs that a shared group has given up, and that it cannot publish to a dead_letter_topic.
import { Effect } from "effect"
import { expect, it } from "vitest"
import { eventually } from "../../support/eventually.ts"
import { alertsOf, list, messagesOf, publishAll, receiver, resend, rows, sleeper, start, untilRows } from "./support.ts"

const group = "$share/g/t/#"
const member = { clientId: "worker", filter: group, qos: 1 }
const policy = (fields: string) => `shared.groups = [{ name = "g", ${fields} }]\n`

const crash = async (node, client) => {
  client.drop()
  await eventually("the worker is away", () => node.broker.sessions.get("worker")?.connected !== true)
}

/** The worker connects, gets a job, and crashes. */
const failOnce = async (node) => {
  const worker = await receiver(node, { ...member, filter: null })
  const job = await worker.receive("publish")
  await crash(node, worker)
  return job
}

it("a failed job is sent again with its properties, and has all its attempts again", async () => {
  const node = await start(policy("max_deliveries = 2"))
  const properties = { contentType: "x", correlationData: Buffer.of(0, 255), userProperties: { a: "b" } }
  await sleeper(node, member)
  await publishAll(node, ["poison"], { properties })
  for (let round = 0; round < 2; round++) {
    expect(await failOnce(node)).toMatchObject({ topic: "t/1", payload: Buffer.from("poison"), properties })
    expect(await rows(node)).toEqual([])
    await failOnce(node)
    expect([await rows(node), node.broker.services.groups.waiting]).toEqual([[`${group} job_failed 1`], 0])
    expect(alertsOf(node)).toContain("jobs_given_up")
    expect(await resend(node, (await list(node))[0].id)).toEqual({ resent: 1 })
  }
})

it("a job whose dead_letter_topic has no subscriber stays in the queue, until that topic is removed", async () => {
  const node = await start(policy(`max_deliveries = 1, dead_letter_topic = "dead"`))
  await sleeper(node, member)
  await publishAll(node, ["poison"])
  await failOnce(node)
  const { currentSettings: all, services: { groups } } = node.broker
  expect([await rows(node), groups.waiting, alertsOf(node)]).toEqual([[], 1, ["dead_letter_kept"]])
  const shared = { ...all.shared, groups: all.shared.groups.map((one) => ({ ...one, deadLetterTopic: "" })) }
  await Effect.runPromise(node.broker.reload({ ...all, shared }))
  const worker = await receiver(node, { ...member, filter: null })
  await untilRows(node, `${group} job_failed 1`)
  await worker.expectNothing()
  expect(groups.waiting).toBe(0)
})

it.each([1, 2])("a job with QoS %i outlasts the only member, whose session ends with its connection", async (qos) => {
  const node = await start(policy(`max_deliveries = 1, dead_letter_topic = "dead"`))
  const worker = await node.connect(5, { clientId: "worker" })
  await worker.subscribe(group, qos)
  await publishAll(node, ["poison"], { qos })
  await worker.receive("publish")
  await crash(node, worker)
  expect([await rows(node), alertsOf(node)]).toEqual([[`${group} job_failed 1`], ["jobs_given_up"]])
  expect(await messagesOf(node, (await list(node))[0].id)).toMatchObject([{ payload: "poison", in_doubt: qos === 2 }])
})
