// Sends and receives bursts of numbered messages with MQTT 3.1.1. It works on bytes, because the bursts are long.
import { assert } from "@effect/vitest"
import { publishBytes } from "./packets.ts"
import type { TestClient } from "./TestClient.ts"

const atOnce = 20_000

const response = (header: number, packet: Buffer, at: number): Buffer =>
  Buffer.of(header, 2, packet.readUInt8(at), packet.readUInt8(at + 1))

/** Publishes the numbers from `first` on to the topic "t". Returns when the broker has acknowledged all. */
export const publishBurst = async (client: TestClient, qos: 0 | 1 | 2, count: number, first = 0): Promise<void> => {
  for (let sent = 0; sent < count; sent += atOnce) {
    const packets = Array.from(
      { length: Math.min(atOnce, count - sent) },
      (_, index) =>
        publishBytes(4, 0x30 | qos << 1, "t", {
          payload: `${first + sent + index}`,
          ...qos === 0 ? {} : { messageId: index + 1 }
        })
    )
    const responses = async (header: number) => {
      const frames: Array<Buffer> = []
      for (const _ of packets) frames.push(await client.nextFrame())
      assert.isTrue(frames.every((frame) => frame[0] === header))
      return frames
    }
    client.send(Buffer.concat(packets))
    if (qos === 1) await responses(0x40)
    if (qos < 2) continue
    client.send(Buffer.concat((await responses(0x50)).map((pubrec) => response(0x62, pubrec, 2))))
    await responses(0x70)
  }
  await client.ping()
}

/** Expects the numbers from `first` on, in order, and completes their exchanges. */
export const receiveBurst = async (client: TestClient, count: number, first = 0): Promise<void> => {
  const responses: Array<Buffer> = []
  const flush = () => responses.length > 0 && client.send(Buffer.concat(responses.splice(0)))
  const respond = (packet: Buffer) => responses.push(packet) === 1 && setImmediate(flush)
  for (let received = 0, open = 0; received < count || open > 0;) {
    const frame = await client.nextFrame(`message ${first + received}`)
    if (frame[0] === 0x62) {
      open--
      respond(response(0x70, frame, 2))
      continue
    }
    const qos = frame.readUInt8(0) >> 1 & 3
    const [payload, expected] = [frame.toString("latin1", qos === 0 ? 5 : 7), `${first + received++}`]
    if (payload !== expected) assert.fail(`expected message ${expected}, but came ${payload}`)
    if (qos === 2) open++
    if (qos > 0) respond(response(qos === 1 ? 0x40 : 0x50, frame, 5))
  }
  flush()
  await client.expectNothing()
}
