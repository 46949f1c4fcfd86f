// Makes the sentence about an event of a client, for people. Plain functions, called when somebody reads the events.
import { reasonName } from "../mqtt/ReasonCode.ts"
import type { EventFacts } from "./ClientEvents.ts"

const protocols: ReadonlyMap<number, string> = new Map([[3, "MQTT 3.1"], [4, "MQTT 3.1.1"], [5, "MQTT 5"]])

const from = ({ peer }: EventFacts): string => peer === undefined ? "" : ` from ${peer}`
const because = ({ reason }: EventFacts): string => reason === undefined || reason === "" ? "" : `: ${reason}`
const decidedBy = ({ by }: EventFacts): string => by === undefined ? "" : ` (${by})`
const code = ({ reasonCode }: EventFacts): string =>
  reasonCode === undefined
    ? ""
    : `0x${reasonCode.toString(16).padStart(2, "0")} ${
      reasonCode === 0 ? "Normal disconnection" : reasonName(reasonCode)
    }`

/** `times` is how often the same event happened. */
export const describeEvent = (facts: EventFacts, times = 1): string => {
  const { event, more = 0, topic = "" } = facts
  const others = more > 0 ? ` and ${more} more` : ""
  switch (event) {
    case "connected":
      return `connected${from(facts)} to listener ${facts.listener} with ${protocols.get(facts.protocol ?? 4)}, ` +
        (facts.sessionPresent === true ? "and resumed its session" : "with a new session")
    case "refused":
      return `refused${from(facts)}${because(facts)}${decidedBy(facts)}`
    case "disconnected":
      return facts.reason === undefined
        ? `disconnected${from(facts)}: the client sent DISCONNECT ${code(facts)}`
        : `disconnected${from(facts)}${because(facts)}`
    case "subscribed":
      return `subscribed to ${topic}${others}`
    case "unsubscribed":
      return `unsubscribed from ${topic}${others}`
    case "subscription_denied":
      return `subscription to ${topic} denied${because(facts)}${decidedBy(facts)}`
    case "publish_denied":
      return `message to ${topic} denied${decidedBy(facts)}`
    case "messages_dropped":
      return `${times} message${times === 1 ? "" : "s"} ${topic === "" ? "" : `on ${topic} `}` +
        `${facts.isPublisher === true ? "of" : "for"} the client dropped` + because(facts) + decidedBy(facts)
    case "session_ended":
      return `session ended${because(facts)}${decidedBy(facts)}`
    case "session_left":
      return "session moved to another node, because the client connected there"
    case "session_arrived":
      return "session moved here from another node"
    case "will_published":
      return `will published to ${topic}`
    case "will_denied":
      return `will to ${topic} denied${decidedBy(facts)}`
    default:
      return event satisfies never
  }
}
