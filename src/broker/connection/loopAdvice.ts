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
  readonly keepAliveSeconds: number
  /** The clause of the protocol error that has ended it. */
  readonly clause: string | undefined
  /** The client has repeated a refused QoS 2 message. */
  readonly repeatsRefused: boolean
  readonly inflight: InflightWindow | undefined
  /** The size of a packet that is under way to the client, and the bytes that have arrived of one from the client. */
  readonly begun: { readonly down: number; readonly up: number } | undefined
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

const slowMessage = (direction: "to" | "from", size: string, keepAliveSeconds: number): string =>
  `one message of ${size} ${direction} the client takes longer on its link than its keep alive of ${keepAliveSeconds} s, ` +
  "so the client gives up waiting for PINGRESP. Send large data in chunks, or raise the keep alive in the client"

const repeatedPubrel = "the client gives up at a repeated PUBREL, as rumqttc does. " +
  "Subscribe with QoS 1, and delete the session with emqttd ctl sessions delete"

const emojiInTopic = "the client stops reading at a topic with an emoji, as Paho for Java does with MQTT 3. " +
  "Keep such topics from the client, and delete the session with emqttd ctl sessions delete"

export const leakedWindowAdvice = "if the client has stopped publishing, it counts refused QoS 2 messages as " +
  "unfinished, as rumqttc does. Allow the messages or publish with QoS 1, and restart the client"

/** A connection is part of a loop if this many others have ended in this time before it. */
const earlierEnds = 2
const loopMillis = 10 * 60_000

/** Even a slow link carries a smaller message within a usual keep alive. */
const slowMessageBytes = 32 * 1024

/** The packet that causes a loop is sent this soon after CONNACK, in ms. */
const startMillis = 5_000

export const loopAdvice = (last: LastMoment, history: ClientEvents, now: number): string | undefined => {
  const advice = ofClauses.get(last.clause) ?? (last.repeatsRefused ? refusedAgain : ofSlowMessage(last, now))
  if (advice === undefined && (last.inflight?.size ?? 0) === 0) return undefined
  const since = now -
    Math.max(loopMillis, (earlierEnds + 1) * Math.min(now - last.connectedAt, 2_000 * last.keepAliveSeconds))
  const ends = history.ofClient(last.clientId).filter(({ at, info }) => info.event === "disconnected" && at > since)
  if (ends.length < earlierEnds) return undefined
  if (advice !== undefined) return advice
  for (const entry of last.inflight?.inOrder() ?? []) {
    if (!entry.sent || entry.sentAt > last.connectedAt + startMillis) continue
    const found = ofUnacknowledged(entry, last.version)
    if (found !== undefined) return found
  }
  return undefined
}

/** A client gives up for its keep alive only after that time. One that refuses a size gives up at once. */
const ofSlowMessage = ({ begun, connectedAt, inflight, keepAliveSeconds }: LastMoment, now: number) => {
  const pingedBefore = now - keepAliveSeconds * 1000
  if (begun === undefined || keepAliveSeconds === 0 || connectedAt > pingedBefore) return undefined
  // The kernel or a proxy may have taken the whole message.
  const sizes = (inflight?.inOrder() ?? []).map(({ message, sent, sentAt }) =>
    message !== null && sent && sentAt <= pingedBefore ? message.end - message.start : 0
  )
  const down = sizes.reduce((one, other) => Math.max(one, other), begun.down)
  if (down >= slowMessageBytes) return slowMessage("to", kibibytes(down), keepAliveSeconds)
  return begun.up < slowMessageBytes
    ? undefined
    : slowMessage("from", `more than ${kibibytes(begun.up)}`, keepAliveSeconds)
}

const kibibytes = (bytes: number): string => `${Math.floor(bytes / 1024)} KiB`

const ofUnacknowledged = ({ message, state }: InflightEntry, version: ProtocolVersion): string | undefined => {
  if (state === ExchangeState.AwaitingPubcomp) return repeatedPubrel
  if (message === null) return undefined
  if (message.end - message.start > 10 * 1024) return largeMessage
  return version !== 5 && /[\u{10000}-\u{10ffff}]/u.test(message.topic) ? emojiInTopic : undefined
}
