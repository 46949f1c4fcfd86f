// Publishes and receives many messages with QoS 1, for tests with whole brokers.
import type { TestClient } from "../support/TestClient.ts"

const window = 50

export const numbered = (prefix: string, length: number): Array<string> =>
  Array.from({ length }, (_, index) => `${prefix}${index}`)

/** Returns when all are acknowledged. */
export const publishAll = async (
  client: TestClient,
  topicOf: (index: number) => string,
  payloads: ReadonlyArray<string>
): Promise<void> => {
  for (let at = 0; at < payloads.length; at += window) {
    const packets = payloads.slice(at, at + window).map((payload, index) => {
      const messageId = client.nextPacketIdentifier()
      return {
        cmd: "publish",
        topic: topicOf(at + index),
        payload,
        qos: 1,
        messageId,
        dup: false,
        retain: false
      } as const
    })
    client.send(...packets)
    for (const _ of packets) await client.receive("puback")
  }
}

/** Receives and acknowledges messages up to this payload. */
export const takeUntil = async (client: TestClient, last: string): Promise<ReadonlyArray<string>> => {
  const payloads: Array<string> = []
  while (payloads.at(-1) !== last) {
    const packet = await client.receive("publish")
    payloads.push(packet.payload.toString())
    await client.acknowledge(packet)
  }
  return payloads
}
