// The mark of a message that goes from broker to broker. It is a user property with the id of the message and the names
// of the brokers that it has crossed (publish/BridgeMarks.ts). Packets for bridges and for the store have it among
// their properties. In memory it is kept apart from the bytes, in `Message.mark`. So other clients neither see it nor
// pay for it.
//
// The text has four parts. First comes the series of a broker process (8 characters), then the number of the message
// in this series (12 hexadecimal digits). Then each broker adds a space, the hash of the topic that the message has in
// this broker (8 digits), a tilde and its name. Last comes the seal: a dot, a random salt (8 digits) and the hash of
// the payload (16 digits), as in "k3J9x0Qa0000000000b8 e40c292c~7f3a9c01.5d41402a0123456789abcdef". The fixed lengths
// let the functions here read and write four bytes at a time, because readInt32LE compiles to a plain load.
//
// A mark may lack the seal, as that of a stored message can. It then fits any payload, and the next broker seals it.
// In the same way, a name without a hash fits any topic.
import { Buffer } from "node:buffer"
import { copyBytes } from "../base/std/copyBytes.ts"
import { type Digest, hashPayload, type WithPayload } from "./hashPayload.ts"
import { Property } from "./Properties.ts"

export const markName = "emqttd-bridge"

/** The property begins with its identifier, the length of its name, and its name: 16 bytes. */
const beginning = Buffer.from([Property.UserProperty, 0, markName.length, ...Buffer.from(markName, "latin1")])
const seriesAt = beginning.length + 2
export const seriesLength = 8
const numberAt = seriesAt + seriesLength
const pathAt = numberAt + 12
const sealLength = 25
const dot = 0x2e
const longest = pathAt + 2_000 + sealLength
const hashLength = 8
/** Stands before a name in a path, in the place of the hash of the topic. */
export const blankHash = `${"0".repeat(hashLength)}~`

/** One pass of a message through a broker. */
export interface Visit {
  readonly name: string
  /** The index in `Mark.topics`. Undefined: the broker has not named the topic. */
  readonly topicIndex: number | undefined
}

/** The part of a mark that many messages share: the series, and the brokers that they have crossed. */
export class MarkTrail {
  readonly series: string
  /** A space, `blankHash` and a name for each visit. */
  readonly path: string
  readonly visits: ReadonlyArray<Visit>
  /** How many different brokers the message has left when it arrives with this mark. */
  readonly hops: number
  /** The positions of the hashes of topics in `property`. */
  readonly hashesAt: ReadonlyArray<number>
  readonly isSealed: boolean
  /** The bytes of the property, with 0 as the number, in the hashes and in the seal. */
  readonly property: Buffer

  /** `series` has `seriesLength` characters. All texts are ASCII. */
  constructor(series: string, path: string, isSealed = true) {
    this.series = series
    this.path = path
    const hashesAt: Array<number> = []
    this.visits = Array.from(
      path.matchAll(/[^ ]+/g),
      ({ 0: part, index }) =>
        part.startsWith(blankHash)
          ? { name: part.slice(blankHash.length), topicIndex: hashesAt.push(pathAt + index) - 1 }
          : { name: part, topicIndex: undefined }
    )
    this.hashesAt = hashesAt
    this.hops = new Set(this.visits.map(({ name }) => name)).size
    this.isSealed = isSealed
    const seal = isSealed ? ".".padEnd(sealLength, "0") : ""
    const value = Buffer.from(`${series}${"0".repeat(pathAt - numberAt)}${path}${seal}`, "latin1")
    this.property = Buffer.concat([beginning, Buffer.of(value.length >>> 8, value.length & 0xff), value])
  }
}

/** Belongs to one message. The digest is the hash of its payload. */
export interface Mark extends Digest {
  /** Changes once, when the message has entered this broker. */
  trail: MarkTrail
  /** The hashes of its topics in the brokers of the trail. They change with the trail. */
  topics: ReadonlyArray<number>
  /** Below 2 ** 48. */
  readonly number: number
  /** Random, so that nobody can foresee the mark of a message. 0 if the first broker has made no seal. */
  readonly salt: number
}

/**
 * A message that returns to a broker under another topic may be a reply that has copied the payload and the properties
 * of its request. It may also go round in a loop that changes its topic, which this limit of visits ends.
 */
export const maxVisits = 3

/** Binds the mark to the payload of this message. */
export const seal = (mark: Mark, message: WithPayload): void => hashPayload(message, mark.salt, mark.number | 0, mark)

/**
 * Returns the mark, bound to the payload. Undefined: its seal is for another payload. So a client has copied the mark
 * into a new message.
 */
export const fittingMark = (mark: Mark, message: WithPayload): Mark | undefined => {
  const { high, low } = mark
  seal(mark, message)
  return !mark.trail.isSealed || (mark.high === high && mark.low === low) ? mark : undefined
}

/** The last trails that were read. Messages of one broker follow each other, so a few are enough. */
const trails: Array<MarkTrail | undefined> = new Array<undefined>(64).fill(undefined)

