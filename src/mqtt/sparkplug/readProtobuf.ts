// Reads a message of Protocol Buffers by a table of its fields, as far as Sparkplug needs it. It runs in browsers too.
// No integer is rounded, and any bytes give either a result or a ProtobufError.
import { getOrInsert } from "../../base/std/collections.ts"
import { catching } from "../../base/std/errors.ts"
import { isValidUtf8 } from "../scanUtf8.ts"

/** An integer is a `number` up to 2^53 and a `bigint` above. */
export type Integer = number | bigint

/** JSON has no such numbers, so they are texts, in the spelling of EMQX. */
export type Float = number | "nan" | "infinity" | "-infinity"

/** A "string" must be UTF-8. A "text" that is not UTF-8 stays bytes. A function gives the fields of an inner message. */
export type Kind = "uint32" | "uint64" | "bool" | "float" | "double" | "string" | "text" | "bytes" | (() => Fields)

/** The fields of a message by their numbers. The reader skips all others. */
export interface Fields {
  /** An error in such an inner message ends only this message. It keeps the fields before, and gets the field `error`. */
  readonly isIsolated?: true
  readonly [number: number]: readonly [name: string, kind: Kind, repeated?: "repeated"]
}

export class ProtobufError extends Error {
  /** True if the message may be correct, but has more values or levels than the reader takes. */
  readonly isLimit: boolean

  constructor(message: string, isLimit = false) {
    super(message)
    this.isLimit = isLimit
  }
}

/** An exception takes as long as this many values. */
const valuesOfError = 20

/** Counts the values of one message, because each takes time and memory. */
export class ValueCount {
  count = 0
  private readonly most: number

  constructor(most: number) {
    this.most = most
  }

  /** Throws ProtobufError. */
  add(values: number): void {
    this.count += values
    if (this.count > this.most) throw new ProtobufError(`it has more than ${this.most} values`, true)
  }

  /** Returns the text of an error that concerns only a part of the message. Throws all others again. */
  tolerate(thrown: unknown): string {
    if (!(thrown instanceof ProtobufError) || thrown.isLimit) throw thrown
    this.add(valuesOfError)
    return thrown.message
  }
}

export const integerOf = (value: bigint): Integer => Number.isSafeInteger(Number(value)) ? Number(value) : value

export const floatOf = (value: number): Float =>
  Number.isFinite(value) ? value : value > 0 ? "infinity" : value < 0 ? "-infinity" : "nan"

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true })

/** Returns the bytes if they are not UTF-8. */
export const textOf = (bytes: Uint8Array): string | Uint8Array =>
  isValidUtf8(bytes, 0, bytes.length) ? utf8.decode(bytes) : bytes

const Wire = { Varint: 0, Fixed64: 1, Sized: 2, Fixed32: 5 } as const

const wireOf = (kind: Kind): number => {
  if (kind === "uint32" || kind === "uint64" || kind === "bool") return Wire.Varint
  return kind === "float" ? Wire.Fixed32 : kind === "double" ? Wire.Fixed64 : Wire.Sized
}

const repeatedByFields = new Map<Fields, ReadonlyArray<string>>()

const repeatedNames = (fields: Fields): ReadonlyArray<string> =>
  Object.values(fields).flatMap((field) => field[2] === "repeated" ? [field[0]] : [])

const deepest = 64

class Reader {
  private at = 0
  /** The end of the innermost message. */
  private end: number
  private depth = 0
  private readonly bytes: Uint8Array
  private readonly view: DataView
  private readonly values: ValueCount

  constructor(bytes: Uint8Array, values: ValueCount) {
    this.end = bytes.length
    this.bytes = bytes
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    this.values = values
  }

  /** A missing field is left out. A repeated field is always a list. */
  message(fields: Fields, message: Record<string, unknown> = {}): object {
    while (this.at < this.end) {
      this.values.add(1)
      const tag = Number(this.varint())
      if (tag < 8 || tag > 0xffff_ffff) throw this.error("a field has no valid number")
      const field = fields[tag >>> 3]
      if (field === undefined) this.skip(tag & 7)
      else this.field(message, field, tag & 7)
    }
    for (const name of getOrInsert(repeatedByFields, fields, repeatedNames)) message[name] ??= []
    return message
  }

