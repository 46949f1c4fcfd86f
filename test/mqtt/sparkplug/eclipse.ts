// Payloads of Sparkplug B from Eclipse's package, which is the oracle of these tests.
import { createRequire } from "node:module"
import { deflateSync, gzipSync } from "node:zlib"

const require = createRequire(import.meta.url)
const { Payload } = require("sparkplug-payload/lib/sparkplugPayloadProto.js").org.eclipse.tahu.protobuf
const { decodePayload, encodePayload } = require("sparkplug-payload").get("spBv1.0")

/** Takes types by their names, as an application does. */
export const encoded = (payload: object): Buffer => Buffer.from(encodePayload(payload))

export const decodedByEclipse = decodePayload

/** Takes the fields of the schema in camel case. Only this way gives arrays, and data without a type. */
export const encodedFields = (payload: object): Buffer =>
  Buffer.from(Payload.encode(Payload.fromObject(payload)).finish())

/** Without an algorithm, the envelope has no metric and means DEFLATE. */
export const compressed = (payload: Buffer, algorithm?: string): Buffer =>
  encoded({
    uuid: "SPBV1.0_COMPRESSED",
    body: (algorithm === "GZIP" ? gzipSync : deflateSync)(payload),
    metrics: algorithm === undefined ? [] : [{ name: "algorithm", type: "String", value: algorithm }]
  })

export const boilerBirth = (timestamp = 1_000): Buffer =>
  encoded({
    timestamp,
    seq: 0,
    metrics: [
      { name: "Temperature", alias: 0, type: "Float", value: 72.5 },
      { name: "Offset", alias: 1, type: "Int16", value: 0 },
      { name: "Burner/On", alias: 2, type: "Boolean", value: false }
    ]
  })

/** It has neither names nor types, as Sparkplug 3 recommends. */
export const boilerData = (temperature = 73.1, timestamp = 2_000): Buffer =>
  encodedFields({
    timestamp,
    seq: 1,
    metrics: [{ alias: 0, floatValue: temperature }, { alias: 1, intValue: -5 >>> 0 }, { alias: 2, booleanValue: true }]
  })

export const boilerMetrics = [
  { name: "Temperature", alias: 0, type: "Float", value: 73.1 },
  { name: "Offset", alias: 1, type: "Int16", value: -5 },
  { name: "Burner/On", alias: 2, type: "Boolean", value: true }
]

export const boilerTopic = (type: string): string => `spBv1.0/plant/${type}/edge-1/boiler`