/** Returns undefined if the property in buffer[at..next) is not the mark property, or if its text is not a mark. */
export const readMark = (buffer: Buffer, at: number, next: number): Mark | undefined => {
  const size = next - at
  if (size < pathAt + 2 || size > longest || !isEqual(buffer, at, beginning, 0, beginning.length)) return undefined
  const high = digitsIn(buffer.readInt32LE(at + numberAt))
  const middle = digitsIn(buffer.readInt32LE(at + numberAt + 4))
  const low = digitsIn(buffer.readInt32LE(at + numberAt + 8))
  if ((high | middle | low) < 0) return undefined
  const number = high * 0x1_0000_0000 + middle * 0x1_0000 + low
  const sealAt = next - sealLength
  const isSealed = sealAt >= at + pathAt + 2 && isSeal(buffer, sealAt)
  const trail = trailOf(buffer, at, isSealed ? sealAt : next, isSealed)
  if (trail === undefined) return undefined
  const topics = hashesIn(buffer, at, trail)
  if (!isSealed) return { trail, topics, number, salt: 0, high: 0, low: 0 }
  const salt = wordAt(buffer, sealAt + 1)
  return { trail, topics, number, salt, high: wordAt(buffer, sealAt + 9), low: wordAt(buffer, sealAt + 17) }
}

const hashesIn = (buffer: Buffer, at: number, { hashesAt }: MarkTrail): ReadonlyArray<number> =>
  hashesAt.map((offset) => wordAt(buffer, at + offset))

const isSeal = (buffer: Buffer, at: number): boolean => {
  if (buffer[at] !== dot) return false
  let digits = 0
  for (let part = at + 1; part < at + sealLength; part += 4) digits |= digitsIn(buffer.readInt32LE(part))
  return digits >= 0
}

/** buffer[at..end) is the property without its seal. */
const trailOf = (buffer: Buffer, at: number, end: number, isSealed: boolean): MarkTrail | undefined => {
  const size = end - at
  const slot = (buffer.readInt32LE(at + seriesAt) ^ buffer.readInt32LE(end - 4) ^ size) & (trails.length - 1)
  const known = trails[slot]
  if (
    known?.isSealed === isSealed && pathAt + known.path.length === size &&
    isEqual(buffer, at + seriesAt, known.property, seriesAt, numberAt) &&
    hasPath(buffer, at, known)
  ) return known
  const series = buffer.toString("latin1", at + seriesAt, at + numberAt)
  const path = buffer.toString("latin1", at + pathAt, end).replace(/ [\da-f]{8}~/g, ` ${blankHash}`)
  return /^[!-~]{8}( [!-~]+)+$/.test(series + path) ? trails[slot] = new MarkTrail(series, path, isSealed) : undefined
}

/** Compares the path of the property at `at`, without the hashes of topics. */
const hasPath = (buffer: Buffer, at: number, { hashesAt, path, property }: MarkTrail): boolean => {
  let from = pathAt
  for (const hashAt of hashesAt) {
    if (!isEqual(buffer, at + from, property, from, hashAt)) return false
    if ((digitsIn(buffer.readInt32LE(at + hashAt)) | digitsIn(buffer.readInt32LE(at + hashAt + 4))) < 0) return false
    from = hashAt + hashLength
  }
  return isEqual(buffer, at + from, property, from, pathAt + path.length)
}

/** Compares the bytes from `at` on with known[from..to). */
const isEqual = (buffer: Buffer, at: number, known: Buffer, from: number, to: number): boolean => {
  const shift = at - from
  let index = from
  for (; index + 4 <= to; index += 4) if (buffer.readInt32LE(shift + index) !== known.readInt32LE(index)) return false
  for (; index < to; index++) if (buffer[shift + index] !== known[index]) return false
  return true
}

/** The size of the property in bytes. */
export const markSize = ({ trail }: Mark): number => trail.property.length

/** Writes the property and returns the position after it. */
export const writeMark = (mark: Mark, target: Buffer, at: number): number => {
  const { number, topics, trail: { hashesAt, isSealed, property } } = mark
  const end = at + property.length
  copyBytes(property, 0, property.length, target, at)
  target.writeInt32LE(textOf(Math.floor(number / 0x1_0000_0000)), at + numberAt)
  writeWord(number | 0, target, at + numberAt + 4)
  for (let index = 0; index < hashesAt.length; index++) {
    writeWord(topics[index] as number, target, at + (hashesAt[index] as number))
  }
  if (isSealed) {
    writeWord(mark.salt, target, end - 24)
    writeWord(mark.high, target, end - 16)
    writeWord(mark.low, target, end - 8)
  }
  return end
}

/** Writes 32 bits as eight hexadecimal digits. */
const writeWord = (word: number, target: Buffer, at: number): void => {
  target.writeInt32LE(textOf(word >>> 16), at)
  target.writeInt32LE(textOf(word & 0xffff), at + 4)
}

const wordAt = (buffer: Buffer, at: number): number =>
  digitsIn(buffer.readInt32LE(at)) << 16 | digitsIn(buffer.readInt32LE(at + 4))

/** Four hexadecimal digits as the bytes of an integer. The digit with the highest value comes first. */
const textOf = (value: number): number => {
  const digits = value >>> 12 | value & 0xf00 | (value & 0xf0) << 12 | (value & 0xf) << 24
  const letters = (digits + 0x0606_0606) >>> 4 & 0x0101_0101
  return digits + 0x3030_3030 + letters * 0x27
}

/** The reverse of `textOf`. Returns -1 if the bytes are other characters. */
const digitsIn = (text: number): number => {
  const digits = (text & 0x0f0f_0f0f) + (text >>> 6 & 0x0101_0101) * 9
  const value = (digits & 0xf) << 12 | digits & 0xf00 | digits >>> 12 & 0xf0 | digits >>> 24 & 0xf
  return textOf(value) === text ? value : -1
}
