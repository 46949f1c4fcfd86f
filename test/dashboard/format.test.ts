// The plain functions of the page: names, payloads, and the packets of the test client.
import { assert, it } from "@effect/vitest"
import mqttPacket from "mqtt-packet"
import { invisibleInName, nameFor, shortened, withMarks } from "../../src/dashboard/format/names.ts"
import { contentOf, differences } from "../../src/dashboard/format/payload.ts"
import { publishPacket, readPackets } from "../../src/dashboard/testClient/packets.ts"

it("invisible characters get marks, and long names keep both ends", () => {
  assert.strictEqual(withMarks("a b\0\u2066\u00a0ü"), "a b[U+0000][U+2066][U+00A0]ü")
  assert.strictEqual(shortened("sensor-0000000017", 8), "sens…017")
  assert.isTrue(shortened("😀".repeat(20), 10).isWellFormed())
})

it("only the spaces at the ends of a name are marked, and a proposed name keeps its letters", () => {
  assert.strictEqual("  a b\u200b ".replace(invisibleInName, "_"), "__a b__")
  assert.deepStrictEqual(["sensors/küche 1", "Café/+/Größe"].map(nameFor), ["sensors_kueche_1", "cafe_groesse"])
})

it("the bytes of a payload decide how it is shown", () => {
  const kinds = {
    "": "empty",
    "21.5": "number",
    "1e999": "text",
    "[1]": "json",
    '{"id":12345678901234567890}': "json",
    '{"id":1234567890123456.75}': "text",
    "<svg/>": "text",
    "\xff\x01": "binary",
    "\x89PNG\r\n\x1a\n": "image"
  }
  for (const [bytes, kind] of Object.entries(kinds)) {
    assert.strictEqual(contentOf(Buffer.from(bytes, "latin1")).kind, kind, bytes)
  }
  assert.deepStrictEqual(contentOf(Buffer.from("aü").subarray(0, 2), true), { kind: "text", text: "a" })
  assert.deepStrictEqual(contentOf(Buffer.from("[12345678901234567891]")).value, [12345678901234567891n])
  const [before, after] = [`{"a":{"b":1},"c":2,"d":3}`, `{"a":{"b":5},"c":2}`].map((text) =>
    contentOf(Buffer.from(text))
  )
  assert.deepStrictEqual(differences(before, after), [{ path: "a.b", from: 1, to: 5 }, {
    path: "d",
    from: 3,
    to: undefined
  }])
})

it("the test client writes a PUBLISH as mqtt-packet does, and reads it wherever it is cut", () => {
  const message = { topic: "ä/b", payload: "x".repeat(200), qos: 2, retain: true }
  const properties = {
    messageExpiryInterval: 70_000,
    responseTopic: "r",
    correlationData: Buffer.from("ü"),
    userProperties: { unit: "°C" }
  }
  const bytes = publishPacket(258, {
    ...message,
    responseTopic: "r",
    correlationData: "ü",
    expirySeconds: 70_000,
    userProperties: [["unit", "°C"]]
  })
  assert.deepStrictEqual([...bytes], [
    ...mqttPacket.generate({ cmd: "publish", messageId: 258, properties, ...message }, { protocolVersion: 5 })
  ])
  for (let cut = 0; cut < bytes.length; cut++) {
    const { packets, rest } = readPackets(Uint8Array.from([...bytes, ...bytes.subarray(0, cut)]))
    assert.deepStrictEqual([packets.length, rest.length, packets[0].payload.length], [1, cut, 200])
    assert.deepInclude(packets[0], {
      topic: "ä/b",
      identifier: 258,
      properties: [["message_expiry_interval", "70000"], ["response_topic", "r"], ["correlation_data", "ü"], [
        "unit",
        "°C"
      ]]
    })
  }
})
