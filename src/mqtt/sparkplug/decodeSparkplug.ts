// Decodes a payload of Sparkplug B for people and databases: each metric gets its name, its type and one `value`.
// The page, `emqttd sub`, message rules and charts share it.
// The result is JSON, except that integers above 2^53 are bigints. No type is guessed, and a bad metric
// does not affect the others.
import { type MetricNames, noNames, type ResolvedMetric } from "./MetricNames.ts"
import {
  type Float,
  floatOf,
  type Integer,
  integerOf,
  orError,
  ProtobufError,
  textOf,
  ValueCount
} from "./readProtobuf.ts"
import {
  readWirePayload,
  type WireDataSet,
  type WireMetric,
  type WireProperties,
  type WireTemplate,
  type WireValue
} from "./wirePayload.ts"

export type MetricValue = null | boolean | Integer | string | ReadonlyArray<MetricValue> | ValuesByName

export type ValuesByName = { readonly [name: string]: MetricValue }

export type Metric =
  & Pick<WireMetric, "alias" | "is_historical" | "is_transient" | "metadata" | "name" | "timestamp">
  & {
    /** A name such as "Int32". It is "Unknown" if neither the message nor a birth has given it. */
    readonly type: string
    /** A template is an object of its members, and a data set is a list of rows. Bytes are base64. */
    readonly value: MetricValue
    /** Why the value, or a part of the metric, is null or `{ untyped }`. It quotes nothing of the payload. */
    readonly error?: string
    readonly properties?: ValuesByName
    /** All that a template has beside the values of its members. */
    readonly template?: Pick<WireTemplate, "is_definition" | "template_ref" | "version"> & {
      readonly parameters: ValuesByName
    }
  }

export type SparkplugPayload = {
  readonly timestamp?: Integer
  readonly seq?: Integer
  readonly uuid?: string
  readonly metrics: ReadonlyArray<Metric>
  /** In base64. */
  readonly body?: string
}

/** Other clients wait while the broker decodes a payload, so its values have a limit. */
export const maxValues = 100_000

/** Only older browsers lack `toBase64`. */
const base64Of = (bytes: Uint8Array & { toBase64?(): string }): string => {
  if (bytes.toBase64 !== undefined) return bytes.toBase64()
  let text = ""
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192))
  return btoa(text)
}

/** The bytes of a text that is not UTF-8 must not look like a text. */
const marked = <A>(value: A | Uint8Array) => value instanceof Uint8Array ? { base64: base64Of(value) } : value

export const firstError = (metrics: ReadonlyArray<{ readonly error?: string }>): string | undefined =>
  metrics.find(({ error }) => error !== undefined)?.error

/** A metric whose birth is unknown has the name "alias 7". If a name occurs twice, the last value counts. */
export const valuesByName = (metrics: ReadonlyArray<Metric>): ValuesByName =>
  Object.fromEntries(metrics.map(({ alias, name, value }) => [name ?? `alias ${alias ?? "unknown"}`, value]))

class Typing {
  private readonly names: MetricNames
  private readonly values: ValueCount
  /** The first error in the current metric and its members. */
  private error: string | undefined

  constructor(names: MetricNames, values: ValueCount) {
    this.names = names
    this.values = values
  }

  metric(wire: WireMetric, parent?: ResolvedMetric): Metric {
    const { alias, is_historical, is_transient, metadata, properties, template_value: template, timestamp } = wire
    const resolved = this.names.resolve(wire, parent)
    const { datatype = 0, name, path } = resolved
    this.values.add(path.length >> 7)
    this.error = parent === undefined ? wire.error : this.error ?? wire.error
    return {
      ...(name !== undefined && { name }),
      ...(alias !== undefined && { alias }),
      ...(timestamp !== undefined && { timestamp }),
      type: typeName(datatype),
      value: wire.error !== undefined
        ? null
        : template === undefined
        ? this.value(wire, datatype)
        : valuesByName(template.metrics.map((member) => this.metric(member, resolved))),
      ...(is_historical === true && { is_historical }),
      ...(is_transient === true && { is_transient }),
      ...(metadata !== undefined && { metadata }),
      ...(properties !== undefined && { properties: this.properties(properties) }),
      ...(template !== undefined && { template: this.template(template) }),
      ...(this.error !== undefined && { error: this.error })
    }
  }