  private inner(fields: Fields): object {
    if (fields.isIsolated !== true) return this.message(fields)
    const { depth, end } = this
    const message = {}
    try {
      return this.message(fields, message)
    } catch (thrown) {
      this.at = this.end = end
      this.depth = depth
      return { ...message, error: this.values.tolerate(thrown) }
    }
  }

  private field(message: Record<string, unknown>, [name, kind, repeated]: Fields[number], wire: number): void {
    const isPacked = repeated !== undefined && wire === Wire.Sized && wireOf(kind) !== Wire.Sized
    if (wire !== wireOf(kind) && !isPacked) throw this.error(`the field ${name} has a wrong type`)
    if (repeated === undefined) {
      message[name] = this.value(kind)
      return
    }
    const list = (message[name] ??= []) as Array<unknown>
    if (isPacked) this.within(() => this.packed(kind, list))
    else list.push(this.value(kind))
  }

  private packed(kind: Kind, list: Array<unknown>): void {
    while (this.at < this.end) {
      this.values.add(1)
      list.push(this.value(kind))
    }
  }

  private value(kind: Kind): unknown {
    switch (kind) {
      case "uint32": {
        // Some encoders write a negative number with 64 bits.
        const value = this.varint()
        return typeof value === "bigint" ? Number(BigInt.asUintN(32, value)) : value >>> 0
      }
      case "uint64":
        return this.varint()
      case "bool":
        return this.varint() !== 0
      case "float":
        return floatOf(this.view.getFloat32(this.take(4), true))
      case "double":
        return floatOf(this.view.getFloat64(this.take(8), true))
      case "bytes":
        return this.sized()
      case "text":
        return textOf(this.sized())
      case "string": {
        const text = textOf(this.sized())
        if (typeof text !== "string") throw this.error("a name is not UTF-8")
        return text
      }
      default:
        return this.within(() => this.inner(kind()))
    }
  }

  private skip(wire: number): void {
    if (wire === Wire.Varint) this.varint()
    else if (wire === Wire.Fixed64) this.take(8)
    else if (wire === Wire.Fixed32) this.take(4)
    else if (wire === Wire.Sized) this.take(Number(this.varint()))
    else throw this.error("a field has an unknown type")
  }

  /** Runs `read` on the next part, which begins with its length. */
  private within<A>(read: () => A): A {
    if (++this.depth > deepest) throw new ProtobufError(`it has more than ${deepest} levels`, true)
    const outerEnd = this.end
    const start = this.take(Number(this.varint()))
    this.end = this.at
    this.at = start
    const result = read()
    this.end = outerEnd
    this.depth--
    return result
  }

  private sized(): Uint8Array {
    const start = this.take(Number(this.varint()))
    return this.bytes.subarray(start, this.at)
  }

  /** A double holds the first seven bytes exactly. */
  private varint(): Integer {
    let low = 0
    let high = 0
    for (let index = 0, factor = 1; index < 10; index++, factor *= 128) {
      const byte = this.view.getUint8(this.take(1))
      if (index < 7) low += (byte & 0x7f) * factor
      else high |= (byte & 0x7f) << 7 * (index - 7)
      if (byte < 0x80) return high === 0 ? low : integerOf(BigInt.asUintN(64, BigInt(high) << 49n | BigInt(low)))
    }
    throw this.error("a number has more than 64 bits")
  }

  /** Returns the position of the next bytes, and goes on behind them. */
  private take(length: number): number {
    if (length > this.end - this.at) throw this.error("a field is cut off")
    return (this.at += length) - length
  }

  private error(reason: string): ProtobufError {
    return new ProtobufError(`${reason} at byte ${this.at}`)
  }
}

/** `A` must be the type that `fields` describes. Throws ProtobufError. */
export const readProtobuf = <A extends object>(bytes: Uint8Array, fields: Fields, values: ValueCount): A =>
  new Reader(bytes, values).message(fields) as A

/** Returns the error instead of throwing it. */
export const orError = <A>(read: () => A): A | ProtobufError => catching(ProtobufError, read)
