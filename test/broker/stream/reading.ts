// Shared by the tests of streams: their settings, and readers over MQTT and through a cursor.
import { Effect } from "effect"
import type { Broker } from "../../../src/app/Broker.ts"
import { streamDefaults } from "../../../src/config/sections/streams.ts"
import type { Settings, StreamSettings } from "../../../src/config/Settings.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { brokerSource } from "../../../src/broker/publish/Source.ts"
import type { Position } from "../../../src/broker/stream/reading/Position.ts"
import { forever, type Start } from "../../../src/broker/stream/streamFilter.ts"
import type { TestClient } from "../../support/TestClient.ts"

export const withStream = (own: Partial<StreamSettings> = {}) => (settings: Settings): Settings => ({
  ...settings,
  streams: [{ ...streamDefaults, name: "s", filters: ["t/#"], ...own }]
})

/** Receives and acknowledges messages with QoS 0 or 1. Returns their payloads. */
export const payloads = async (client: TestClient, count: number): Promise<Array<string>> => {
  const found: Array<string> = []
  while (found.length < count) {
    const packet = await client.receive("publish")
    await client.acknowledge(packet)
    found.push(String(packet.payload))
  }
  return found
}

export const publishAll = async (client: TestClient, topic: string, all: ReadonlyArray<string>): Promise<void> => {
  for (const payload of all) await client.publish(topic, payload, { qos: 1 })
}

/** Publishes without a socket. */
export const publishInside = ({ services }: Broker, topic: string, payload: string | Uint8Array): void => {
  const { now } = services.scheduler
  const message = Message.make({ topic, payload, qos: 1, retain: false, publisher: "p", properties: null, now })
  services.publish(message, brokerSource)
}

/** Reads the stream "s" to its end, with a new cursor for each page as the HTTP API does. */
export const readAll = async (
  { services: { streams } }: Broker,
  filter: string,
  start: Start | Position = { _tag: "Since", since: 0 },
  { limit = 5_000, until = forever } = {}
) => {
  const position = "_tag" in start ? streams.positionAt("s", start, until) : start
  const pages = []
  do {
    const cursor = streams.open({ subject: { stream: "s", filter }, position, until, owner: "user test" })
    pages.push(await Effect.runPromise(cursor.next(limit)))
    cursor.close()
  } while (pages.at(-1)?.isAtEnd === false)
  const messages = pages.flatMap((page) => page.messages)
  return {
    messages,
    payloads: messages.map(({ payload }) => String(payload)),
    losses: pages.flatMap(({ losses }) => losses.map(({ cause, reason }) => cause ?? reason)),
    missing: pages.at(-1)?.missing.map(({ node }) => node),
    position
  }
}
