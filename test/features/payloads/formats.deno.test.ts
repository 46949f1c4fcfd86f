// The decoders and the check of a schema, without a broker. reference/make.py has made the payloads.
import { Effect, Result } from "effect"
import { readFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { readJson } from "../../../src/base/platform/json/readJson.ts"
import { writeJson } from "../../../src/base/platform/json/writeJson.ts"
import { decodeAs } from "../../../src/broker/publish/decodePayload.ts"
import { declare } from "../../../src/features/payloads/formats/Declared.ts"
import { TopicFormats } from "../../../src/features/payloads/TopicFormats.ts"

const file = (name: string) => ({ name, text: readFileSync(new URL(`reference/${name}`, import.meta.url), "utf8") })
const plant = [file("reading.proto"), file("common.proto")]
const rows: Array<[string, string, string]> = JSON.parse(file("payloads.json").text)

const tryDeclare = (format, more = {}) =>
  Effect.runPromise(Effect.result(declare({ format, message: "", proto: [], ...more })))
const declared = async (format, more = {}) =>
  Result.getOrThrow(
    await tryDeclare(format, { ...format === "protobuf" && { proto: plant, message: "Reading" }, ...more })
  )
const errorOf = async (format, more) => (await tryDeclare(format, more)).failure

const message = (payload: Buffer | string) => ({ topic: "t", payload: Buffer.from(payload), retain: false })
const hex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex")
const decode = async (format, payload: Buffer, more = {}) => {
  const { error, value } = decodeAs((await declared(format, more)).format, message(payload))
  return error ?? writeJson(value)
}

describe.each(["cbor", "msgpack", "protobuf"])("the format %s", (format) => {
  const own = rows.filter(([name]) => name === format)

  it("reads the payloads of the library for Python as that does", async () => {
    expect(own.length).toBeGreaterThan(20)
    for (const [, payload, json] of own) {
      expect(readJson(await decode(format, hex(payload))), json).toEqual(readJson(json))
    }
  })

  it("gives a value or an error for each cut and each changed byte", async () => {
    const { format: decoder } = await declared(format)
    let errors = 0
    for (const bytes of own.slice(0, 12).map(([, payload]) => hex(payload))) {
      for (let at = 0; at < bytes.length; at++) {
        const cut = decodeAs(decoder, message(bytes.subarray(0, at)))
        if (format !== "protobuf") expect(cut).toHaveProperty("error")
        const changed = decodeAs(decoder, message(Buffer.from(bytes.with(at, (at * 37 + bytes[at] + 1) % 256))))
        if ("error" in changed) errors++
        else expect(readJson(writeJson(changed.value))).not.toBeInstanceOf(Error)
      }
    }
    expect(errors).toBeGreaterThan(10)
  })

  it("refuses a payload above 1 MiB", async () => {
    expect(await decode(format, Buffer.alloc(2 ** 20 + 1))).toBe("it is larger than 1 MiB")
  })
})

describe("CBOR", () => {
  it.each([
    ["5f 42 0102 43 030405 ff", `"AQIDBAU="`],
    ["7f 65 7374726561 64 6d696e67 ff", `"streaming"`],
    ["f9 3e00", "1.5"],
    ["f7", "null"],
    ["d9d9f7 01", "1"],
    ["a1 69 5f5f70726f746f5f5f 01", `{"__proto__":1}`],
    ["01 02", "bytes follow its end at byte 1"],
    ["a1 61 61 81 62 c328", "payload.a: invalid UTF-8 in text string"],
    ["a1 80 01", "a key is a list, a map or a tag"],
    ["82 01 ff", "payload[2]: a break stands where a value is expected"],
    ["9a ffffffff", "not enough data"],
    [`${"81".repeat(50_000)}01`, "it is nested deeper than 32 levels"],
    [`${"c6".repeat(50_000)}01`, "it is nested deeper than 32 levels"],
    [`9f${"00".repeat(100_001)}ff`, "it has more than 100000 values"]
  ].map(([payload, result]) => [payload.slice(0, 30), result, payload]))(
    "reads %s as %s",
    async (_, result, payload) => {
      expect(await decode("cbor", hex(payload))).toBe(result)
    }
  )
})

describe("MessagePack", () => {
  it.each([
    ["81 a1 61 a2 c328", "payload.a: a string is not UTF-8"],
    [`${"91".repeat(40)}01`, "it is nested deeper than 32 levels"],
    [`92${`dc ffff ${"00".repeat(65_535)}`.repeat(2)}`, "it has more than 100000 values"],
    ["c7 0c ff 00000000 7fffffffffffffff", "the timestamp is not within the years 0 to 9999"]
  ].map(([payload, result]) => [payload.slice(0, 30), result, payload]))(
    "reads %s as %s",
    async (_, result, payload) => {
      expect(await decode("msgpack", hex(payload))).toBe(result)
    }
  )
})

describe("Protobuf", () => {
  const legacy = { proto: [file("legacy.proto")], message: "" }

  it("leaves out an absent field of proto2, and refuses a message without a required one", async () => {
    expect(await decode("protobuf", hex("0805"), legacy)).toBe(`{"id":5,"values":[]}`)
    expect(await decode("protobuf", hex("1005"), legacy)).toBe("missing required 'id'")
  })

  it("skips a field of a later schema, and refuses a known one of another type", async () => {
    expect(await decode("protobuf", hex("0805 7801"), legacy)).toBe(`{"id":5,"values":[]}`)
    expect(await decode("protobuf", hex("0805"))).toBe("payload.temp: it is not of the type float")
  })

  it("takes the last member of a oneof", async () => {
    const value = JSON.parse(await decode("protobuf", hex("b201 01 61 b801 02")))
    expect([value.text, value.code]).toEqual([undefined, 2])
  })

  it("refuses a message that is too deep, or whose defaults are too many", async () => {
    let place = Buffer.alloc(0)
    for (let level = 0; level < 40; level++) place = Buffer.from([0x12, place.length, ...place])
    expect(await decode("protobuf", place, { message: "plant.Place" })).toBe("it is nested deeper than 32 levels")
    expect(await decode("protobuf", hex("920100".repeat(60_000)))).toBe("it has more than 100000 values")
  })

  it("needs no file for an import whose types it does not use", async () => {
    const text = `syntax = "proto3"; import "nanopb.proto"; message A { string s = 1 [(nanopb).max_size = 20]; }`
    expect(await decode("protobuf", hex("0a0141"), { proto: [{ name: "a", text }], message: "" })).toBe(`{"s":"A"}`)
  })

  it("says what is wrong with its files", async () => {
    expect(await errorOf("protobuf", { proto: plant })).toEqual({
      key: "message",
      message: expect.stringContaining("plant.Reading")
    })
    expect((await errorOf("protobuf", { proto: [plant[0]] })).message).toMatch(/Place.*List the imported files too/)
    const broken = [{ name: "a.proto", text: "message A {\n optional int32 x 1; }" }]
    expect((await errorOf("protobuf", { proto: broken })).message).toMatch(/^a\.proto: .*line 2/)
  })
})

describe("a JSON Schema", () => {
  const schemaOf = (schema: object) => ({ schema: { name: "s.json", text: JSON.stringify(schema) } })
  const check = async (schema: object, payload: unknown) =>
    (await declared("json", schemaOf(schema))).check(
      message(typeof payload === "string" ? payload : JSON.stringify(payload))
    )

  it.each([
    [{ required: ["temp"] }, {}, "payload.temp is missing"],
    [{ required: ["constructor"] }, {}, "payload.constructor is missing"],
    [{ additionalProperties: false }, { x: 1 }, "payload.x is not allowed"],
    [{ items: { properties: { "a/b": { maximum: 8 } } } }, [{}, { "a/b": 9 }], "payload[2].a/b must be <= 8"],
    [{ anyOf: [{ type: "null" }, { properties: { a: { type: "number" } } }] }, { a: "" }, "payload.a must be number"],
    [{ multipleOf: 0.1 }, 0.3, undefined],
    [{ items: { type: "integer" } }, "[18446744073709551615]", undefined],
    [
      { items: [{ const: 1 }], $schema: "http://json-schema.org/draft-07/schema#" },
      [2],
      "payload[1] must be equal to constant"
    ],
    [{ prefixItems: [{ pattern: "^\\u00e4.$" }, { pattern: "^b$" }] }, ["ä😀", "b"], undefined],
    [{ uniqueItems: true }, [{ a: 1, b: 2 }, { b: 2, a: 1 }], "payload must NOT have duplicate items"],
    [{ $async: true, type: "array" }, {}, "payload must be array"],
    [{}, "{", expect.stringMatching(/^it cannot be read as JSON: /)]
  ])("%j says of %j: %s", async (schema, payload, error) => expect(await check(schema, payload)).toEqual(error))

  it("checks the decoded value of a binary format", async () => {
    const { check } = await declared("protobuf", schemaOf({ properties: { temp: { minimum: 1 } } }))
    expect(check(message(""))).toBe("payload.temp must be >= 1")
    expect(check({ ...message(""), retain: true })).toBeUndefined()
  })

  // Each of these would take hours with backtracking, with all pairs, or without a budget.
  it("cannot be stalled by a payload", async () => {
    const tooLarge = "it is too large for the patterns or references of its schema"
    expect(await check({ pattern: "^(a+)+$" }, `"${"a".repeat(100)}!"`)).toMatch(/must match pattern/)
    expect(await check({ pattern: "a[ab]{200}c" }, `"${"a".repeat(500_000)}"`)).toBe(tooLarge)
    expect(await check({ uniqueItems: true }, Array.from({ length: 70_000 }, (_, at) => [at]))).toBeUndefined()
    const twice = { allOf: [1, 2, 3].map(() => ({ items: { $ref: "#" } })) }
    expect(await check(twice, `${"[".repeat(31)}${"]".repeat(31)}`)).toBe(tooLarge)
  })

  it("says what is wrong with its file, and warns of an unknown keyword", async () => {
    const errorOfText = async (text: string) => (await errorOf("json", { schema: { name: "s.json", text } })).message
    expect(await errorOfText(`{\n"a" 1}`)).toMatch(/^s\.json: line 2: /)
    expect(await errorOfText(`{"type":"nummer"}`)).toMatch(/type must be/)
    expect(await errorOfText(`{"pattern":"(?=a)"}`)).toMatch(/unsupported/)
    expect(await errorOfText(`{"$ref":"https://example.com/a.json"}`)).toMatch(/can't resolve/)
    expect(await errorOfText(`{"$schema":"http://json-schema.org/draft-04/schema#"}`)).toMatch(/expected the draft/)
    expect((await declared("json", schemaOf({ requird: ["a"] }))).warnings).toEqual([`unknown keyword: "requird"`])
  })
})

it("takes the narrowest filter of a topic, in any order", () => {
  const all = [["#"], ["a/+/state", "b"], ["a/#"], ["a/1/state"]]
  for (const order of [all, all.toReversed()]) {
    const formats = new TopicFormats(order, (one) => one)
    expect(["c", "a/2/state", "a", "a/1/state", "$SYS/x"].map((topic) => formats.find(topic))).toEqual([
      ...all,
      undefined
    ])
  }
})
