// Our decoder of Sparkplug B reads what Eclipse's package writes.
import { assert, describe, it } from "@effect/vitest"
import { decodeSparkplug, valueAt, valuesByName } from "../../../src/mqtt/sparkplug/decodeSparkplug.ts"
import { MetricNames } from "../../../src/mqtt/sparkplug/MetricNames.ts"
import { ProtobufError } from "../../../src/mqtt/sparkplug/readProtobuf.ts"
import {
  birthFiltersOf,
  certificateOf,
  isBirthTopic,
  sparkplugTopic
} from "../../../src/mqtt/sparkplug/sparkplugTopic.ts"
import { unpackSparkplug } from "../../../src/broker/publish/unpackSparkplug.ts"
import { valueOf } from "../../features/messageRules/sql/functions/evaluate.ts"
import {
  boilerBirth,
  boilerData,
  boilerMetrics,
  compressed,
  decodedByEclipse,
  encoded,
  encodedFields
} from "./eclipse.ts"

const orThrow = <A>(result: A | ProtobufError): A => {
  if (result instanceof ProtobufError) throw result
  return result
}
const metricsOf = (payload: Uint8Array, birth?: Uint8Array) =>
  orThrow(decodeSparkplug(unpackSparkplug(payload), birth && orThrow(MetricNames.ofBirth(birth)))).metrics
const errorOf = (payload: Uint8Array) => (decodeSparkplug(unpackSparkplug(payload)) as ProtobufError).message
const hex = (digits: string) => Buffer.from(digits.replaceAll(" ", ""), "hex")

/** Returns numbers from 0 to 1. */
const seeded = (seed: number) => () => (seed = Math.imul(seed, 1_664_525) + 1_013_904_223 >>> 0) / 2 ** 32

