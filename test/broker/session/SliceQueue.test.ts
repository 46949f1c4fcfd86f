// What a SliceQueue gives its socket, and when, with a socket whose link the test moves.
import { generate } from "mqtt-packet"
import { expect, it } from "vitest"
import { SliceQueue, smallestSlice } from "../../../src/broker/session/outgoing/SliceQueue.ts"
import { FrameReader } from "../../../src/mqtt/FrameReader.ts"
import { Random } from "../../mqtt/generators.ts"

/** A socket above a kernel that takes bytes up to its limit. */
class Link {
  readonly clock = { now: 1 }
  readonly queue = new SliceQueue(this, this.clock, true)
  readonly written: Array<Buffer> = []
  limit = smallestSlice
  unsent = 0
  private isRefused = false

  get bufferedBytes(): number {
    return Math.max(0, this.unsent - this.limit)
  }

  write(buffer: Buffer, start: number, end: number): boolean {
    this.written.push(Buffer.from(buffer.subarray(start, end)))
    this.unsent += end - start
    this.isRefused ||= this.bufferedBytes > 0
    return !this.isRefused
  }

  limitUnsent(bytes: number): void {
    this.limit = bytes
  }

  add(...packets: ReadonlyArray<Buffer>): void {
    const bytes = Buffer.concat(packets)
    this.queue.write(bytes, 0, bytes.length)
    bytes.fill(0)
  }

  run(millis: number, bytesPerSecond: number): void {
    for (let left = millis; left > 0; left -= 10) {
      this.clock.now += 10
      this.unsent = Math.max(0, this.unsent - bytesPerSecond / 100)
      while (this.isRefused && this.bufferedBytes === 0) {
        this.isRefused = false
        this.queue.drained()
      }
    }
  }

  /** The packets that the socket has got, as short names. */
  get packets(): ReadonlyArray<string> {
    const reader = new FrameReader(Infinity)
    reader.push(Buffer.concat(this.written))
    const names: Array<string> = []
    while (reader.next()) names.push(nameOf(reader.buffer.subarray(reader.start, reader.end)))
    return names
  }
}

const nameOf = (packet: Buffer): string =>
  `${(packet[0] ?? 0) >> 4} ${packet.length} ${packet.subarray(-4).toString("hex")}`

const message = (bytes: number, number = 0): Buffer =>
  generate({ cmd: "publish", topic: "t", payload: `${number}`.padStart(bytes), qos: 0, dup: false, retain: false })
const packet = (cmd: "puback" | "pubrel" | "unsuback", messageId = 1) => generate({ cmd, messageId, granted: [] })
const suback = (messageId: number) => generate({ cmd: "suback", messageId, granted: [0] })
const [pingreq, pingresp] = [generate({ cmd: "pingreq" }), generate({ cmd: "pingresp" })]

it("gives a slow link little, a fast one much, and little again when it becomes slow", () => {
  const link = new Link()
  link.add(message(30_000_000))
  link.run(20_000, 16_000)
  expect(link.unsent).toBeLessThanOrEqual(3 * smallestSlice)
  link.run(1_000, 10_000_000)
  expect(link.limit).toBe(1024 * 1024)
  expect(link.queue.bufferedBytes).toBeLessThan(21_000_000)
  link.run(300_000, 16_000)
  expect(link.unsent).toBeLessThanOrEqual(3 * smallestSlice)
})

it("lets responses pass on a slow link, but no PUBREL, no PINGREQ, and no SUBACK that follows an UNSUBACK", () => {
  const link = new Link()
  const [begun, next] = [message(100_000), message(100_000, 1)]
  const staying = [packet("pubrel"), pingreq, packet("unsuback"), suback(2)]
  link.add(begun, next, packet("puback"), suback(1), ...staying)
  link.add(pingresp)
  expect(link.queue.begunPacketBytes).toBe(begun.length)
  link.run(20_000, 16_000)
  expect(link.packets).toEqual([begun, packet("puback"), suback(1), pingresp, next, ...staying].map(nameOf))
})

it("keeps the order of all packets on a fast link", () => {
  const link = new Link()
  const packets = [message(1_000_000), message(1_000_000, 1), pingresp]
  link.add(...packets)
  link.run(1_000, 10_000_000)
  expect(link.packets).toEqual(packets.map(nameOf))
})

it.each([1, 2, 3, 4])("sends each packet whole and once, and each kind in order (seed %i)", (seed) => {
  const random = new Random(seed)
  const link = new Link()
  const added: Array<Buffer> = []
  for (let step = 0; step < 200; step++) {
    const packets = Array.from({ length: random.one([1, 1, 3, 20]) }, (_, index) => {
      const size = random.one([0, 0, 0, 10, 10, 500, 500, 5_000, 16_380, 50_000])
      return size === 0 ? packet("puback", step * 20 + index + 1) : message(size, step * 20 + index)
    })
    added.push(...packets)
    link.add(...packets)
    link.run(random.one([0, 10, 300, 3_000]), random.one([0, 16_000, 16_000, 100_000, 3_000_000]))
    const length = (buffers: ReadonlyArray<Buffer>) => buffers.reduce((sum, one) => sum + one.length, 0)
    expect(link.queue.bufferedBytes - link.bufferedBytes).toBe(length(added) - length(link.written))
  }
  if (seed % 2 === 0) link.queue.release()
  else link.run(10_000, 10_000_000)
  const byKind = (names: ReadonlyArray<string>) => Object.groupBy(names, (name) => name.charAt(0))
  expect(byKind(link.packets)).toEqual(byKind(added.map(nameOf)))
})
