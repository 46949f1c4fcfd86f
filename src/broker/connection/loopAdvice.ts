// Names the likely cause and the remedy when a client keeps losing its connection in the same way. Only its library, or
// the operator, can end such a loop. The advice follows from what the client does, never from what it calls itself.
// docs/guides/client-libraries.md describes these traps. Plain functions.
import type { ClientEvents } from "../../metrics/ClientEvents.ts"
import type { ProtocolVersion } from "../../mqtt/Packet.ts"
import { ExchangeState, type InflightEntry, type InflightWindow } from "../session/outgoing/InflightWindow.ts"

/** The state of a connection when it ends. */
export interface LastMoment {
  readonly clientId: string
  readonly version: ProtocolVersion
  readonly connectedAt: number
  /** The clause of the protocol error that has ended it. */
  readonly clause: string | undefined
  /** The client has repeated a refused QoS 2 message. */
  readonly repeatsRefused: boolean
  readonly inflight: InflightWindow | undefined
}

const ofClauses: ReadonlyMap<string | undefined, string> = new Map([
  [
    "MQTT5-3.3.2.3.4",
    "the client repeats a message with a topic alias of an earlier connection, as Paho for Java does. " +
    "Set connection.topic_alias_maximum = 0, and start the client without its stored messages"
  ],
  [
    "MQTT5-3.3.4-7",
    "the client sends its whole backlog at once, as Paho for Python does. Remove the limit that the reason names"
  ]
])

const refusedAgain = "the client repeats a refused QoS 2 message and disconnects, as Paho for Java does. " +
  "Allow the message, or start the client without its stored messages and publish with QoS 1"

const largeMessage = "the client gives up at a message of more than 10 KiB, as rumqttc does by default. " +
  "Raise the maximum packet size in the client (rumqttc: set_max_packet_size)"

const repeatedPubrel = "the client gives up at a repeated PUBREL, as rumqttc does. " +
  "Subscribe with QoS 1, and delete the session with emqttd ctl sessions delete"

const emojiInTopic = "the client stops reading at a topic with an emoji, as Paho for Java does with MQTT 3. " +
  "Keep such topics from the client, and delete the session with emqttd ctl sessions delete"

export const leakedWindowAdvice = "if the client has stopped publishing, it counts refused QoS 2 messages as " +
  "unfinished, as rumqttc does. Allow the messages or publish with QoS 1, and restart the client"

/** A connection is part of a loop if this many others have ended in this time before it. */
const earlierEnds = 2
const loopMillis = 10 * 60_000

/** The packet that causes a loop is sent this soon after CONNACK, in ms. */
const startMillis = 5_000

export const loopAdvice = (last: LastMoment, history: ClientEvents, now: number): string | undefined => {
  const advice = ofClauses.get(last.clause) ?? (last.repeatsRefused ? refusedAgain : undefined)
  if (advice === undefined && (last.inflight?.size ?? 0) === 0) return undefined
  const ends = history.ofClient(last.clientId).filter(({ at, info }) =>
    info.event === "disconnected" && at > now - loopMillis
  )
  if (ends.length < earlierEnds) return undefined
  if (advice !== undefined) return advice
  for (const entry of last.inflight?.inOrder() ?? []) {
    if (!entry.sent || entry.sentAt > last.connectedAt + startMillis) continue
    const found = ofUnacknowledged(entry, last.version)
    if (found !== undefined) return found
  }
  return undefined
}

const ofUnacknowledged = ({ message, state }: InflightEntry, version: ProtocolVersion): string | undefined => {
  if (state === ExchangeState.AwaitingPubcomp) return repeatedPubrel
  if (message === null) return undefined
  if (message.end - message.start > 10 * 1024) return largeMessage
  return version !== 5 && /[\u{10000}-\u{10ffff}]/u.test(message.topic) ? emojiInTopic : undefined
}
