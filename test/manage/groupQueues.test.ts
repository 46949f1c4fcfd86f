// The messages that wait for shared groups, over the management API of a real broker.
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import { adminCall } from "../support/adminCall.ts"
import { eventually } from "../support/eventually.ts"
import { jobs, publishJobs, range, take } from "../support/groupMembers.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

let inner: InnerBroker
beforeAll(async () => {
  inner = await startInnerBroker()
})
afterAll(() => inner.stop())

const waiting = async () => (await adminCall(inner, "GET", "/api/v1/subscriptions/waiting")).body

it("lists a group while messages wait for it", async () => {
  const options = { clientId: "worker", clean: false, properties: { sessionExpiryInterval: 60 } }
  const worker = await inner.connect(5, options)
  await worker.subscribe(jobs, 1)
  await worker.disconnect()
  await eventually("it is away", () => inner.broker.sessions.get("worker")?.connected === false)
  await publishJobs(await inner.connect(5), range(1, 3))
  assert.deepStrictEqual(await waiting(), {
    total: 1,
    next: null,
    groups: [{ topic_filter: jobs, messages: 3, bytes: 36, members: 1, connected: 0 }]
  })
  await take(await inner.connect(5, options), 3)
  assert.deepStrictEqual(await waiting(), { total: 0, next: null, groups: [] })
})
