// Makes the sentence about an event of a client, for people. Plain functions, called when somebody reads the events.
import { counted } from "../base/std/text.ts"
import { reasonName, type RefusalCause } from "../mqtt/ReasonCode.ts"
import type { EventInfo } from "./ClientEvents.ts"

const protocols: ReadonlyMap<number, string> = new Map([[3, "MQTT 3.1"], [4, "MQTT 3.1.1"], [5, "MQTT 5"]])

const from = ({ peer }: EventInfo): string => peer === undefined ? "" : ` from ${peer}`
const because = ({ reason }: EventInfo): string => reason === undefined || reason === "" ? "" : `: ${reason}`
const decidedBy = ({ by }: EventInfo): string => by === undefined ? "" : ` (${by})`
const advised = ({ advice }: EventInfo): string => advice === undefined ? "" : `. Likely cause: ${advice}`
const code = ({ reasonCode }: EventInfo): string =>
  reasonCode === undefined
    ? ""
    : `0x${reasonCode.toString(16).padStart(2, "0")} ${
      reasonCode === 0 ? "Normal disconnection" : reasonName(reasonCode)
    }`

const causes: Readonly<Record<Exclude<RefusalCause, "paused">, (user: string) => string>> = {
  unknown_user: (user) => `unknown ${user}`,
  unknown_client_id: () => "unknown client id",
  no_user_name: () => "no user name",
  no_password: (user) => `no password for ${user}`,
  wrong_password: (user) => `wrong password for ${user}`,
  no_scram_keys: (user) => `unknown ${user}, or one without keys for this SCRAM method`,
  authenticator_failed: (user) => `an authenticator has failed, and no other knows the ${user}`
}

/** Says in a few words why a client was refused. */
export const briefRefusal = ({ cause, reason = "", userName }: EventInfo): string => {
  const user = userName === undefined ? "user" : `user "${userName}"`
  if (cause === undefined || cause === "paused") return userName === undefined ? reason : `${reason} (${user})`
  return causes[cause](user)
}

/** The reason of the log follows if it names the settings to check. */
export const describeRefusal = (info: EventInfo): string => {
  const { cause, event, reason = "" } = info
  if (event === "disconnected" && info.reason === undefined) return `the client sent DISCONNECT${advised(info)}`
  const isSaid = cause === undefined || ["no_password", "wrong_password", "no_scram_keys", "paused"].includes(cause)
  return (isSaid ? briefRefusal(info) : `${briefRefusal(info)} (${reason})`) + advised(info)
}

/** `times` is how often the same event happened. */
export const describeEvent = (info: EventInfo, times = 1): string => {
  const { event, more = 0, topic = "" } = info
  const others = more > 0 ? ` and ${more} more` : ""
  switch (event) {
    case "connected":
      return `connected${from(info)} to listener ${info.listener} with ${protocols.get(info.protocol ?? 4)}, ` +
        (info.sessionPresent === true ? "and resumed its session" : "with a new session")
    case "refused":
      return `refused${from(info)}${because({ ...info, reason: describeRefusal(info) })}${decidedBy(info)}`
    case "disconnected":
      return info.reason === undefined
        ? `disconnected${from(info)}: the client sent DISCONNECT ${code(info)}${advised(info)}`
        : `disconnected${from(info)}${because(info)}${advised(info)}`
    case "subscribed":
      // With a reason, the event is a notice about overlapping subscriptions.
      return info.reason === undefined
        ? `subscribed to ${topic}${others}`
        : `got ${topic} as one packet with several Subscription Identifiers${because(info)}`
    case "unsubscribed":
      return `unsubscribed from ${topic}${others}`
    case "subscription_denied":
      return `subscription to ${topic} denied${because(info)}${decidedBy(info)}`
    case "publish_denied":
      return info.advice === undefined ? `message to ${topic} denied${decidedBy(info)}` : describeRefusal(info)
    case "messages_dropped":
      return `${counted(times, "message")} ${topic === "" ? "" : `on ${topic} `}` +
        `${info.isPublisher === true ? "of" : "for"} the client dropped` + because(info) + decidedBy(info)
    case "session_ended":
      return `session ended${because(info)}${decidedBy(info)}`
    case "session_left":
      return "session moved to another node, because the client connected there"
    case "session_arrived":
      return "session moved here from another node"
    case "will_published":
      return `will published to ${topic}`
    case "will_denied":
      return `will to ${topic} denied${decidedBy(info)}`
    default:
      return event satisfies never
  }
}
