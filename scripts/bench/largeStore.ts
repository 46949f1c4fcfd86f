// The content of a large store, for the benchmarks that copy or convert one. MB (default 5000) sets its size.
import * as fs from "node:fs"
import { Message } from "../../src/mqtt/Message.ts"
import { type Changes, type DeliveryRow, type MessageRow, noChanges } from "../../src/store/Engine.ts"
import { contentOf } from "../../src/store/storedMessage.ts"

export const megabytes = Number(process.env["MB"] ?? 5_000)
export const payloadBytes = 200
const [sessions, messagesInBatch] = [100, 10_000]

/** Fills the queues of offline sessions in turn, until `file` has its size. */
export function* batchesFor(file: string, hasIds: boolean): Iterable<Changes> {
  const now = Date.now()
  const payload = new Uint8Array(payloadBytes)
  const content = contentOf(
    Message.make({ topic: "plant/7", payload, qos: 1, retain: false, publisher: "sensor-7", properties: null, now })
  )
  const offline = { expiryMillis: Infinity, expiresAt: Infinity, connected: false, will: null }
  yield {
    ...noChanges,
    sessions: Array.from({ length: sessions }, (_, at) => ({ session: at + 1, clientId: `reader-${at}`, ...offline }))
  }
  const queued = { qos: 1, retain: false, topicFilter: "plant/#", subscriptionIdentifiers: [], state: 0 } as const
  for (let batch = 0; fs.statSync(file).size < megabytes * 1e6; batch++) {
    const numbers = Array.from({ length: messagesInBatch }, (_, at) => batch * messagesInBatch + at + 1)
    const messages = numbers.map((message): MessageRow => ({
      ...content,
      message,
      id: hasIds ? { node: "emqttd@10.0.0.7", epoch: now, sequence: message } : undefined
    }))
    const session = batch % sessions + 1
    const deliveries = numbers.map((message): DeliveryRow => (
      { ...queued, session, sequence: message, message, packetIdentifier: 0 }
    ))
    yield { ...noChanges, messages, deliveries }
  }
}
