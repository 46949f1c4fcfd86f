// Steps that the tests of the queues of shared groups share.
import type { TestClient } from "./TestClient.ts"

export const jobs = "$share/workers/jobs/#"

export const range = (first: number, last: number): Array<string> =>
  Array.from({ length: last - first + 1 }, (_, index) => `${first + index}`)

/** Sends the messages in bursts, so that many have the same time. Returns when all are acknowledged. */
export const publishJobs = async (
  publisher: TestClient,
  payloads: ReadonlyArray<string>,
  topicOf = (_payload: string) => "jobs"
): Promise<void> => {
  for (let at = 0; at < payloads.length; at += 50) {
    const burst = payloads.slice(at, at + 50)
    publisher.send(...burst.map((payload) => {
      const messageId = publisher.nextPacketIdentifier()
      return { cmd: "publish", topic: topicOf(payload), payload, qos: 1, messageId, dup: false, retain: false } as const
    }))
    for (const _ of burst) await publisher.receive("puback", { reasonCode: 0 })
  }
}

/** Receives and acknowledges this many messages of any QoS. */
export const take = async (client: TestClient, count: number): Promise<Array<string>> => {
  const payloads: Array<string> = []
  for (let open = 0; payloads.length < count || open > 0;) {
    const packet = await client.next()
    const { messageId = 0 } = packet
    if (packet.cmd === "pubrel") {
      open--
      client.send({ cmd: "pubcomp", messageId })
    } else if (packet.cmd === "publish") {
      payloads.push(packet.payload.toString())
      if (packet.qos === 2) open++
      if (packet.qos > 0) client.send({ cmd: packet.qos === 1 ? "puback" : "pubrec", messageId })
    } else throw new Error(`expected a message, but came ${packet.cmd}`)
  }
  return payloads
}

/** Receives this many messages and acknowledges none. */
export const peek = async (client: TestClient, count: number): Promise<Array<string>> =>
  (await client.receivePublishes(count)).map(({ payload }) => payload.toString())
