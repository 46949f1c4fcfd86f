// A list or an object of a large JSON text whose parts are read when they are needed. To make all values of one megabyte
// can take more than 100 ms, but most readers pick a few parts, or write them again as they are. Pure.
// To code that only reads it, the value behaves like the list or object that `readJson` returns.
import type { Json } from "./Json.ts"
import { Code } from "./JsonCheck.ts"
import { JsonCursor, setKey } from "./JsonCursor.ts"

export interface CheckedJson {
  readonly text: string
  readonly hasSpaces: boolean
  readonly ends: ReadonlyMap<number, number> | undefined
}

const self = Symbol("LazyJson")

/** Undefined: this is an ordinary list or object. */
export const lazyOf = (value: object): LazyJson | undefined => (value as { readonly [self]?: LazyJson })[self]

/** When a value is read as a whole, its smaller parts become ordinary values. */
const smallestLazy = 256

const fewNames = 32

type Target = Array<Json> | { [name: string]: Json }

export const lazyValue = (source: CheckedJson, at: number): Json => {
  const cursor = new JsonCursor(source.text, at)
  const code = cursor.next()
  if (code !== Code.openList && code !== Code.openObject) return cursor.value()
  return new Proxy<Target>(code === Code.openList ? [] : {}, new LazyJson(source, cursor.at))
}

/** The methods of ProxyHandler serve code that does not know this class. They read all parts. */
export class LazyJson implements ProxyHandler<Target> {
  private readonly source: CheckedJson
  private readonly start: number
  /** The position of each part, followed by the end of the whole. Undefined until a part is needed. */
  private starts: Array<number> | undefined = undefined
  /** For an object: the name of each part. */
  private names: Array<string> | undefined = undefined
  /** For an object with many names: the number of each. */
  private numbers: Map<string, number> | undefined = undefined
  private parts: Map<number, Json> | undefined = undefined
  private written: string | undefined = undefined
  private isFilled = false

  constructor(source: CheckedJson, start: number) {
    this.source = source
    this.start = start
  }

  /** The value as JSON on one line. */
  get text(): string {
    if (this.written !== undefined) return this.written
    const { hasSpaces, text } = this.source
    const cursor = new JsonCursor(text, this.start)
    this.skip(cursor)
    return this.written = hasSpaces
      ? new JsonCursor(text, this.start).compacted(cursor.at)
      : text.slice(this.start, cursor.at)
  }

  /** The number of elements of a list. */
  get length(): number {
    return this.positions().length - 1
  }

  /** Returns the value of a key, or an element counted from 0. Undefined: there is none. */
  part(key: string | number): Json | undefined {
    const starts = this.positions()
    const index = typeof key === "string" ? this.numberOf(key) : this.names === undefined ? key : undefined
    if (index === undefined || index < 0 || index >= this.length) return undefined
    let part = this.parts?.get(index)
    if (part === undefined) {
      const start = starts[index] ?? 0
      part = lazyValue(this.source, start)
      // A short word or number is cheaper to read again than to keep.
      if (typeof part === "object" || (starts[index + 1] ?? 0) - start > 64) (this.parts ??= new Map()).set(index, part)
    }
    return part
  }

  private numberOf(name: string): number | undefined {
    const { names } = this
    if (names === undefined || names.length <= fewNames) return names?.lastIndexOf(name)
    if (this.numbers === undefined) {
      this.numbers = new Map()
      for (let index = 0; index < names.length; index++) this.numbers.set(names[index] ?? "", index)
    }
    return this.numbers.get(name)
  }

  private skip(cursor: JsonCursor): void {
    cursor.next()
    const end = this.source.ends?.get(cursor.at)
    if (end === undefined) cursor.skipValue()
    else cursor.at = end
  }

  private positions(): ReadonlyArray<number> {
    if (this.starts !== undefined) return this.starts
    const { text } = this.source
    const starts: Array<number> = []
    const cursor = new JsonCursor(text, this.start + 1)
    if (text.charCodeAt(this.start) === Code.openObject) this.names = []
    while (cursor.hasPart()) {
      this.names?.push(cursor.string())
      starts.push(cursor.at)
      this.skip(cursor)
    }
    starts.push(cursor.at)
    return this.starts = starts
  }

  private filled(target: Target): Target {
    if (this.isFilled) return target
    this.isFilled = true
    const starts = this.positions()
    const read = (index: number): Json => {
      const start = starts[index] ?? 0
      const isSmall = (starts[index + 1] ?? 0) - start < smallestLazy
      return isSmall ? new JsonCursor(this.source.text, start).value() : lazyValue(this.source, start)
    }
    if (Array.isArray(target)) { for (let index = 0; index < this.length; index++) target.push(read(index)) }
    else this.names?.forEach((name, index) => setKey(target, name, read(index)))
    return target
  }

  get(target: Target, key: string | symbol): unknown {
    return key === self ? this : Reflect.get(this.filled(target), key)
  }

  has(target: Target, key: string | symbol): boolean {
    return Reflect.has(this.filled(target), key)
  }

  ownKeys(target: Target): Array<string | symbol> {
    return Reflect.ownKeys(this.filled(target))
  }

  getOwnPropertyDescriptor(target: Target, key: string | symbol): PropertyDescriptor | undefined {
    return Reflect.getOwnPropertyDescriptor(this.filled(target), key)
  }
}
