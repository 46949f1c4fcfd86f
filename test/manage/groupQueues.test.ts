// The messages that wait for shared groups, over the management API of a real broker.
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import { nobodyKnown } from "../../src/access/rules/Rule.ts"
import { openStream } from "../../src/manage/messages/openStream.ts"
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

/** An event stream that nobody reads yet. */
const reader = (name: string, filter: string) => {
  const subject = { ...nobodyKnown, clientId: name, superuser: true, owner: `key ${name}` }
  const principal = { name, role: "administrator", subject, mountpoint: "" } as const
  return openStream(inner.broker, { filters: [filter], retained: false }, principal)
}
const held = (name: string) => inner.broker.services.ledger.held.queued_bytes.of(`key ${name}`)
const publish = async (topic: string, last: number) => publishJobs(await inner.connect(5), range(1, last), () => topic)

it("a reader that may not read the messages of its group leaves them to the others", async () => {
  const options = { clientId: "away", clean: false, properties: { sessionExpiryInterval: 60 } }
  const worker = await inner.connect(5, options)
  await worker.subscribe("$share/g/secret", 1)
  await worker.disconnect()
  const stranger = await reader("stranger", "$share/g/secret")
  stranger.stream.mayRead = () => false
  await publish("secret", 4)
  const again = await inner.connect(5, options)
  await publish("secret", 4)
  assert.deepStrictEqual(await take(again, 8), [...range(1, 4), ...range(1, 4)])
  stranger.close()
})

it("a reader that hangs holds one window, and the queue is charged to the member that holds less", async () => {
  const stuck = await reader("stuck", "$share/g/work")
  await publish("work", 300)
  assert.strictEqual(inner.broker.services.groups.waiting, 300 - 256)
  const before = held("stuck")
  const worker = await inner.connect(5, { properties: { receiveMaximum: 1 } })
  await worker.subscribe("$share/g/work", 1)
  await eventually("the worker pays", () => held("stuck") === before - 44 * 14)
  stuck.close()
  assert.deepStrictEqual(await take(worker, 300), ["257", ...range(1, 256), ...range(258, 300)])
  assert.strictEqual(held("stuck"), 0)
})

it("a reader that hangs pays when the memory is full, and learns what it has missed", async () => {
  const { memory } = inner.broker.services
  const { limit } = memory
  const stuck = await reader("slow", "flood")
  memory.limit = 100_000
  await publish("flood", 400)
  assert.isBelow(memory.used, 110_000)
  memory.limit = limit
  const entries = await stuck.read(0)
  assert.strictEqual(entries.reduce((sum, { count = 1 }) => sum + count, 0), 400)
  stuck.close()
  assert.strictEqual(held("slow"), 0)
})
