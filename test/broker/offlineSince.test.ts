// A restart does not change since when a client is away, and its downtime does not use up the grace period of a queue.
import { Effect } from "effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { isPresent } from "../../src/broker/session/outgoing/queueCapacity.ts"
import { awaitBatch } from "../../src/store/whenCommitted.ts"
import { leave } from "../features/alerts/logins.ts"
import { ok } from "../features/tenants/removalSupport.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { jumpClock } from "../support/jumpClock.ts"

const [minute, hour] = [60_000, 3_600_000]

it.each(["restart", "crash"])("a client is offline since it left, also after a %s and two more", async (stop) => {
  const node = await new DurableBroker().start()
  onTestFinished(() => node.stop().finally(() => vi.restoreAllMocks()))
  const connect = (clientId) =>
    node.connect(5, { clientId, clean: false, keepalive: 0, properties: { sessionExpiryInterval: 0xffff_ffff } })
  const session = (clientId) => node.broker.sessions.get(clientId)
  const [systemNow, offset] = [Date.now, { millis: 0 }]
  vi.spyOn(Date, "now").mockImplementation(() => systemNow() + offset.millis)
  const commit = () =>
    Effect.runPromise(awaitBatch(node.broker.journal, node.broker.journal.putRecord("t", "t", Buffer.of(1))))

  await leave(node, await connect("long ago"))
  offset.millis += hour
  jumpClock(node.broker, hour)
  await leave(node, await connect("lately"))
  await connect("connected")
  const before = ["long ago", "lately"].map((clientId) => session(clientId).leftAt)
  await commit()
  const start = node.start.bind(node)
  let endedAt = 0
  node.start = () => {
    endedAt ||= node.broker.scheduler.clock.now()
    offset.millis += 30 * minute
    return start()
  }
  await node[stop]()

  const { leftAt } = session("connected")
  expect(leftAt).toBeGreaterThanOrEqual(before[1])
  expect(leftAt).toBeLessThanOrEqual(endedAt + 2)
  const { startedAt } = node.broker.services
  expect(startedAt).toBeGreaterThan(endedAt + 29 * minute)
  expect(["long ago", "lately", "connected"].map((id) => isPresent(session(id), startedAt))).toEqual([
    false,
    true,
    true
  ])
  expect((await ok(node, "GET /sessions?offline_for_seconds=1700")).total).toBe(3)
  for (const next of ["crash", "restart"]) {
    await commit()
    await node[next]()
    expect(["long ago", "lately", "connected"].map((id) => session(id).leftAt)).toEqual([...before, leftAt])
  }
})
