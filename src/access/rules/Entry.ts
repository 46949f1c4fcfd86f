// One topic of one access rule, in the form that is looked up. RuleSet makes entries, TopicList and TopicIndex find
// them. Of two matching entries, the one with the lower order decides.
import { anyQoS, type Decision, type Rule, type TopicSpec, type Who } from "./Rule.ts"

export interface Entry {
  readonly decision: Decision
  /** Undefined means every topic. */
  readonly topic: TopicSpec | undefined
  /** True if the topic has the name of the client in it. */
  readonly isPersonal: boolean
  /** The condition that the client has to meet. Undefined: there is none, or the look-up has already checked it. */
  readonly who: Who | undefined
  /** The packets that the entry is about, one bit each: see publishBit and subscribeBit. */
  readonly packets: number
  /** The rank among all topics of all rules in the file. */
  readonly order: number
}

/** Bits 0 to 2 are the QoS of a PUBLISH without RETAIN, 3 to 5 of one with RETAIN, 6 to 8 of a SUBSCRIBE. */
export const publishBit = (qos: number, retain: boolean): number => 1 << (retain ? qos + 3 : qos)
export const subscribeBit = (qos: number): number => 1 << (qos + 6)

const everyPublish = 0b111_111

export const packetsOf = ({ action, qos, retain }: Pick<Rule, "action" | "qos" | "retain">): number => {
  const publishes = action === "subscribe" ? 0 : (retain === true ? 0 : qos) | (retain === false ? 0 : qos << 3)
  return publishes | (action === "publish" ? 0 : qos << 6)
}

export const everyPacket = packetsOf({ action: "pubsub", qos: anyQoS, retain: undefined })

/** Says whether QoS or RETAIN of a PUBLISH matter. */
export const isConditional = ({ packets }: Entry): boolean =>
  (packets & everyPublish) !== 0 && (packets & everyPublish) !== everyPublish