describe("values", () => {
  it.each([
    ["Int8", -128],
    ["Int16", -32_768],
    ["Int32", -2_147_483_648],
    ["Int32", 2_147_483_647],
    ["Int64", -5],
    ["UInt8", 255],
    ["UInt16", 65_535],
    ["UInt32", 4_294_967_295],
    ["UInt64", Number.MAX_SAFE_INTEGER],
    ["Float", 73.1],
    ["Float", -1.1754944e-38],
    ["Double", 0.1 + 0.2],
    ["Boolean", false],
    ["String", "\ufeffKöln \ufffd 🌡"],
    ["Text", ""],
    ["UUID", "123e4567-e89b-12d3-a456-426614174000"],
    ["DateTime", 1_678_094_561_521],
    ["Int32", null]
  ])("%s %j", (type, value) => {
    assert.deepEqual(metricsOf(encoded({ metrics: [{ name: "m", type, value }] })), [{ name: "m", type, value }])
  })

  it("random values are those that Eclipse's decoder reads (seed 31)", () => {
    const random = seeded(31)
    const signed = (bits: number) => Math.floor((random() - 0.5) * 2 ** bits)
    const makers = {
      Int8: () => signed(8),
      Int32: () => signed(32),
      Int64: () => signed(1 + random() * 62),
      UInt64: () => Math.abs(signed(1 + random() * 63)),
      Float: () => signed(20) * 10 ** signed(5),
      Double: () => signed(40) * 10 ** signed(8)
    }
    const metrics = Object.entries(makers)
      .flatMap(([type, make]) => Array.from({ length: 300 }, () => ({ name: "m", type, value: make() })))
    const payload = encoded({ metrics })
    assert.deepEqual(
      metricsOf(payload).map(({ type, value }) => String(type === "Float" ? Math.fround(value) : value)),
      decodedByEclipse(payload).metrics.map(({ type, value }) => String(type === "Int64" ? value.toSigned() : value))
    )
  })

  it("integers of 64 bits are not rounded", () => {
    const metrics = [
      { datatype: 8, longValue: "18446744073709551615", alias: "9007199254740993" },
      { datatype: 4, longValue: "9223372036854775808" },
      { datatype: 4, longValue: "9007199254740993" }
    ]
    assert.deepEqual(metricsOf(encodedFields({ metrics })), [
      { alias: 9_007_199_254_740_993n, type: "UInt64", value: 2n ** 64n - 1n },
      { type: "Int64", value: -(2n ** 63n) },
      { type: "Int64", value: 9_007_199_254_740_993n }
    ])
  })

  it("a negative number may have 8, 32 or 64 bits on the wire", () => {
    for (const digits of ["e9 01", "e9 ff ff ff 0f", "e9 ff ff ff ff ff ff ff ff 01"]) {
      const metric = hex(`20 01 50 ${digits}`)
      assert.strictEqual(metricsOf(Buffer.from([0x12, metric.length, ...metric]))[0].value, -23)
    }
  })

  it("values that JSON lacks stay recognisable", () => {
    const metrics = [{ doubleValue: NaN }, { floatValue: -Infinity }, { datatype: 17, bytesValue: hex("00ff") }]
    assert.deepEqual(metricsOf(encodedFields({ metrics })).map(({ value }) => value), ["nan", "-infinity", "AP8="])
    assert.deepEqual(metricsOf(hex("12 04 7a 02 b0 43"))[0].value, { base64: "sEM=" }, "°C in Latin-1")
  })

  it.each([
    [22, "e9 7b", [-23, 123]],
    [23, "d0 8a 30 75", [-30_000, 30_000]],
    [24, "ff ff ff ff", [-1]],
    [25, "00 00 00 00 00 00 00 80", [-(2n ** 63n)]],
    [26, "17 fa", [23, 250]],
    [27, "1e 00 88 cc", [30, 52_360]],
    [28, "34 00 00 00 49 fb 55 c4", [52, 3_293_969_225]],
    [29, "d9 9e 02 d1 b2 76 37 e4", [16_444_743_074_749_521_625n]],
    [30, "a4 70 9d 3f", [1.23]],
    [31, "d7 a2 05 68 5b b5 28 40", [12.354213]],
    [32, "0a 00 00 00 34 80", [false, false, true, true, false, true, false, false, true, false]],
    [33, "41 42 00 00 c3 b6 00", ["AB", "", "ö"]],
    [34, "e8 03 00 00 00 00 00 00", [1_000]],
    [24, "", []]
  ])("an array of type %i", (datatype, digits, value) => {
    const birth = encodedFields({ metrics: [{ name: "a", alias: 1, datatype }] })
    const data = encodedFields({ metrics: [{ alias: 1, bytesValue: hex(digits).toString("base64") }] })
    assert.deepEqual(metricsOf(data, birth)[0].value, value)
  })

  it("a data set is a list of rows, and properties are an object", () => {
    const value = { numOfColumns: 2, columns: ["step", "__proto__"], types: ["Int32", "String"], rows: [[-1, "a"]] }
    const limits = { type: "PropertySetList", value: [{ low: { type: "Int8", value: -3 } }] }
    const properties = { engUnit: { type: "String", value: "°C" }, limits }
    const metadata = { fileName: "a.csv", size: 7 }
    const [metric] = metricsOf(encoded({ metrics: [{ name: "m", type: "DataSet", value, properties, metadata }] }))
    assert.strictEqual(JSON.stringify(metric.value), `[{"step":-1,"__proto__":"a"}]`)
    assert.deepEqual(metric.properties, { engUnit: "°C", limits: [{ low: -3 }] })
    assert.deepEqual(metric.metadata, { size: 7, file_name: "a.csv" })
  })

  it("the members of a template get their types from the birth", () => {
    const value = {
      templateRef: "Motor",
      isDefinition: false,
      parameters: [{ name: "poles", type: "Int32", value: 4 }],
      metrics: [{ name: "rpm", type: "Int32", value: 0 }]
    }
    const birth = encoded({ metrics: [{ name: "Line/Motor", alias: 4, type: "Template", value }] })
    assert.deepEqual(metricsOf(birth)[0].template, {
      template_ref: "Motor",
      is_definition: false,
      parameters: { poles: 4 }
    })
    const data = encodedFields({
      metrics: [{ alias: 4, templateValue: { metrics: [{ name: "rpm", intValue: -900 }] } }]
    })
    assert.strictEqual(valueAt(valuesByName(metricsOf(data, birth)), "Line/Motor/rpm"), -900)
  })

  it("the alias of a member counts in its own template", () => {
    const instance = (head: object, ...metrics: Array<object>) => ({ ...head, templateValue: { metrics } })
    const birth = encodedFields({
      metrics: [
        instance({ name: "A/1", alias: 1 }, { name: "rpm", alias: 1, datatype: 3 }, { name: "x", alias: 7 }),
        instance({ name: "B", alias: 2 }, instance({ name: "In", alias: 7 }, { name: "t", alias: 8, datatype: 1 })),
        instance({ name: "C", alias: 3 }, { name: "count", alias: 1, datatype: 7 })
      ]
    })
    const data = encodedFields({
      metrics: [
        instance({ alias: 1 }, { alias: 1, intValue: -5 }),
        instance({ name: "B" }, instance({ alias: 7 }, { alias: 8, intValue: 255 })),
        instance({ alias: 3 }, { alias: 1, intValue: -5 }, { alias: 2, intValue: 1 }),
        { alias: 8, intValue: 254 },
        { alias: 7, intValue: 1 },
        { name: "A/1/rpm", intValue: -6 }
      ]
    })
    const inBroker = orThrow(MetricNames.ofBirth(birth))
    for (const names of [inBroker, MetricNames.ofList(JSON.parse(JSON.stringify(inBroker.all)))]) {
      assert.deepEqual(valuesByName(orThrow(decodeSparkplug(data, names)).metrics), {
        "A/1": { rpm: -5 },
        "B": { In: { t: -1 } },
        "C": { "count": 4_294_967_291, "alias 2": 1 },
        "B/In/t": -2,
        "alias 7": 1,
        "A/1/rpm": -6
      })
    }
  })

  it.each([
    [{ intValue: -5 }, { untyped: 4_294_967_291 }],
    [{ intValue: 128 }, { untyped: 128 }],
    [{ intValue: 65_535, datatype: 99 }, { untyped: 65_535 }],
    [{ longValue: "18446744073709551615" }, { untyped: 2n ** 64n - 1n }],
    [{ bytesValue: "AP8=" }, { untyped: "AP8=" }],
    [{ intValue: 127 }, 127],
    [{ longValue: 200 }, 200]
  ])("the type of %j is not guessed", (metric, expected) => {
    const [{ error, type, value }] = metricsOf(encodedFields({ metrics: [metric] }))
    assert.deepEqual([type, value], ["datatype" in metric ? "type 99" : "Unknown", expected])
    assert.strictEqual(error !== undefined, typeof expected === "object")
  })

  it("aliases get names and types from the birth", () => {
    assert.deepEqual(metricsOf(boilerData(), boilerBirth()), boilerMetrics)
    assert.deepEqual(Object.keys(valuesByName(metricsOf(boilerData()))), ["alias 0", "alias 1", "alias 2"])
  })
})

