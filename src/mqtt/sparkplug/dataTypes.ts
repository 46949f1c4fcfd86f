// The data types of Sparkplug B, and how their numbers and arrays are packed.
import { type Float, floatOf, type Integer, integerOf, ProtobufError, textOf, type ValueCount } from "./readProtobuf.ts"

/** The position of a name is the number of its type. */
const typeNames = [
  "Unknown Int8 Int16 Int32 Int64 UInt8 UInt16 UInt32 UInt64 Float Double Boolean String DateTime Text UUID DataSet",
  "Bytes File Template PropertySet PropertySetList Int8Array Int16Array Int32Array Int64Array UInt8Array UInt16Array",
  "UInt32Array UInt64Array FloatArray DoubleArray BooleanArray StringArray DateTimeArray"
].join(" ").split(" ")

export const typeName = (datatype: number): string => typeNames[datatype] ?? `type ${datatype}`

export const isKnownType = (datatype: number): boolean => datatype > 0 && datatype < typeNames.length

/** True if a signed type of one of these widths would make the integer negative. */
export const mayBeNegative = (unsigned: Integer, widths: ReadonlyArray<number>): boolean =>
  widths.some((bits) => unsigned >= 2 ** (bits - 1) && unsigned < 2 ** bits)

const signedBits = new Map([["Int8", 8], ["Int16", 16], ["Int32", 32], ["Int64", 64]])

/** Encoders fill the upper bits of a negative number with ones or with zeros. Both give the same result. */
export const typedInteger = (unsigned: Integer, type: string): Integer => {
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
export const unpackArray = (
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
