import { expect, it } from "vitest"
import { messageDigest } from "../../../src/broker/connection/publish/messageDigest.ts"
import { Message } from "../../../src/mqtt/Message.ts"

const digestOf = (payload: Uint8Array | string, topic = "t", retain = false) =>
  messageDigest(Message.make({ topic, payload, qos: 2, retain, publisher: "", properties: null, now: 0 }))

it("the digest of a message depends on each byte of its payload, on its length, its topic and RETAIN", () => {
  const digests = [digestOf(""), digestOf("", "u"), digestOf("", "t", true)]
  for (const length of [1, 2, 3, 4, 5, 63, 511, 512, 2_001]) {
    const payload = new Uint8Array(length)
    digests.push(digestOf(payload), ...Array.from(payload, (_, at) => digestOf(payload.with(at, 1))))
  }
  expect(new Set(digests).size).toBe(digests.length)
})

it("digests stay as stores have them", () => {
  expect([digestOf("hello"), digestOf("x".repeat(600))]).toMatchInlineSnapshot(`
    [
      1097298570,
      821697191,
    ]
  `)
})
