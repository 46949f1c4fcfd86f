// Declares the layout of a rare frame once. Its type, its reader and its writer follow from the declaration. Frames that
// carry messages or run for each CONNECT use BodyReader and BodyWriter directly, which is faster.
// A reader ignores the bytes after its last field, so a later release can add fields there.
import { BodyReader, BodyWriter } from "./frameBody.ts"

export interface Layout<A> {
  readFrom(from: BodyReader): A
  writeTo(to: BodyWriter, value: A): void
  /** Reads a whole body. Throws the errors of BodyReader. */
  read(body: Buffer): A
  /** Returns a whole body, which the caller may keep. */
  write(value: A): Uint8Array
}

export type Type<L> = L extends Layout<infer A> ? A : never

const scratch = new BodyWriter()

export const make = <A>(readFrom: Layout<A>["readFrom"], writeTo: Layout<A>["writeTo"]): Layout<A> => ({
  readFrom,
  writeTo,
  read: (body) => readFrom(new BodyReader(body)),
  write: (value) => {
    writeTo(scratch.reset(), value)
    return scratch.written().slice()
  }
})

/** Gives the same bytes another type. `decode` may throw to refuse the frame. */
export const transform = <A, B>(layout: Layout<A>, decode: (stored: A) => B, encode: (value: B) => NoInfer<A>) =>
  make<B>((from) => decode(layout.readFrom(from)), (to, value) => layout.writeTo(to, encode(value)))

export const uint8 = make<number>((from) => from.uint8(), (to, value) => to.uint8(value))
export const uint16 = make<number>((from) => from.uint16(), (to, value) => to.uint16(value))
export const uint32 = make<number>((from) => from.uint32(), (to, value) => to.uint32(value))
export const uint64 = make<number>((from) => from.uint64(), (to, value) => to.uint64(value))
export const float64 = make<number>((from) => from.float64(), (to, value) => to.float64(value))
export const text = make<string>((from) => from.text(), (to, value) => to.text(value))
export const data = make<Uint8Array>((from) => from.data(), (to, value) => to.data(value))
export const bytes = (size: number) => make<Buffer>((from) => Buffer.from(from.take(size)), (to, all) => to.raw(all))
export const flag = transform(uint8, (byte) => byte === 1, (isSet) => isSet ? 1 : 0)

/** The reader cuts a longer text off. */
export const shortText = (maxLength: number) => transform(text, (all) => all.slice(0, maxLength), (all) => all)

/** The fields follow each other in the order of their declaration. */
export const struct = <A extends object>(fields: { [Key in keyof A]: Layout<A[Key]> }): Layout<Readonly<A>> => {
  const keys = Object.keys(fields) as Array<keyof A>
  return make<A>(
    (from) => Object.fromEntries(keys.map((key) => [key, fields[key].readFrom(from)])) as A,
    (to, value) => keys.forEach((key) => fields[key].writeTo(to, value[key]))
  )
}

/** The items follow their `count`. Without one, they fill the rest of the frame. */
export const list = <A>(item: Layout<A>, count?: Layout<number>) =>
  make<ReadonlyArray<A>>((from) => {
    const length = count?.readFrom(from)
    const items: Array<A> = []
    while (length === undefined ? !from.atEnd : items.length < length) items.push(item.readFrom(from))
    return items
  }, (to, items) => {
    count?.writeTo(to, items.length)
    for (const one of items) item.writeTo(to, one)
  })

export const texts = list(text)

/** A list in which each value follows its key, a text. */
export const map = <A>(layout: Layout<A>, count?: Layout<number>) =>
  transform(
    list(struct({ key: text, value: layout }), count),
    (entries): ReadonlyMap<string, A> => new Map(entries.map(({ key, value }) => [key, value])),
    (all) => Array.from(all, ([key, value]) => ({ key, value }))
  )

/** A lower version of the protocol ends the frame before this field. */
export const optional = <A>(layout: Layout<A>, absent: NoInfer<A>) =>
  make<A>((from) => from.atEnd ? absent : layout.readFrom(from), layout.writeTo)
