// Seeded requests that open a WebSocket. The parser reads them back however they are cut, and its cost is linear.
import { describe, it } from "@effect/vitest"
import { parseRequest } from "../../../src/broker/http/parseRequest.ts"
import { endOfHead } from "../../../src/base/platform/httpHead.ts"
import { GrowingBytes } from "../../../src/base/std/GrowingBytes.ts"
import { Random } from "../../mqtt/generators.ts"
import { assertCostBelow } from "../../support/cost.ts"
import { growsNoFaster, Steps } from "../../support/countedBytes.ts"
import { assert } from "../../support/quickAssert.ts"

const letters = "abcXYZ019-_"
const textOf = (r: Random, from: string, length: number): string =>
  Array.from({ length }, () => from[r.below(from.length)]).join("")
const blanks = (r: Random): string => textOf(r, " \t", r.below(4))

interface Written {
  readonly bytes: Buffer
  readonly target: string
  readonly headers: ReadonlyArray<readonly [string, string]>
}

const written = (r: Random): Written => {
  const target = `/${textOf(r, `${letters}/?=&`, r.below(20))}`
  const headers = Array.from({ length: r.below(12) }, () => {
    const inner = textOf(r, `${letters} ,:;="\t\u00e4`, r.below(30)).replace(/^[ \t]+|[ \t]+$/g, "")
    return [textOf(r, letters, 1 + r.below(3)), inner] as const
  })
  const lines = headers.map(([name, value]) => `${name}:${blanks(r)}${value}${blanks(r)}\r\n`)
  return { bytes: Buffer.from(`GET ${target} HTTP/1.1\r\n${lines.join("")}\r\n`, "latin1"), target, headers }
}

describe("the request of a WebSocket", () => {
  it("is read as it was written (1,000 runs)", () => {
    for (let seed = 0; seed < 1_000; seed++) {
      const { bytes, headers, target } = written(new Random(seed))
      const request = parseRequest(bytes)
      assert.strictEqual(request?.target, target, `seed ${seed}`)
      for (const [name] of headers) {
        const values = headers.filter(([one]) => one.toLowerCase() === name.toLowerCase()).map(([, value]) => value)
        assert.strictEqual(request?.header(name.toLowerCase()), values.join(", "), `seed ${seed}`)
      }
    }
  })

  it("is collected from chunks of any size (300 runs)", () => {
    for (let seed = 0; seed < 300; seed++) {
      const r = new Random(seed)
      const { bytes } = written(r)
      const collected = new GrowingBytes()
      for (let at = 0; at < bytes.length;) {
        assert.strictEqual(endOfHead(collected.bytes, 0), 0, `seed ${seed}`)
        const size = 1 + r.below(9)
        const before = collected.length
        collected.append(bytes.subarray(at, at + size))
        at += size
        assert.strictEqual(endOfHead(collected.bytes, before), at < bytes.length ? 0 : bytes.length, `seed ${seed}`)
      }
      assert.isTrue(collected.bytes.equals(bytes), `seed ${seed}`)
    }
  })

  it("with one byte changed is read or refused (2,000 runs)", () => {
    for (let seed = 0; seed < 2_000; seed++) {
      const r = new Random(seed)
      const { bytes } = written(r)
      bytes[r.below(bytes.length - 4)] = r.below(256)
      const request = parseRequest(bytes)
      if (request !== undefined) assert.match(request.method, /^[A-Z]+$/, `seed ${seed}`)
    }
  })

  it.each<readonly [string, (size: number) => string]>([
    ["spaces inside a value", (size) => `X: a${" ".repeat(size)}b\r\n`],
    ["spaces before a value", (size) => `X:${" ".repeat(size)}b\r\n`],
    ["spaces behind a value", (size) => `X: b${" ".repeat(size)}\r\n`],
    ["a name that does not end", (size) => `${"x".repeat(size)}\r\n`],
    ["many headers of one name", (size) => "a:b\r\n".repeat(size / 5)],
    ["many headers without a value", (size) => "a:\r\n".repeat(size / 4)],
    ["commas", (size) => `Connection: ${",".repeat(size)}\r\n`]
  ])("%s cost twice the steps for twice the size", (_, lines) => {
    growsNoFaster(8_000, (size) => {
      const steps = new Steps()
      parseRequest(steps.of(Buffer.from(`GET /mqtt HTTP/1.1\r\n${lines(size)}\r\n`)))
      return steps.taken
    })
  })

  it("a byte at a time costs twice the steps for twice the size", () => {
    growsNoFaster(8_000, (size) => {
      const steps = new Steps()
      const collected = new GrowingBytes()
      let store: ArrayBufferLike | undefined
      let copied = 0
      for (let at = 0; at < size; at++) {
        collected.append(Buffer.from("x"))
        const { bytes } = collected
        // Another store: all bytes were copied to it.
        if (bytes.buffer !== store) copied += bytes.length
        store = bytes.buffer
        endOfHead(steps.of(bytes), at)
      }
      return steps.taken + copied
    })
  })

  it("blanks cost no more than letters, strings and expressions included", () => {
    // Time, but only against the same work in the same run: an expression that tries blanks again and again takes 10,000 times as long.
    const head = (filling: string) => Buffer.from(`GET / HTTP/1.1\r\nX: a${filling.repeat(16_000)}b\r\n\r\n`)
    const [letters, blanks] = [head("x"), head(" ")]
    assertCostBelow(200, () => parseRequest(letters), () => parseRequest(blanks))
  })
})
