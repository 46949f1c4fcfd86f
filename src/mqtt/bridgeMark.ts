// The mark of a message that goes from broker to broker. It is a user property with the id of the message and the names
// of the brokers that it has crossed (publish/BridgeMarks.ts). Packets for bridges and for the store have it among
// their properties. In memory it is kept apart from the bytes, in `Message.mark`. So other clients neither see it nor
// pay for it.
//
// The text has three parts. First comes the series of a broker process (8 characters), then the number of the message
// in this series (12 hexadecimal digits). Then each broker adds a space and its name: "k3J9x0Qa0000000000b8 7f3a9c01
// e5f6a7b8". The fixed lengths let the functions here read and write four bytes at a time, because readInt32LE compiles
// to a plain load.
import { Buffer } from "node:buffer"
import { copyBytes } from "./copyBytes.ts"
import { Property } from "./Properties.ts"

export const markName = "emqttd-bridge"

/** The property begins with its identifier, the length of its name, and its name: 16 bytes. */
const beginning = Buffer.from([Property.UserProperty, 0, markName.length, ...Buffer.from(markName, "latin1")])
const seriesAt = beginning.length + 2
export const seriesLength = 8
const numberAt = seriesAt + seriesLength
const pathAt = numberAt + 12
const longest = pathAt + 1_000

/** The part of a mark that many messages share: the series, and the brokers that they have crossed. */
export class MarkWay {
  readonly series: string
  /** A space and a name for each broker. */
  readonly path: string
  /** How many bridges the message has crossed when it arrives with this mark. */
  readonly hops: number
  /** The bytes of the property, with 0 as the number. */
  readonly property: Buffer

  /** `series` has `seriesLength` characters. All texts are ASCII. */
  constructor(series: string, path: string) {
    this.series = series
    this.path = path
    this.hops = path.split(" ").length - 1
    const value = Buffer.from(`${series}${"0".repeat(pathAt - numberAt)}${path}`, "latin1")
    this.property = Buffer.concat([beginning, Buffer.of(value.length >>> 8, value.length & 0xff), value])
  }
}

/** Belongs to one message. */
export interface Mark {
  /** Changes once, when the message has entered this broker. */
  way: MarkWay
  /** Below 2 ** 48. */
  readonly number: number
}

/** The last ways that were read. Messages of one broker follow each other, so a few are enough. */
const ways: Array<MarkWay | undefined> = new Array<undefined>(64).fill(undefined)

/** Returns undefined if the property in buffer[at..next) is not the mark property, or if its text is not a mark. */
export const readMark = (buffer: Buffer, at: number, next: number): Mark | undefined => {
  const size = next - at
  if (size < pathAt + 2 || size > longest || !isEqual(buffer, at, beginning, 0, beginning.length)) return undefined
  const high = digitsIn(buffer.readInt32LE(at + numberAt))
  const middle = digitsIn(buffer.readInt32LE(at + numberAt + 4))
  const low = digitsIn(buffer.readInt32LE(at + numberAt + 8))
  if ((high | middle | low) < 0) return undefined
  const slot = (buffer.readInt32LE(at + seriesAt) ^ buffer.readInt32LE(next - 4) ^ size) & (ways.length - 1)
  let way = ways[slot]
  if (
    way?.property.length !== size || !isEqual(buffer, at + seriesAt, way.property, seriesAt, numberAt) ||
    !isEqual(buffer, at + pathAt, way.property, pathAt, size)
  ) {
    const series = buffer.toString("latin1", at + seriesAt, at + numberAt)
    const path = buffer.toString("latin1", at + pathAt, next)
    if (!/^[!-~]{8}( [!-~]+)+$/.test(series + path)) return undefined
    way = ways[slot] = new MarkWay(series, path)
  }
  return { way, number: high * 0x1_0000_0000 + middle * 0x1_0000 + low }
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
export const markSize = ({ way }: Mark): number => way.property.length

/** Writes the property and returns the position after it. */
export const writeMark = ({ number, way: { property } }: Mark, target: Buffer, at: number): number => {
  copyBytes(property, 0, property.length, target, at)
  const high = Math.floor(number / 0x1_0000)
  target.writeInt32LE(textOf(Math.floor(high / 0x1_0000)), at + numberAt)
  target.writeInt32LE(textOf(high & 0xffff), at + numberAt + 4)
  target.writeInt32LE(textOf(number & 0xffff), at + numberAt + 8)
  return at + property.length
}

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