  private value(wire: WireValue, datatype = 0): MetricValue {
    const { bytes_value: bytes, int_value, long_value } = wire
    const integer = int_value ?? long_value
    if (wire.is_null === true) return null
    if (integer !== undefined) {
      if (isKnownType(datatype)) return typedInteger(integer, typeName(datatype))
      return mayBeNegative(integer, int_value === undefined ? [64] : [8, 16, 32]) ? this.untyped(integer) : integer
    }
    if (bytes !== undefined) return isKnownType(datatype) ? this.bytes(bytes, datatype) : this.untyped(base64Of(bytes))
    if (wire.float_value !== undefined) return shortFloat(wire.float_value)
    if (wire.dataset_value !== undefined) return this.rows(wire.dataset_value)
    if (wire.propertyset_value !== undefined) return this.properties(wire.propertyset_value)
    if (wire.propertysets_value !== undefined) {
      return wire.propertysets_value.propertyset.map((one) => this.properties(one))
    }
    return wire.double_value ?? wire.boolean_value ?? marked(wire.string_value) ?? null
  }

  /** For a value that has different meanings with different types. */
  private untyped(raw: Integer | string): MetricValue {
    this.error ??= "neither the message nor a birth gives a known type"
    return { untyped: raw }
  }

  private bytes(bytes: Uint8Array, datatype: number): MetricValue {
    try {
      return unpackArray(bytes, typeName(datatype), this.values)?.map(marked) ?? base64Of(bytes)
    } catch (thrown) {
      const error = this.values.tolerate(thrown)
      this.error ??= error
      return null
    }
  }

  private rows({ columns, rows, types }: WireDataSet): MetricValue {
    // Each row repeats the names of the columns.
    this.values.add(Math.floor(rows.length * columns.join("").length / 128))
    const cell = (element: WireValue, at: number) =>
      [columns[at] ?? String(at), this.value(element, types[at])] as const
    return rows.map(({ elements }) => Object.fromEntries(elements.map(cell)))
  }

  private properties({ keys, values }: WireProperties): ValuesByName {
    return Object.fromEntries(values.map((one, at) => [keys[at] ?? String(at), this.value(one, one.type)]))
  }

  private template(wire: WireTemplate): NonNullable<Metric["template"]> {
    const { metrics: _, parameters, ...fields } = wire
    const pairs = parameters.map((one) => [one.name ?? "", this.value(one, one.type)] as const)
    return { ...fields, parameters: Object.fromEntries(pairs) }
  }
}

/** Takes the result of `unpackSparkplug`, and the names of the last birth. A birth itself needs none. */
export const decodeSparkplug = (
  bytes: Uint8Array | ProtobufError,
  names = noNames,
  values = new ValueCount(maxValues)
): SparkplugPayload | ProtobufError =>
  bytes instanceof ProtobufError ? bytes : orError(() => {
    const { body, metrics, ...head } = readWirePayload(bytes, values)
    const typing = new Typing(names, values)
    return { ...head, metrics: metrics.map((one) => typing.metric(one)), ...(body && { body: base64Of(body) }) }
  })

/**
 * Finds a metric by its name, or a part of it such as "Motor/rpm" or "Spectrum/3". Names may contain slashes
 * themselves. Returns undefined if there is no such value.
 */
export const valueAt = (value: MetricValue, path: string): MetricValue | undefined => {
  if (typeof value !== "object" || value === null) return undefined
  for (const [name, inner] of Object.entries(value)) {
    const found = name === path
      ? inner
      : path.startsWith(`${name}/`)
      ? valueAt(inner, path.slice(name.length + 1))
      : undefined
    if (found !== undefined) return found
  }
  return undefined
}

// --- data types ------------------------------------------------------------------------------------------------------
// The data types of Sparkplug B, and how their numbers and arrays are packed.

/** The position of a name is the number of its type. */
const typeNames = [
  "Unknown Int8 Int16 Int32 Int64 UInt8 UInt16 UInt32 UInt64 Float Double Boolean String DateTime Text UUID DataSet",
  "Bytes File Template PropertySet PropertySetList Int8Array Int16Array Int32Array Int64Array UInt8Array UInt16Array",
  "UInt32Array UInt64Array FloatArray DoubleArray BooleanArray StringArray DateTimeArray"
].join(" ").split(" ")

