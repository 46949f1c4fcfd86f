// Whom a preface makes the client, by where its proxy is: only a client on this machine may have a loopback address.
import { assert, describe, it } from "@effect/vitest"
import { readProxyHeader } from "../../../src/broker/listener/proxyHeader.ts"
import { PrefaceReader } from "../../../src/base/platform/Preface.ts"
import { InputError } from "../../../src/base/std/InputError.ts"

const clientOf = (header: string, proxyAddress: string): string | undefined => {
  const preface = { read: readProxyHeader, timeoutMillis: 60_000, maxWaiting: 1, onFailed: () => {} }
  const read = new PrefaceReader(preface, proxyAddress, () => {}).push(Buffer.from(header))
  if (read === undefined || read instanceof InputError) throw new Error(`read as ${read?.reason}`)
  return read.client?.address
}

describe("the client behind a PROXY header", () => {
  it.each<readonly [string, string, string | undefined]>([
    ["PROXY TCP4 192.0.2.7 192.0.2.1 1 1\r\n", "127.0.0.1", "192.0.2.7"],
    ["PROXY TCP4 192.0.2.7 192.0.2.1 1 1\r\n", "192.0.2.9", "192.0.2.7"],
    ["PROXY TCP4 127.0.0.1 127.0.0.1 1 1\r\n", "::1", "127.0.0.1"],
    ["PROXY TCP4 127.0.0.1 127.0.0.1 1 1\r\n", "192.0.2.9", undefined],
    ["PROXY TCP6 ::1 ::1 1 1\r\n", "192.0.2.9", undefined],
    ["PROXY UNKNOWN\r\n", "127.0.0.1", "0.0.0.0"],
    ["PROXY UNKNOWN\r\n", "::ffff:127.0.0.1", "0.0.0.0"],
    ["PROXY UNKNOWN\r\n", "192.0.2.9", undefined]
  ])("%j from %s: %s", (header, proxyAddress, address) => {
    assert.strictEqual(clientOf(header, proxyAddress), address)
  })
})
