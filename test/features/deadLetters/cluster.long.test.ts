// Dead letters across nodes. The simulator adds crashes, and the contract of state adds adoptions.
import { Effect } from "effect"
import { expect, it } from "vitest"
import { adminCall } from "../../support/adminCall.ts"
import {
  list,
  messagesOf,
  missByCleanStart,
  payloadsOf,
  prefix,
  publishAll,
  receiver,
  resend,
  rows,
  sleeper,
  startCluster,
  take,
  untilRows
} from "./support.ts"

it("are listed on each node, and are resent to a session on another one", async () => {
  const [cluster, a, b, c] = await startCluster("a", "b", "c")
  await sleeper(a)
  await publishAll(a, ["1", "2"], { qos: 2 })
  const client = await receiver(b, { clean: true })
  await cluster.settled()
  await untilRows(c, "ingest clean_start 2")
  const [{ id, node }] = await list(c)
  expect([node, await payloadsOf(c, id)]).toEqual(["a", ["1", "2"]])
  expect(await resend(c, id, "dry_run=true")).toEqual({ resent: 2 })
  expect(await resend(c, id)).toEqual({ resent: 2 })
  expect([await take(client, 2), await rows(c)]).toEqual([["1", "2"], []])
})

it("stay without a doubt if the other node does not take them", async () => {
  const [, a, b] = await startCluster("a", "b")
  await sleeper(a)
  await publishAll(a, ["1"], { qos: 2 })
  await sleeper(b, { clean: true, qos: 0 })
  const [{ id }] = await list(a)
  expect(await resend(a, id)).toEqual({ resent: 0, qos_0: 1 })
  expect(await messagesOf(a, id)).toMatchObject([{ payload: "1", in_doubt: false }])
})

it("are not made by a session that moves", async () => {
  const [, a, b] = await startCluster("a", "b")
  await sleeper(a)
  await publishAll(a, ["1"])
  expect(await take(await receiver(b, { filter: null }), 1)).toEqual(["1"])
  await sleeper(a, { clean: true })
  expect(await rows(a)).toEqual([])
})

it("of many receivers move side by side, each in its order", async () => {
  const [, a, b] = await startCluster("a", "b")
  const clientIds = Array.from({ length: 50 }, (_, index) => `meter-${index}`)
  for (const payload of ["1", "2"]) {
    for (const clientId of clientIds) await sleeper(a, { clientId, clean: true })
    await publishAll(a, [payload])
  }
  for (const clientId of clientIds) await sleeper(a, { clientId, clean: true })
  expect(await Effect.runPromise(a.broker.clusteredNode.leave([]))).toEqual([])
  const moved = await Promise.all((await list(b)).map(({ id }) => payloadsOf(b, id)))
  expect(moved).toEqual(clientIds.map(() => ["1", "2"]))
})

it("move with a node that leaves, and keep their order, age and doubts", async () => {
  const [, a, b] = await startCluster("a", "b")
  const first = await receiver(a)
  await publishAll(a, ["in flight"], { qos: 2 })
  await first.receive("publish")
  await first.disconnect()
  await publishAll(a, ["1"], { qos: 2 })
  await sleeper(a, { clean: true })
  const { since } = await missByCleanStart(a, ["2"])
  expect(await Effect.runPromise(a.broker.clusteredNode.leave([]))).toEqual([])
  const [moved, ...others] = await list(b)
  expect([others, moved.messages]).toEqual([[], 3])
  expect(moved.since).toBeCloseTo(since, -4)
  expect((await messagesOf(b, moved.id)).map(({ in_doubt, payload }) => `${payload} ${in_doubt}`))
    .toEqual(["in flight true", "1 false", "2 false"])
  expect((await adminCall(b, "DELETE", `${prefix}/${moved.id}`)).body.messages).toBe(3)
})