describe("bad payloads", () => {
  it("name their error", () => {
    assert.strictEqual(errorOf(boilerBirth().subarray(0, 10)), "a field is cut off at byte 5")
    assert.strictEqual(errorOf(Buffer.from(`{"a":1}`)), "a field has an unknown type at byte 1")
    assert.match(errorOf(Buffer.alloc(600_000, hex("1200"))), /more than 100000 values/)
    let metric = {}
    for (let depth = 0; depth < 40; depth++) metric = { templateValue: { metrics: [metric] } }
    assert.match(errorOf(encodedFields({ metrics: [metric] })), /more than 64 levels/)
  })

  it("cost only the bad metric or member", () => {
    const good = encodedFields({ metrics: [{ name: "good", datatype: 3, intValue: -5 }] })
    const array = (datatype: number, digits: string) => ({ name: "a", datatype, bytesValue: hex(digits) })
    const cases = [
      [encodedFields({ metrics: [array(24, "010203")] }), /Int32Array has a wrong length/],
      [encodedFields({ metrics: [array(32, "ffffffff 01")] }), /BooleanArray has a wrong length/],
      [hex("12 06 0a 02 b0 43 50 01"), /a name is not UTF-8/],
      [hex("12 08 50 01 4a 02 0a 09 20 03"), /a field is cut off/]
    ] as const
    for (const [bad, reason] of cases) {
      const payload = Buffer.concat([...Array(70).fill(bad), good])
      const metrics = metricsOf(payload)
      assert.match(metrics[0].error, reason)
      assert.deepEqual([metrics[0].value, metrics[70]], [null, { name: "good", type: "Int32", value: -5 }])
      assert.strictEqual(orThrow(MetricNames.ofBirth(payload)).withName("good").datatype, 3)
    }
    const templateValue = { metrics: [array(24, "01"), { name: "b", intValue: 1 }] }
    const [{ error, value }] = metricsOf(encodedFields({ metrics: [{ templateValue }] }))
    assert.deepEqual([value, error], [{ a: null, b: 1 }, "a value of the type Int32Array has a wrong length"])
  })

  it("never throw (seed 32)", () => {
    const random = seeded(32)
    const results = Array.from({ length: 3_000 }, () => {
      const payload = boilerBirth()
      for (let changes = 0; changes < 2; changes++) payload[Math.floor(random() * payload.length)] = random() * 256
      return decodeSparkplug(payload) instanceof ProtobufError
    })
    assert.includeMembers(results, [true, false])
  })
})

