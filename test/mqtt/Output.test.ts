import { assert, describe, it } from "@effect/vitest"
import { Output } from "../../src/mqtt/Output.ts"

describe("Output", () => {
  it("appends after the existing bytes", () => {
    const out = new Output(16)
    out.append(Buffer.from("xabcx"), 1, 4)
    out.append(Buffer.from("def"), 0, 3)
    assert.strictEqual(out.buffer.toString("latin1", 0, out.position), "abcdef")
  })

  it("reserve keeps the buffer as long as the bytes fit", () => {
    const out = new Output(16)
    const { buffer } = out
    out.position = 10
    out.reserve(6)
    assert.strictEqual(out.buffer, buffer)
    out.reserve(7)
    assert.notStrictEqual(out.buffer, buffer)
    assert.strictEqual(out.position, 0)
    assert.isTrue(out.buffer.length >= 7)
  })

  it("reserve makes room for more bytes than the buffer has", () => {
    const out = new Output(16)
    out.append(Buffer.alloc(100_000, 7), 0, 100_000)
    assert.strictEqual(out.position, 100_000)
    assert.strictEqual(out.buffer[99_999], 7)
  })

  it("clear reuses the memory, unless one tick made the buffer huge", () => {
    const out = new Output(16)
    out.append(Buffer.from("abc"), 0, 3)
    const { buffer } = out
    out.clear()
    assert.strictEqual(out.position, 0)
    assert.strictEqual(out.buffer, buffer)
    out.reserve(100_000)
    out.clear()
    assert.strictEqual(out.buffer.length, 16)
  })

  it("copies ranges of every length correctly", () => {
    const source = Buffer.from(Array.from({ length: 200 }, (_, i) => i))
    for (let length = 0; length <= 200; length++) {
      const out = new Output(256)
      out.position = 3
      out.append(source, 200 - length, 200)
      assert.strictEqual(out.position, 3 + length)
      assert.isTrue(out.buffer.subarray(3, 3 + length).equals(source.subarray(200 - length)))
    }
  })
})
