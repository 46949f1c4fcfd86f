// The functions of message rules that take binary frames apart.
import type { Budget } from "../Budget.ts"
import { integerValue } from "../numbers.ts"
import { textOrBytes } from "../Value.ts"
import {
  define,
  type Functions,
  type Literals,
  type MaybeValue,
  optional,
  overloaded,
  type Parameter
} from "./define.ts"
import { bytes, count, oneOf } from "./parameters.ts"

/** Bits that do not fill their last byte. Zeros stand before them, so they are whole bytes for all other functions. */
class PaddedBits extends Uint8Array {
  padding = 0
}

export interface Bits {
  readonly buffer: Buffer
  /** The number of bits at the start that do not count. */
  readonly padding: number
}

export const bits: Parameter<Bits> = {
  wanted: bytes.wanted,
  read: (value, scope) => {
    const buffer = bytes.read(value, scope)
    return buffer && { buffer, padding: value instanceof PaddedBits ? value.padding : 0 }
  }
}

const sizeOf = ({ buffer, padding }: Bits): number => buffer.length * 8 - padding

/** Reads up to 8 bits as a number. `start` counts from 0. */
const readBits = (buffer: Buffer, start: number, length: number): number => {
  const pair = ((buffer[start >> 3] ?? 0) << 8) | (buffer[(start >> 3) + 1] ?? 0)
  return (pair >> (16 - (start & 7) - length)) & ((1 << length) - 1)
}

/** Returns the bits with the most significant byte first. That byte is the short one in both byte orders. */
const cut = (buffer: Buffer, start: number, length: number, isLittle: boolean): Buffer => {
  const result = Buffer.alloc(Math.ceil(length / 8))
  const short = length % 8 || 8
  for (let index = 0, at = start; index < result.length; index++) {
    const to = isLittle ? result.length - 1 - index : index
    result[to] = readBits(buffer, at, to === 0 ? short : 8)
    at += to === 0 ? short : 8
  }
  return result
}

const halfOf = (word: number): number => {
  const [exponent, fraction] = [(word >> 10) & 31, word & 1023]
  const size = exponent === 31 ? NaN : exponent === 0 ? fraction * 2 ** -24 : (1024 + fraction) * 2 ** (exponent - 25)
  return word >= 0x8000 ? -size : size
}

const floatReaders = new Map<unknown, (buffer: Buffer) => number>([
  [16, (buffer) => halfOf(buffer.readUInt16BE())],
  [32, (buffer) => buffer.readFloatBE()],
  [64, (buffer) => buffer.readDoubleBE()]
])

interface Field {
  /** Counts from 1. */
  readonly start: number
  readonly length: number
  readonly type: "integer" | "float" | "bits"
  readonly isSigned: boolean
  readonly isLittle: boolean
}

/** As in EMQX, a field that reaches beyond the end consists of the bits that are there. */
const fieldOf = (
  from: Bits,
  { isLittle, isSigned, length: wanted, start, type }: Field,
  budget: Budget
): MaybeValue => {
  if (start > sizeOf(from)) return undefined
  const length = Math.min(wanted, sizeOf(from) - start + 1)
  budget.spend(100 + length)
  const field = cut(from.buffer, from.padding + start - 1, length, isLittle && type !== "bits")
  if (type === "bits") {
    return length % 8 === 0 ? textOrBytes(field) : Object.assign(new PaddedBits(field), { padding: 8 - length % 8 })
  }
  if (type === "float") {
    const number = floatReaders.get(length)?.(field)
    return Number.isFinite(number) ? number : undefined
  }
  const unsigned = BigInt(`0x0${field.toString("hex")}`)
  return integerValue(isSigned ? BigInt.asIntN(length, unsigned) : unsigned)
}

const wrongFloat = ([, , length, type]: Literals): string | undefined =>
  type === "float" && typeof length === "number" && !floatReaders.has(length)
    ? `a float has 16, 32 or 64 bits, not ${length}`
    : undefined

const subbits = define(
  [
    bits,
    count(1),
    count(0),
    optional(oneOf("integer", "float", "bits"), "integer"),
    optional(oneOf("signed", "unsigned"), "unsigned"),
    optional(oneOf("big", "little"), "big")
  ],
  ([from, start, length, type, sign, order], { budget }) =>
    fieldOf(from, { start, length, type, isSigned: sign === "signed", isLittle: order === "little" }, budget),
  { warning: wrongFloat }
)

export const bitFunctions: Functions = {
  bitsize: define([bits], ([from]) => sizeOf(from)),
  bytesize: define([bytes], ([buffer]) => buffer.length),
  subbits: overloaded(
    define(
      [bits, count(0)],
      ([from, length], { budget }) =>
        fieldOf(from, { start: 1, length, type: "integer", isSigned: false, isLittle: false }, budget)
    ),
    subbits
  )
}
