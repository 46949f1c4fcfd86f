// The tagged fields at the end of a row. Each has a tag, a length and a value, and the tag 0 ends them. A reader skips
// the tags that it does not know, so a new field needs no new store format. A value that is undefined is not written.
// Invariant: a tag is never used again for another field of the same row.
import type { RecordReader } from "./RecordReader.ts"
import type { RecordWriter } from "./RecordWriter.ts"

export interface FieldType<A> {
  /** Writes the length and the value. */
  write(to: RecordWriter, value: A): void
  read(from: RecordReader, size: number): A
}

export const text: FieldType<string> = {
  write: (to, value) => to.shortText(value),
  read: (from, size) => from.textOf(size)
}

export const bytes: FieldType<Uint8Array> = {
  write: (to, value) => {
    to.varint(value.length)
    to.raw(value)
  },
  read: (from, size) => new Uint8Array(from.take(size))
}

export const boolean: FieldType<boolean> = {
  write: (to, value) => number.write(to, value ? 1 : 0),
  read: (from, size) => number.read(from, size) !== 0
}

const floatBytes = 8

/** A natural number takes as few bytes as it needs, and any other number the eight of a float. */
export const number: FieldType<number> = {
  write: (to, value) => {
    if (!Number.isSafeInteger(value) || value < 0) {
      to.uint8(floatBytes)
      return to.float64(value)
    }
    const start = to.beginSized()
    for (let rest = value; rest > 0; rest = Math.floor(rest / 256)) to.uint8(rest % 256)
    to.endSized(start)
  },
  read: (from, size) => {
    if (size === floatBytes) return from.float64()
    let value = 0
    for (let index = 0, factor = 1; index < size; index++, factor *= 256) value += from.uint8() * factor
    return value
  }
}

type Declaration<Row> = {
  readonly [Name in keyof Row]-?: readonly [tag: number, type: FieldType<Exclude<Row[Name], undefined>>]
}

/** Fields are themselves a type of field, for a value that has several parts. */
export class Fields<Row extends object> implements FieldType<Row> {
  private readonly all: ReadonlyArray<{ name: keyof Row; tag: number; type: FieldType<unknown> }>
  private readonly byTag: Array<(typeof this.all)[number] | undefined> = []

  constructor(declaration: Declaration<Row>) {
    const names = Object.keys(declaration) as Array<keyof Row>
    this.all = names.map((name) => ({ name, tag: declaration[name][0], type: declaration[name][1] }))
    for (const field of this.all) {
      if (field.tag < 1 || this.byTag[field.tag] !== undefined) throw new Error(`the tag ${field.tag} is not free`)
      this.byTag[field.tag] = field
    }
  }

  /** Writes the fields that end a row. */
  append(to: RecordWriter, row: Row): void {
    this.writeEach(to, row)
    to.uint8(0)
  }

  /** Reads the fields that end a row into `row`. */
  readInto<Into extends Partial<Row>>(from: RecordReader, row: Into): Into {
    for (let tag = from.varint(); tag !== 0; tag = from.varint()) this.readOne(from, tag, row)
    return row
  }

  write(to: RecordWriter, row: Row): void {
    const start = to.beginSized()
    this.writeEach(to, row)
    to.endSized(start)
  }

  read(from: RecordReader, size: number): Row {
    const row: Partial<Row> = {}
    for (const end = from.offset + size; from.offset < end;) this.readOne(from, from.varint(), row)
    return row as Row
  }

  private writeEach(to: RecordWriter, row: Row): void {
    for (const { name, tag, type } of this.all) {
      const value = row[name]
      if (value === undefined) continue
      to.varint(tag)
      type.write(to, value)
    }
  }

  private readOne(from: RecordReader, tag: number, row: Partial<Row>): void {
    const size = from.varint()
    const end = from.offset + size
    if (end > from.bytes.length) throw new RangeError("a field ends too early")
    const field = this.byTag[tag]
    if (field !== undefined) row[field.name] = field.type.read(from, size) as Row[keyof Row]
    from.offset = end
  }
}

export const skipFields = (from: RecordReader): void => {
  while (from.varint() !== 0) from.skipShortText()
}

/** Null is a value without bytes. */
export const orNull = <A>(type: FieldType<A>): FieldType<A | null> => ({
  write: (to, value) => {
    const start = to.beginSized()
    if (value !== null) type.write(to, value)
    to.endSized(start)
  },
  read: (from, size) => size === 0 ? null : type.read(from, from.varint())
})
