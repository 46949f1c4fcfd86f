// The payload of Sparkplug B as it is on the wire, with the field names of the specification's schema.
// decodeSparkplug.ts gives its values their types.
import {
  type Fields,
  type Float,
  type Integer,
  orError,
  ProtobufError,
  readProtobuf,
  ValueCount
} from "./readProtobuf.ts"

/** A value has one of these fields. A signed integer stands in an unsigned field. */
export type WireValue = {
  readonly is_null?: boolean
  readonly int_value?: number
  readonly long_value?: Integer
  readonly float_value?: Float
  readonly double_value?: Float
  readonly boolean_value?: boolean
  readonly string_value?: string | Uint8Array
  readonly bytes_value?: Uint8Array
  readonly dataset_value?: WireDataSet
  readonly template_value?: WireTemplate
  readonly propertyset_value?: WireProperties
  readonly propertysets_value?: { readonly propertyset: ReadonlyArray<WireProperties> }
}

export type WireProperties = {
  readonly keys: ReadonlyArray<string>
  readonly values: ReadonlyArray<WireValue & { readonly type?: number }>
}

export type WireDataSet = {
  readonly num_of_columns?: Integer
  readonly columns: ReadonlyArray<string>
  readonly types: ReadonlyArray<number>
  readonly rows: ReadonlyArray<{ readonly elements: ReadonlyArray<WireValue> }>
}

export type WireTemplate = {
  readonly version?: string
  readonly metrics: ReadonlyArray<WireMetric>
  readonly parameters: ReadonlyArray<WireValue & { readonly name?: string; readonly type?: number }>
  readonly template_ref?: string
  readonly is_definition?: boolean
}

export type WireMetric = WireValue & {
  readonly name?: string
  readonly alias?: Integer
  readonly timestamp?: Integer
  readonly datatype?: number
  readonly is_historical?: boolean
  readonly is_transient?: boolean
  readonly metadata?: { readonly [name: string]: boolean | Integer | string }
  readonly properties?: WireProperties
  /** Why the rest of the metric cannot be read. */
  readonly error?: string
}

export type WirePayload = {
  readonly timestamp?: Integer
  readonly metrics: ReadonlyArray<WireMetric>
  readonly seq?: Integer
  readonly uuid?: string
  readonly body?: Uint8Array
}

/** The six plain values have consecutive numbers wherever they stand. */
const plainValues = (first: number): Fields => ({
  [first]: ["int_value", "uint32"],
  [first + 1]: ["long_value", "uint64"],
  [first + 2]: ["float_value", "float"],
  [first + 3]: ["double_value", "double"],
  [first + 4]: ["boolean_value", "bool"],
  [first + 5]: ["string_value", "text"]
})

const element = plainValues(1)
const row: Fields = { 1: ["elements", () => element, "repeated"] }
const dataSet: Fields = {
  1: ["num_of_columns", "uint64"],
  2: ["columns", "string", "repeated"],
  3: ["types", "uint32", "repeated"],
  4: ["rows", () => row, "repeated"]
}

const properties: Fields = { 1: ["keys", "string", "repeated"], 2: ["values", () => property, "repeated"] }
const propertiesList: Fields = { 1: ["propertyset", () => properties, "repeated"] }
const property: Fields = {
  1: ["type", "uint32"],
  2: ["is_null", "bool"],
  ...plainValues(3),
  9: ["propertyset_value", () => properties],
  10: ["propertysets_value", () => propertiesList]
}

const parameter: Fields = { 1: ["name", "string"], 2: ["type", "uint32"], ...plainValues(3) }
const template: Fields = {
  1: ["version", "string"],
  2: ["metrics", () => metric, "repeated"],
  3: ["parameters", () => parameter, "repeated"],
  4: ["template_ref", "string"],
  5: ["is_definition", "bool"]
}

const metadata: Fields = {
  1: ["is_multi_part", "bool"],
  2: ["content_type", "string"],
  3: ["size", "uint64"],
  4: ["seq", "uint64"],
  5: ["file_name", "string"],
  6: ["file_type", "string"],
  7: ["md5", "string"],
  8: ["description", "string"]
}

