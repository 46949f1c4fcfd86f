// The dry run of a change says which data the change would delete.
import { expect, it, onTestFinished } from "vitest"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { patch } from "./calls.ts"

it("a dry run counts the messages that a change deletes", async () => {
  const cluster = new BrokerCluster(fromToml("[outbound]\nallow = ['127.0.0.1']", { "http.enabled": "false" }))
  onTestFinished(() => cluster.stop())
  const node = await cluster.startOne("a")
  const closed = `127.0.0.1:${await freePort()}`
  const set = {
    "streams.s.filters": "t/#",
    "bridges.b": { addresses: `mqtt://${closed}`, topics: [{ filter: "t/#", qos: 1 }] },
    "sinks.k": { type: "http", url: `http://${closed}/` },
    "message_rules.r": { sql: 'SELECT topic FROM "t/#"', sink: "k" }
  }
  expect(await patch(node, { set })).toMatchObject({ status: 200 })
  const absent = await node.durable("absent")
  await absent.subscribe("t/#", 1)
  await absent.disconnect()
  const old = await node.connect(4, { clientId: "old", clean: false })
  await old.subscribe("t/1", 1)
  await old.disconnect()
  const publisher = await node.connect(5)
  for (const topic of ["t/1", "t/2", "t/3"]) {
    await publisher.publish(topic, "x".repeat(400_000), { qos: 1, retain: true })
  }
  const effects = async (change: object) =>
    (await patch(node, { ...change, dry_run: true })).body.preview.costs.map(({ text }) => text).join("\n")

  expect(await effects({ set: { "streams.s.max_age": "1h", "retain.expiry": "1h", "queue.capacity": 3 } }))
    .not.toMatch(/message/)
  expect(await effects({ set: { "streams.s.max_bytes": "1MiB" } })).toMatch(/^deletes 1 message .* stream s$/)
  expect(await effects({ unset: ["streams.s"] })).toMatch(/may delete 3 messages \(1.1 MiB\) of stream s as they/)
  expect(await effects({ unset: ["bridges.b"] })).toMatch(/^keeps 3 messages .* of bridge b until/)
  expect(await effects({ set: { "bridges.b.topics": [{ filter: "u" }] } })).toBe("")
  expect(await effects({ set: { "bridges.b.topics": [{ filter: "t/#", max_age: "1s" }] } }))
    .toMatch(/^may delete 3 .* bridge b/)
  expect(await effects({ unset: ["message_rules.r"] })).toMatch(/^keeps 3 messages .* of message rule r until/)
  expect(await effects({ set: { "queue.capacity": 2 } })).toMatch(/may delete 3 messages .* in queues above/)
  expect(await effects({ set: { "session.persistent_expiry": "1h" } }))
    .toMatch(/^may delete 1 session whose clients stay away for another 1h\nmay delete 1 message /)
  await expect.poll(() => effects({ set: { "streams.s.max_age": "1s", "retain.expiry": "1s" } }), {
    interval: 400,
    timeout: 30_000
  })
    .toMatch(/deletes 3 messages .* stream s\nmay delete 3 retained messages/)

  await patch(node, { unset: ["bridges.b"] })
  const discard = async (query: string) =>
    (await adminCall(node, "DELETE", `/api/v1/queues/kept/bridge:b?${query}`)).body
  await expect.poll(() => discard("dry_run=true"), { timeout: 30_000 })
    .toMatchObject({ preview: { deletes: 3, needs_confirmation: true } })
  expect(await discard("confirm=nothing")).toMatchObject({ code: "costs_more" })
  expect(await discard("")).toMatchObject({ messages: 3, preview: { deletes: 3 } })
})
