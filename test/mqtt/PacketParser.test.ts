import { assert, describe, it } from "@effect/vitest"
import { writeToStream } from "mqtt-packet"
import { ByteReader } from "../../src/mqtt/ByteReader.ts"
import { encodeUnsuback } from "../../src/mqtt/encodeControl.ts"
import { parsePacket } from "../../src/mqtt/PacketParser.ts"
import { bytes, frame } from "../support/bytes.ts"
import { refuses } from "./codec.ts"

describe("parsePacket", () => {
  const subscribe = (version: 3 | 4 | 5): Buffer => frame(0x82, "00 07", version === 5 ? "00" : "", '"a" 01')

  const bad: ReadonlyArray<[string, Buffer]> = [
    ["bytes that mqtt-packet refuses", frame(0x82, "00 07", '00 "a" ff')],
    ["half a packet", bytes("82 20 00 07")],
    ["another packet than was asked for", bytes("c0 00")],
    ["nothing", Buffer.alloc(0)]
  ]
  for (const [name, data] of bad) {
    it(`${name}: throws a ProtocolError, which does not affect the next packet`, () => {
      for (const version of [3, 4, 5] as const) {
        refuses(() => parsePacket(version, "subscribe", data), 0x81, "MQTT5-4.13.1")
        const packet = parsePacket(version, "subscribe", subscribe(version))
        assert.deepStrictEqual([packet.messageId, packet.subscriptions[0]?.topic], [7, "a"])
      }
    })
  }

  it("a CONNECT of any version does not affect the parsers of the versions, even if it was refused", () => {
    for (const version of [5, 4, 3] as const) {
      refuses(() => parsePacket(1, "connect", frame(0x10, '"MQTT" 05 03')), 0x81, "MQTT5-4.13.1")
      assert.strictEqual(parsePacket(4, "subscribe", subscribe(4)).subscriptions.length, 1)
      assert.strictEqual(parsePacket(5, "subscribe", subscribe(5)).subscriptions.length, 1)
      const connect = frame(
        0x10,
        version === 3 ? '"MQIsdp"' : '"MQTT"',
        version,
        "02 00 00",
        version === 5 ? "00" : "",
        '"c"'
      )
      assert.strictEqual(parsePacket(1, "connect", connect).protocolVersion, version)
    }
  })

  it("mqtt-packet builds no cache of 65,536 buffers", () => {
    encodeUnsuback(1, [0], 5)
    assert.isFalse(writeToStream.cacheNumbers)
  })
})

describe("ByteReader.binary", () => {
  it("returns a copy with its own memory", () => {
    const source = bytes('"abc"')
    const copy = new ByteReader(source, 0, source.length).binary()
    source.fill(0)
    assert.deepStrictEqual(copy, new Uint8Array([0x61, 0x62, 0x63]))
  })
})