const typeName = (datatype: number): string => typeNames[datatype] ?? `type ${datatype}`

const isKnownType = (datatype: number): boolean => datatype > 0 && datatype < typeNames.length

/** True if a signed type of one of these widths would make the integer negative. */
const mayBeNegative = (unsigned: Integer, widths: ReadonlyArray<number>): boolean =>
  widths.some((bits) => unsigned >= 2 ** (bits - 1) && unsigned < 2 ** bits)

const signedBits = new Map([["Int8", 8], ["Int16", 16], ["Int32", 32], ["Int64", 64]])

/** Encoders fill the upper bits of a negative number with ones or with zeros. Both give the same result. */
const typedInteger = (unsigned: Integer, type: string): Integer => {
  const bits = signedBits.get(type)
  return bits === undefined ? unsigned : integerOf(BigInt.asIntN(bits, BigInt(unsigned)))
}

/** Returns a short number that is the same float of 32 bits: 73.1 instead of 73.0999984741211. */
export const shortFloat = (value: Float): Float => {
  if (typeof value !== "number" || Number.isInteger(value) && Math.abs(value) < 2 ** 24) return value
  for (let digits = 6; digits < 9; digits++) {
    const short = Number(value.toPrecision(digits))
    if (Math.fround(short) === value) return short
  }
  return Number(value.toPrecision(9))
}

type Packing = readonly [bytes: number, read: (view: DataView, at: number) => Integer | Float]

const int64: Packing = [8, (view, at) => integerOf(view.getBigInt64(at, true))]

const packings = new Map<string, Packing>([
  ["Int8Array", [1, (view, at) => view.getInt8(at)]],
  ["Int16Array", [2, (view, at) => view.getInt16(at, true)]],
  ["Int32Array", [4, (view, at) => view.getInt32(at, true)]],
  ["Int64Array", int64],
  ["UInt8Array", [1, (view, at) => view.getUint8(at)]],
  ["UInt16Array", [2, (view, at) => view.getUint16(at, true)]],
  ["UInt32Array", [4, (view, at) => view.getUint32(at, true)]],
  ["UInt64Array", [8, (view, at) => integerOf(view.getBigUint64(at, true))]],
  ["FloatArray", [4, (view, at) => shortFloat(floatOf(view.getFloat32(at, true)))]],
  ["DoubleArray", [8, (view, at) => floatOf(view.getFloat64(at, true))]],
  ["DateTimeArray", int64]
])

const wrongLength = (type: string) => new ProtobufError(`a value of the type ${type} has a wrong length`)

/** Four bytes give the number of values. Their bits follow, the highest first. */
const booleansOf = (view: DataView, values: ValueCount): ReadonlyArray<boolean> => {
  const length = view.byteLength < 4 ? Infinity : view.getUint32(0, true)
  if (4 + length / 8 > view.byteLength) throw wrongLength("BooleanArray")
  values.add(length)
  return Array.from({ length }, (_, index) => (view.getUint8(4 + (index >> 3)) & 0x80 >> (index & 7)) !== 0)
}

/** A zero byte ends each text. Some encoders leave out the last one. */
const textsOf = (bytes: Uint8Array, values: ValueCount): ReadonlyArray<string | Uint8Array> => {
  const texts: Array<string | Uint8Array> = []
  for (let start = 0; start < bytes.length;) {
    const zero = bytes.indexOf(0, start)
    const end = zero < 0 ? bytes.length : zero
    values.add(1)
    texts.push(textOf(bytes.subarray(start, end)))
    start = end + 1
  }
  return texts
}

/** Returns undefined if the type is not an array. Throws ProtobufError. */
const unpackArray = (
  bytes: Uint8Array,
  type: string,
  values: ValueCount
): ReadonlyArray<Integer | Float | boolean | string | Uint8Array> | undefined => {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  if (type === "BooleanArray") return booleansOf(view, values)
  if (type === "StringArray") return textsOf(bytes, values)
  const packing = packings.get(type)
  if (packing === undefined) return undefined
  const [size, read] = packing
  if (bytes.length % size !== 0) throw wrongLength(type)
  values.add(bytes.length / size)
  return Array.from({ length: bytes.length / size }, (_, index) => read(view, index * size))
}
