// The dead letters of a Kafka source in the list of all dead letters. It needs no Kafka.
import { createServer } from "node:net"
import { expect, it, onTestFinished } from "vitest"
import { KafkaSourcesService } from "../../../../src/features/kafka/source/KafkaSourcesService.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { list, messagesOf, prefix, receiver, resend, rows, start, take } from "../../deadLetters/support.ts"

it("the dead letters of a source are shown with their records, resent and discarded", async () => {
  const server = createServer((socket) => socket.destroy())
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  const node = await start(`[kafka_sources.s]
    brokers = ["127.0.0.1:${server.address().port}"]
    topic = "orders"
    start_wait = "0s"
    publish_topic = "t/\${key}"`)
  const reader = await receiver(node, { qos: 1 })
  const { letters } = node.broker.extensions.get(KafkaSourcesService).get("s")
  const recordOf = (key: string) => ({ timestamp: 5, key: Buffer.from(key), value: Buffer.from("on"), headers: [] })
  for (const [offset, record] of [recordOf("1"), recordOf("#"), undefined].entries()) {
    const place = { clusterId: "c", topic: "orders", partition: 0, offset }
    letters.add({ id: `orders/0/${offset}/5`, at: Date.now(), reason: "no", ...place, record })
  }
  const [{ id, ...entry }] = await list(node)
  expect(entry).toMatchObject({ kind: "kafka_source", receiver: "s", reason: "refused", messages: 3 })
  const [first, , last] = await messagesOf(node, id)
  expect(first).toMatchObject({ topic: "orders", error: "no" })
  expect([first, last].map(({ payload }) => JSON.parse(payload))).toEqual([
    { key: "1", value: "on", headers: [], timestamp: 5, partition: 0, offset: 0 },
    { partition: 0, offset: 2 }
  ])
  expect(await resend(node, id, "dry_run=true")).toMatchObject({ resent: 2 })
  expect(await resend(node, id)).toMatchObject({ resent: 1 })
  expect(await take(reader, 1)).toEqual(["on"])
  await adminCall(node, "DELETE", `${prefix}/${id}?messages=${last.id}`)
  expect(await rows(node)).toEqual(["s refused 1"])
})
