// The dry run of a change says which data the change would delete.
import { expect, it, onTestFinished } from "vitest"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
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
  const publisher = await node.connect(5)
  for (const topic of ["t/1", "t/2", "t/3"]) {
    await publisher.publish(topic, "x".repeat(400_000), { qos: 1, retain: true })
  }
  const effects = async (change: object) =>
    (await patch(node, { ...change, dry_run: true })).body.nodes[0].effects.join("\n")

  expect(await effects({ set: { "streams.s.max_age": "1h", "retain.expiry": "1h", "queue.capacity": 3 } }))
    .not.toMatch(/message/)
  expect(await effects({ set: { "streams.s.max_bytes": "1MiB" } })).toMatch(/deletes up to 1 message .* stream s/)
  expect(await effects({ unset: ["streams.s"] })).toMatch(/3 messages \(1.1 MiB\) of stream s are deleted/)
  expect(await effects({ unset: ["bridges.b"] })).toMatch(/keeps 3 messages .* bridge b until it returns/)
  expect(await effects({ set: { "bridges.b.topics": [{ filter: "u" }] } })).not.toMatch(/deletes/)
  expect(await effects({ set: { "bridges.b.topics": [{ filter: "t/#", max_age: "1s" }] } }))
    .toMatch(/deletes up to 3 .* bridge b/)
  expect(await effects({ unset: ["message_rules.r"] })).toMatch(/keeps 3 messages .* message rule r/)
  expect(await effects({ set: { "queue.capacity": 2 } })).toMatch(/leaves 1 queue with 3 messages/)
  await expect.poll(() => effects({ set: { "streams.s.max_age": "1s", "retain.expiry": "1s" } }), {
    interval: 400,
    timeout: 30_000
  })
    .toMatch(/deletes 3 messages .* stream s\ndeletes at least 3 retained messages/)
})
