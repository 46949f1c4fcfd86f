// A remembered result must equal the one that a restart would read from the store.
import { describe, expect, it } from "vitest"
import { opened, remember, sealed } from "../../../src/features/messageRules/Envelope.ts"
import { newMap } from "../../../src/features/messageRules/sql/Value.ts"

const binary = Buffer.of(0xff, 0)
const envelopeOf = (fields) => ({ id: "1", clientId: "c", topic: "t", hops: 0, fields })
const withProto = newMap(JSON.parse(`{"__proto__":"a"}`))
const samples = {
  "texts and numbers": { a: "ä\ud800", b: 0.1, c: null, d: false },
  "negative zero": { a: -0 },
  "a large integer": { a: 2n ** 60n },
  "bytes that are UTF-8": { a: Buffer.from("text") },
  "bytes between texts": { a: "/wA=", b: binary, c: "", d: binary },
  "nested bytes": { a: [{ b: "x", c: binary }], d: binary },
  "the name __proto__": withProto,
  "the name __proto__ beside bytes": Object.assign(newMap(withProto), { b: binary })
}

describe("a result", () => {
  it.each(Object.entries(samples))("with %s is the same from memory and from its stored form", (_, fields) => {
    const [stored, kept] = [0, 1].map(() => sealed(envelopeOf(fields), 0, Infinity))
    remember(kept, envelopeOf(fields))
    expect(opened(kept)).toEqual(opened(stored))
    expect(Object.keys(opened(kept).fields)).toEqual(Object.keys(fields))
  })

  it("is not parsed if it is remembered, and has its own copy of bytes", () => {
    const fields = { payload: Buffer.from(binary) }
    const message = sealed(envelopeOf(fields), 0, Infinity)
    remember(message, envelopeOf(fields))
    fields.payload.fill(0)
    message.buffer.fill(0)
    expect(opened(message).fields).toEqual({ payload: binary })
  })
})