describe("topics", () => {
  it("lead to their birth, also behind a prefix", () => {
    const birthOf = (topic: string) => sparkplugTopic(topic)?.birthTopic
    assert.strictEqual(birthOf("spBv1.0/g/NCMD/n"), "spBv1.0/g/NBIRTH/n")
    assert.strictEqual(birthOf("site/spBv1.0/g/DDATA/n/d"), "site/spBv1.0/g/DBIRTH/n/d")
    const certificate = certificateOf("site/spBv1.0/g/NBIRTH/n")
    assert.strictEqual(certificate, "site/$sparkplug/certificates/spBv1.0/g/NBIRTH/n")
    assert.deepEqual([birthOf(certificate), isBirthTopic(certificate)], ["site/spBv1.0/g/NBIRTH/n", false])
    for (const topic of ["spBv1.0/STATE/host", "spBv1.0/g/DDATA/n", "spBv1.0/g/NDATA/n/d", "xspBv1.0/g/NDATA/n"]) {
      assert.isUndefined(birthOf(topic), topic)
    }
  })

  it("filters lead to the filters of their births", () => {
    const both = ["spBv1.0/+/NBIRTH/+", "spBv1.0/+/DBIRTH/+/+"]
    assert.deepEqual(["#", "spBv1.0/#", "spBv1.0/g/DDATA/n/+", "spBv1.0/g/NDATA/#", "hall/#"].map(birthFiltersOf), [
      both,
      both,
      ["spBv1.0/g/DBIRTH/n/+"],
      ["spBv1.0/g/NBIRTH/+"],
      []
    ])
  })
})

describe("a compressed payload", () => {
  it.each(["GZIP", "deflate", undefined])("is unpacked with the algorithm %s", (algorithm) => {
    assert.deepEqual(metricsOf(compressed(boilerData(), algorithm), boilerBirth()), boilerMetrics)
  })

  it("never passes for a measurement", () => {
    assert.match(errorOf(compressed(boilerData(), "LZ4")), /not with GZIP or DEFLATE/)
    assert.match(errorOf(compressed(boilerData(), "gzip")), /body is damaged/)
    assert.match(errorOf(compressed(compressed(boilerData(), "GZIP"))), /compressed twice/)
    assert.throws(() => valueOf("spb_metrics(payload)", compressed(Buffer.alloc(300_000))), /more than 262144 bytes/)
  })

  it("keeps its body in spb_decode, for message rules that unpack it themselves", () => {
    for (const sql of ["spb_decode(payload)", "spb_decode(gunzip(map_get('body', spb_decode(payload))))"]) {
      assert.strictEqual(valueOf(sql, compressed(boilerBirth(), "GZIP")).metrics[0].name, "Temperature")
    }
  })
})

describe("spb_decode", () => {
  it("has the fields that EMQX's manual shows, and bytes in base64", () => {
    const metrics = [
      { timestamp: 1_678_094_561_525, name: "line/count", intValue: 424, datatype: 2 },
      { name: "file", datatype: 17, bytesValue: Buffer.from("ok") }
    ]
    assert.deepEqual(
      valueOf("spb_decode(payload)", encodedFields({ timestamp: 1_678_094_561_521, seq: 88, metrics })),
      {
        timestamp: 1_678_094_561_521,
        seq: 88,
        metrics: [
          { timestamp: 1_678_094_561_525, name: "line/count", int_value: 424, datatype: 2 },
          { name: "file", datatype: 17, bytes_value: "b2s=" }
        ]
      }
    )
  })

  it("reads a payload that happens to be UTF-8", () => {
    const text = encoded({ metrics: [{ name: "ö", type: "Int8", value: 1 }] }).toString()
    assert.deepEqual(valueOf("spb_metrics(payload)", text), [{ name: "ö", type: "Int8", value: 1 }])
  })

  it("gives null for other payloads, and reaches a limit for too many values", () => {
    assert.isNull(valueOf("spb_decode(payload)", `{"online":true}`))
    assert.throws(() => valueOf("spb_decode(payload)", Buffer.alloc(600_000, hex("1200"))), /too large/)
  })
})