const identity: Fields = { isIsolated: true, 1: ["name", "string"], 2: ["alias", "uint64"], 4: ["datatype", "uint32"] }
const metric: Fields = {
  ...identity,
  3: ["timestamp", "uint64"],
  5: ["is_historical", "bool"],
  6: ["is_transient", "bool"],
  7: ["is_null", "bool"],
  8: ["metadata", () => metadata],
  9: ["properties", () => properties],
  ...plainValues(10),
  16: ["bytes_value", "bytes"],
  17: ["dataset_value", () => dataSet],
  18: ["template_value", () => template]
}

const payload: Fields = {
  1: ["timestamp", "uint64"],
  2: ["metrics", () => metric, "repeated"],
  3: ["seq", "uint64"],
  4: ["uuid", "string"],
  5: ["body", "bytes"]
}

export const compressedUuid = "SPBV1.0_COMPRESSED"

/** The metric of an envelope must never pass for a measurement. */
const uncompressed = (read: WirePayload): WirePayload => {
  if (read.uuid === compressedUuid) {
    throw new ProtobufError("it is compressed twice, or has data beside its compressed body")
  }
  return read
}

/** Reads a payload that may be compressed. Throws ProtobufError. */
export const readWireEnvelope = (bytes: Uint8Array, values: ValueCount): WirePayload =>
  readProtobuf(bytes, payload, values)

/** Throws ProtobufError. */
export const readWirePayload = (bytes: Uint8Array, values: ValueCount): WirePayload =>
  uncompressed(readWireEnvelope(bytes, values))

/** A payload and a template both have their metrics in field 2. */
const members: Fields = { 2: ["metrics", () => member, "repeated"] }
const member: Fields = { ...identity, 18: ["template_value", () => members] }
const birth: Fields = { ...members, 4: ["uuid", "string"] }

/** Reads only the names, aliases and types of the metrics. Throws ProtobufError. */
export const readWireNames = (bytes: Uint8Array, values: ValueCount): ReadonlyArray<WireMetric> =>
  uncompressed(readProtobuf(bytes, birth, values)).metrics

// --- compression -----------------------------------------------------------------------------------------------------
// Recognises a compressed payload of Sparkplug B. Its `body` has the real payload, and its one metric names the
// algorithm. The broker and the page each unpack the body with the means of their runtime, and then decode the result.

export interface CompressedBody {
  readonly body: Uint8Array
  readonly format: "gzip" | "deflate"
  /** The limit of the unpacked payload. It grows with the body, so that a few bytes cannot cause much work. */
  readonly maxBytes: number
}

/** A payload with more values is no envelope, so the search ends early. */
const maxValues = 32
const unpackedBytes = { least: 256 * 1024, factor: 100, most: 4 * 1024 * 1024 }

/** Returns undefined for all other payloads. */
export const compressedBody = (payload: Uint8Array): CompressedBody | ProtobufError | undefined => {
  const envelope = orError(() => readWireEnvelope(payload, new ValueCount(maxValues)))
  if (envelope instanceof ProtobufError || envelope.uuid !== compressedUuid) return undefined
  const { body = new Uint8Array(), metrics } = envelope
  const algorithm = metrics.find(({ name }) => name === "algorithm")?.string_value ?? "deflate"
  const format = typeof algorithm === "string" && algorithm.toLowerCase()
  if (format !== "gzip" && format !== "deflate") {
    return new ProtobufError("it is compressed, but not with GZIP or DEFLATE")
  }
  const { factor, least, most } = unpackedBytes
  return { body, format, maxBytes: Math.min(most, Math.max(least, factor * body.length)) }
}

export const bodyTooLarge = ({ maxBytes }: CompressedBody): ProtobufError =>
  new ProtobufError(`it decompresses to more than ${maxBytes} bytes`, true)

export const bodyDamaged = (): ProtobufError => new ProtobufError("its compressed body is damaged")
