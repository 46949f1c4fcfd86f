// Stands between a producer and one real Kafka node, and names itself in the metadata. It loses or changes the
// requests and responses of Produce.
import * as net from "node:net"
import { onTestFinished } from "vitest"

/** A number replaces the request with a response that has this error code for its first partition. */
export type Fault = "pass" | "lose response" | "lose request" | number

const [produceKey, metadataKey] = [0, 3]

const onFrames = (socket: net.Socket, handle: (frame: Buffer) => void): void => {
  let rest = Buffer.alloc(0)
  socket.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk])
    while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE(0)) {
      const end = 4 + rest.readInt32BE(0)
      handle(rest.subarray(0, end))
      rest = rest.subarray(end)
    }
  })
}

const addressBytes = (port: number) => Buffer.concat([Buffer.from("127.0.0.1"), Buffer.of(0, 0, port >> 8, port & 255)])

/** The position of the first batch's length in a request of Produce 8. */
const firstBatchAt = (frame: Buffer): number => {
  const topicAt = 14 + frame.readInt16BE(12) + 12
  return topicAt + 2 + frame.readInt16BE(topicAt) + 8
}

export class FaultyProxy {
  /** For the next requests. Then `otherwise` applies. */
  readonly faults: Array<Fault> = []
  otherwise: Fault = "pass"
  /** The first batch of each request. */
  readonly batches: Array<Buffer> = []
  private port = 0

  get brokers(): ReadonlyArray<string> {
    return [`127.0.0.1:${this.port}`]
  }

  static async to(kafkaPort: number): Promise<FaultyProxy> {
    const proxy = new FaultyProxy()
    const sockets = new Set<net.Socket>()
    const server = net.createServer((client) => {
      const kafka = net.connect(kafkaPort, "127.0.0.1")
      const close = () => [client, kafka].forEach((one) => one.destroy())
      for (const one of [client, kafka]) sockets.add(one.on("error", close).on("close", close))
      const asked: Array<Fault | "metadata"> = []
      onFrames(client, (frame) => {
        if (frame.readInt16BE(4) !== produceKey) asked.push(frame.readInt16BE(4) === metadataKey ? "metadata" : "pass")
        else {
          const at = firstBatchAt(frame)
          proxy.batches.push(Buffer.from(frame.subarray(at + 4, at + 4 + frame.readInt32BE(at))))
          const fault = proxy.faults.shift() ?? proxy.otherwise
          if (fault === "lose request") return close()
          // Kafka refuses a batch with a wrong CRC, and takes those of the other partitions.
          if (typeof fault === "number") frame.writeInt32BE(~frame.readInt32BE(at + 21), at + 21)
          asked.push(fault)
        }
        kafka.write(frame)
      })
      onFrames(kafka, (frame) => {
        const fault = asked.shift()
        if (fault === "lose response") return close()
        if (fault === "metadata") addressBytes(proxy.port).copy(frame, frame.indexOf(addressBytes(kafkaPort)))
        // CORRUPT_MESSAGE, and the offset -1.
        if (typeof fault === "number") frame.writeInt16BE(fault, frame.indexOf(Buffer.of(0, 2, 255, 255, 255, 255)))
        client.write(frame)
      })
    })
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
    proxy.port = (server.address() as net.AddressInfo).port
    onTestFinished(() => {
      server.close()
      for (const socket of sockets) socket.destroy()
    })
    return proxy
  }
}
