// Decodes CBOR [RFC8949]. cborg reads the tokens. Its own `decode` has no limits, and refuses unknown tags, keys that
// are no texts, and strings of indefinite length.
import { type Token, Tokenizer, Type } from "cborg"
import { Buffer } from "node:buffer"
import { exactNumber, type Json } from "../../../base/platform/json/Json.ts"
import { floatOf, integerOf } from "../../../mqtt/sparkplug/readProtobuf.ts"
import { binaryFormat, bytesValue, keyOf, setMember, type Walk } from "./values.ts"

const options = { allowBigInt: true, allowIndefinite: true, allowUndefined: true, rejectInvalidUtf8: true }

const indefinite = new Map([[0x5f, Type.bytes], [0x7f, Type.string]])
const Tag = { Bignum: 2, NegativeBignum: 3, DecimalFraction: 4 } as const
/** A date as text, a time in seconds, a URI, and the mark of self-described CBOR. */
const transparentTags = new Set([0, 1, 32, 55_799])
const largestBignumBytes = 128

type Item = Pick<Token, "type" | "value">

const isInteger = (value: Json | undefined): value is number | bigint =>
  typeof value === "bigint" || Number.isSafeInteger(value)

class CborReader {
  private readonly tokens: Tokenizer
  private readonly walk: Walk

  constructor(payload: Uint8Array, walk: Walk) {
    this.tokens = new Tokenizer(payload, options)
    this.walk = walk
  }

  whole(): Json {
    const value = this.valueOf(this.next())
    if (!this.tokens.done()) throw new RangeError(`bytes follow its end at byte ${this.tokens.pos()}`)
    return value
  }

  private next(): Item {
    const { tokens, walk } = this
    const type = indefinite.get(tokens.data[tokens.pos()] ?? 0)
    if (type === undefined) return tokens.next()
    tokens._pos++
    const chunks = []
    for (let chunk = tokens.next(); chunk.type !== Type.break; chunk = tokens.next()) {
      walk.enter(chunks.length)
      if (walk.leave(chunk).type !== type) throw new RangeError("a chunk of a string has another type")
      chunks.push(chunk.value)
    }
    return { type, value: type === Type.bytes ? Buffer.concat(chunks) : chunks.join("") }
  }

  private valueOf({ type, value }: Item): Json {
    if (type === Type.array) return this.list(value)
    if (type === Type.map) return this.map(value)
    if (type === Type.tag) return this.tagged(value)
    if (type === Type.break) throw new RangeError("a break stands where a value is expected")
    return type === Type.float ? floatOf(value) : type === Type.bytes ? bytesValue(value) : value ?? null
  }

  private member(step: string | number, item?: Item): Json {
    this.walk.enter(step)
    return this.walk.leave(this.valueOf(item ?? this.next()))
  }

  private list(length: number): Json {
    const list: Array<Json> = []
    while (list.length < length) {
      const item = this.next()
      if (length === Infinity && item.type === Type.break) break
      list.push(this.member(list.length, item))
    }
    return list
  }

  private map(length: number): Json {
    const map: Record<string, Json> = {}
    for (let index = 0; index < length; index++) {
      const item = this.next()
      if (length === Infinity && item.type === Type.break) break
      // The escapes of a key within a key would double with each level.
      if (!item.type.terminal) throw new RangeError("a key is a list, a map or a tag")
      const key = keyOf(this.valueOf(item))
      setMember(map, key, this.member(key))
    }
    return map
  }

  private tagged(tag: number | bigint): Json {
    const item = this.next()
    if (tag === Tag.Bignum || tag === Tag.NegativeBignum) {
      if (item.type !== Type.bytes || item.value.length > largestBignumBytes) {
        throw new RangeError(`a bignum needs a byte string of at most ${largestBignumBytes} bytes`)
      }
      const size = BigInt(`0x0${Buffer.from(item.value).toString("hex")}`)
      return integerOf(tag === Tag.Bignum ? size : -1n - size)
    }
    const value = this.member("value", item)
    if (tag !== Tag.DecimalFraction) return transparentTags.has(Number(tag)) ? value : { tag, value }
    const [exponent, mantissa] = Array.isArray(value) ? value : []
    if (isInteger(exponent) && isInteger(mantissa)) return exactNumber(`${mantissa}e${exponent}`)
    throw new RangeError("a decimal fraction needs two integers")
  }
}

export const cborFormat = binaryFormat("CBOR", (payload, walk) => new CborReader(payload, walk).whole())
