// The one way into the broker: which steps a message passes, what ends its way, and what the publisher is told.
import { assert, describe, it } from "@effect/vitest"
import { Message } from "../../../src/mqtt/Message.ts"
import { ReasonCode } from "../../../src/mqtt/ReasonCode.ts"
import { later } from "../../../src/broker/publish/publish.ts"
import { AckMode, brokerSource } from "../../../src/broker/publish/Source.ts"
import { Forward } from "../../../src/broker/router/RemoteRoutes.ts"
import { decision, fakePublish, SlowRules, sourceOf } from "./fakes.ts"

const message = (topic: string, options: Partial<Parameters<typeof Message.make>[0]> = {}): Message =>
  Message.make({
    topic,
    payload: Buffer.from("x"),
    qos: 1,
    retain: false,
    publisher: "p",
    properties: null,
    now: 0,
    ...options
  })

const invalidText = { payload: Buffer.of(0xff), properties: { payloadFormatIndicator: 1 } } as const

describe("publish", () => {
  it("asks the access rules, then retains, then delivers here, then on other nodes", () => {
    const { publish, steps } = fakePublish({
      remote: {
        publish: ({ topic }) => {
          steps.push(`other nodes ${topic}`)
          return { receivers: 2, forward: null }
        }
      }
    })
    const permissions = {
      ...sourceOf().permissions!,
      publish: (topic: string) => {
        steps.push(`access ${topic}`)
        return decision(true)
      }
    }
    const result = publish(message("m/t", { retain: true }), sourceOf({ permissions, mountpoint: "m/" }))
    assert.deepStrictEqual(steps, ["access t", "retain m/t", "router m/t", "other nodes m/t"])
    assert.strictEqual(result.receivers, 3)
    assert.strictEqual(result.reasonCode, ReasonCode.Success)
  })

  it("a message that the access rules refuse is neither retained nor delivered, and the result names the rule", () => {
    const { publish, steps } = fakePublish()
    const refused = decision(false)
    const permissions = { ...sourceOf().permissions!, publish: () => refused }
    const result = publish(message("t", { retain: true }), sourceOf({ permissions }))
    assert.strictEqual(result.reasonCode, ReasonCode.NotAuthorized)
    assert.strictEqual(result.denied, refused)
    assert.deepStrictEqual(steps, [])
  })

  it("only the broker itself publishes under $SYS, and the retainer does not count these messages", () => {
    const { counters, publish, steps } = fakePublish({ receivers: 0 })
    assert.strictEqual(publish(message("$SYS/x"), sourceOf()).reasonCode, ReasonCode.NotAuthorized)
    publish(message("$SYS/x", { retain: true }), brokerSource)
    publish(message("$SYS/y"), { ...brokerSource, isLocal: true })
    assert.deepStrictEqual(steps, ["router $SYS/x", "here $SYS/y"])
    assert.strictEqual(counters.messages_no_subscribers_total, 0)
  })

  it("nothing is done with a message while a step has yet to respond", () => {
    const { publish, steps } = fakePublish()
    const permissions = new SlowRules()
    const source = sourceOf({ permissions })
    assert.strictEqual(publish(message("t", { retain: true }), source), later)
    assert.deepStrictEqual(steps, [])
    permissions.respond("t")
    assert.strictEqual(publish(message("t"), source).receivers, 1)
  })

  it("the result says which batch of the store has what the steps recorded", () => {
    const { journal, on, publish } = fakePublish()
    journal.batch = 7
    assert.strictEqual(publish(message("t"), sourceOf()).wait.batch, 0)
    assert.strictEqual(publish(message("t", { retain: true }), sourceOf()).wait.batch, 7)
    assert.strictEqual(publish(message("t"), sourceOf()).wait.batch, 0)
    on.deliver = () => void journal.record()
    assert.strictEqual(publish(message("t"), sourceOf()).wait.batch, 7)
  })

  it("the result says which other nodes have to respond, and forgets it with the next message", () => {
    const forwards = [new Forward(), null, new Forward()]
    const { publish } = fakePublish({
      remote: { publish: () => ({ receivers: 1, forward: forwards.shift() ?? null }) }
    })
    const first = publish(message("t"), sourceOf())
    assert.isTrue(first.wait.involvesOtherNodes)
    const second = publish(message("t"), sourceOf())
    assert.isFalse(second.wait.involvesOtherNodes)
    // One object for all messages: the packet path allocates none.
    assert.strictEqual(first, second)
    assert.isTrue(publish(message("t"), sourceOf()).wait.involvesOtherNodes)
    assert.isFalse(publish(message("t"), sourceOf({ isLocal: true })).wait.involvesOtherNodes)
  })

  it("QoS 2 messages go to the store before they go to other nodes where their own publisher is durable, whoever published before", () => {
    const stored: Array<boolean> = []
    const { publish } = fakePublish({
      remote: {
        publish: (_, storeFirst) => {
          stored.push(storeFirst)
          return { receivers: 1, forward: null }
        }
      }
    })
    const durable = sourceOf({ isDurable: true })
    publish(message("t", { qos: 2 }), durable)
    publish(message("t", { qos: 2 }), sourceOf())
    publish(message("t", { qos: 1 }), durable)
    publish(message("t", { qos: 2 }), durable)
    assert.deepStrictEqual(stored, [true, false, false, true])
  })

  it("a message without a subscriber is counted and gets 0x10", () => {
    const { counters, publish } = fakePublish({ receivers: 0 })
    assert.strictEqual(publish(message("t"), sourceOf()).reasonCode, ReasonCode.NoMatchingSubscribers)
    assert.strictEqual(counters.messages_no_subscribers_total, 1)
  })

  it("a retained message that the retainer cannot take is delivered all the same, and counted", () => {
    const { counters, publish, retainer, steps } = fakePublish()
    retainer.isFull = true
    assert.strictEqual(publish(message("t", { retain: true }), sourceOf()).reasonCode, ReasonCode.Success)
    assert.deepStrictEqual(steps, ["retain t", "router t"])
    assert.strictEqual(counters.retained_rejected_total, 1)
  })

  it("limits refuse a message only where its publisher can be told", () => {
    const reached = () => {
      const parts = fakePublish()
      parts.retainer.limit = "retain.max_messages"
      return parts
    }
    const retained = { retain: true } as const
    const ackModes = [AckMode.None, AckMode.Acknowledgement, AckMode.ReasonCode]
    const codes = (options: Partial<Parameters<typeof Message.make>[0]>) =>
      ackModes.map((ackMode) => reached().publish(message("t", options), sourceOf({ ackMode })).reasonCode)
    assert.deepStrictEqual(codes(retained), [0, 0, ReasonCode.QuotaExceeded])
    assert.deepStrictEqual(codes({ ...retained, qos: 0 }), [0, 0, 0])
    assert.deepStrictEqual(codes(invalidText), [0, 0, ReasonCode.PayloadFormatInvalid])
    const { counters, log, publish, steps } = reached()
    publish(message("t", retained), sourceOf())
    assert.deepStrictEqual([counters.messages_refused_total, counters.quota_exceeded_total], [1, 1])
    assert.deepStrictEqual(log, ["retained message refused"])
    assert.deepStrictEqual(steps, [])
  })

  it("while the store takes nothing, what has to be stored is refused, and everything else goes on", () => {
    const { journal, publish } = fakePublish()
    const codes = () =>
      [
        message("t", { retain: true }),
        message("t", { retain: true, payload: Buffer.alloc(0) }),
        message("t", { retain: true, qos: 0 }),
        message("t")
      ].map((one) => publish(one, sourceOf({ ackMode: AckMode.Acknowledgement })).reasonCode)
    journal.failing = {}
    assert.deepStrictEqual(codes(), [ReasonCode.QuotaExceeded, ReasonCode.QuotaExceeded, 0, 0])
    journal.failing = null
    journal.admission.isOverQuota = true
    // An empty retained message makes room.
    assert.deepStrictEqual(codes(), [ReasonCode.QuotaExceeded, 0, 0, 0])
  })
})
