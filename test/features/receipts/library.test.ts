// Receipts and requests in the library.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { make } from "../../../src/library/effect.ts"
import { ownReceipts } from "../../../src/library/ownReceipts.ts"
import { connect, failureOf, start } from "../../library/withBroker.ts"

it("messages keep their order with those of publish, and skip onMessage", async () => {
  const asked: Array<string> = []
  const broker = await start({ onMessage: ({ topic }) => void asked.push(topic) })
  const device = await connect(broker.url, { clientId: "gate" })
  await device.subscribeAsync("cmd", { qos: 1 })
  const [, reply, receipt] = [
    broker.publish("cmd", 1),
    broker.request("cmd", 2, { replyTopic: "stat", timeoutMillis: 60_000 }),
    broker.publishWithReceipt("cmd", 3, { waitMillis: 60_000 }),
    broker.publish("cmd", 4)
  ] as const
  assert.deepStrictEqual(await device.received.first(4), ["cmd 1", "cmd 2", "cmd 3", "cmd 4"])
  await device.publishAsync("stat", Buffer.from([0xff, 0]))
  assert.deepStrictEqual([...(await reply).payload], [0xff, 0])
  const { id, receivers, status } = await receipt
  assert.deepStrictEqual([status, receivers[0]?.name], ["acknowledged", "gate"])
  assert.deepStrictEqual(await broker.receipt(id), await receipt)
  assert.isUndefined(await broker.receipt("r-none"))
  assert.deepStrictEqual(asked, ["stat"])
})

it("the program can reply to itself, and each of many requests gets its own reply", async () => {
  const broker = await start()
  broker.subscribe("double", (message) => {
    const { correlationData, responseTopic } = message.properties
    return broker.publish(responseTopic!, Number(message.text()) * 2, { properties: { correlationData } })
  })
  const options = { properties: { responseTopic: "doubled" }, timeoutMillis: 60_000 }
  const numbers = Array.from({ length: 200 }, (_, index) => index)
  const replies = await Promise.all(numbers.map((one) => broker.request("double", one, options)))
  assert.deepStrictEqual(replies.map((one) => Number(one.text())), numbers.map((one) => one * 2))
})

it("wrong arguments publish nothing, and close ends each wait", async () => {
  const broker = await start()
  const device = await connect(broker.url, { customHandleAcks: () => {} })
  await device.subscribeAsync("cmd", { qos: 1 })
  for (
    const options of [{ matchField: "id" }, { replyTopic: "a#" }, { timeoutMillis: 0 }, { retain: true }, { wait: 1 }]
  ) {
    assert.instanceOf(await failureOf(broker.request("cmd", "wrong", options)), TypeError)
  }
  const seen: Array<string> = []
  broker.subscribe("cmd", (message) => seen.push(message.text()))
  const request = failureOf(broker.request("cmd", "a", { timeoutMillis: 3_600_000 }))
  const receipt = broker.publishWithReceipt("cmd", "b", { waitMillis: 3_600_000 })
  await broker.publish("cmd", "c")
  await broker.close()
  assert.deepStrictEqual([(await request).code, (await receipt).status, seen], ["closed", "waiting", ["a", "b", "c"]])
})

it.live("a time-out is a failure with the receipt", () =>
  Effect.gen(function* () {
    const broker = yield* make()
    const { id } = yield* broker.publishWithReceipt("cmd", "")
    assert.strictEqual((yield* broker.receipt(id))?.status, "no_subscribers")
    const { code, receipt } = yield* Effect.flip(broker.request("cmd", "", { timeoutMillis: 500 }))
    assert.deepStrictEqual([code, receipt?.status], ["no_reply", "no_subscribers"])
  }))

it("a build without the feature rejects each call", async () => {
  const own = ownReceipts({ receipts: undefined, isClosing: () => false } as Parameters<typeof ownReceipts>[0])
  for (const call of [() => own.request("a", ""), () => own.receipt("a"), () => own.publishWithReceipt("a", "")]) {
    assert.strictEqual((await failureOf(call())).code, "unsupported")
  }
})
