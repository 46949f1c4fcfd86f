// Changes the topics of messages between the broker and the remote broker of one connection, and drops messages that
// the other side cannot take. The remote broker is not disconnected for a message, because it would send it again on
// the next connection. Each dropped message is counted with its reason.
import { Buffer } from "node:buffer"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { Translation } from "../../broker/session/Translation.ts"
import { controlCharacter } from "../../mqtt/controlCharacters.ts"
import type { ReceivedConnack } from "../../mqtt/decodeConnack.ts"
import { type Message, renamedMessage } from "../../mqtt/Message.ts"
import type { ProtocolVersion, QoS } from "../../mqtt/Packet.ts"
import { receiptRequestName, withReceiptId } from "../../mqtt/receiptId.ts"
import type { TopicName, TopicTable } from "../../mqtt/TopicTable.ts"
import type { BridgeDrop } from "./BridgeStatus.ts"
import type { BridgeTally } from "./BridgeTally.ts"
import { skippedBytes } from "./RemoteInput.ts"
import { type RemoteLimits, sizeError } from "./settings/remoteLimits.ts"
import type { CatchUp } from "./states/CatchUp.ts"
import type { LoopWatch } from "./topics/LoopWatch.ts"
import type { TopicMappings } from "./topics/TopicMappings.ts"

export interface TranslationParts {
  readonly mappings: TopicMappings
  readonly tally: BridgeTally
  readonly topics: TopicTable
  readonly scheduler: Pick<Scheduler, "clock" | "now">
  readonly limits: RemoteLimits
  /** False: messages go to the remote broker without RETAIN. */
  readonly sendsRetain: boolean
  /** False: messages of the remote broker enter without RETAIN. */
  readonly takesRetain: boolean
  readonly maxHops: number
  readonly mapsResponseTopic?: boolean
  readonly version: ProtocolVersion
  /** All connections of a bridge share it. */
  readonly loops: LoopWatch
  /** True if the remote broker returns a "0" of this bridge, which is connected. `here` is the local topic. */
  readonly isOldStatus: (message: Message, here: string) => boolean
}

/** HiveMQ counts in this user property how many bridges a message has crossed. */
const hiveMqHops = Buffer.from("hmq-bridge-hop-count", "latin1")

const owed = ({ qos, topic }: Message, entry: { readonly qos: QoS }) => ({ topic, qos: Math.min(qos, entry.qos) })

/**
 * The remote broker would serve a request for a receipt with the rights of the bridge. A message has one only if the
 * node that accepted it has not taken the request out, as in a build without receipts.
 */
const withoutRequest = (message: Message): Message =>
  message.userProperty(receiptRequestName) === undefined ? message : withReceiptId(message, undefined)

export class BridgeTranslation implements Translation {
  maximumQoS: QoS
  sendsRetain: boolean
  /** Set when the connection has its session. */
  catchUp: CatchUp | undefined = undefined
  private readonly parts: TranslationParts
  /** The last topic that a mapping has changed. Most messages have the same topic as the one before. */
  refusal: Translation["refusal"] = undefined
  private lastName: TopicName | undefined = undefined

  constructor(parts: TranslationParts) {
    this.parts = parts
    this.maximumQoS = parts.limits.maximumQoS
    this.sendsRetain = parts.sendsRetain
  }

  limitTo({ maximumQoS, retainAvailable }: Pick<ReceivedConnack, "maximumQoS" | "retainAvailable">): void {
    this.limitQoS(maximumQoS, "its CONNACK has this limit")
    if (!retainAvailable) this.sendsRetain = false
  }

  /** MQTT 3 has no other way to name this limit. The next connection tries QoS 2 again. */
  lowerQoS(): void {
    this.limitQoS(1, "it acknowledges QoS 2 with PUBACK")
  }

  private limitQoS(qos: QoS, reason: string): void {
    if (qos >= this.maximumQoS) return
    this.maximumQoS = qos
    const { mappings, tally } = this.parts
    if (mappings.localSubscriptions.some((wanted) => wanted.qos > qos)) {
      tally.warnOnce("bridge: the remote broker takes messages with a lower QoS", { qos, reason })
    }
  }

  maxAgeOf({ topic }: Message): number {
    return this.parts.mappings.toRemote(topic)?.maxAgeMillis ?? Infinity
  }

  toClient(message: Message): Message | undefined {
    const { limits, loops, mappings, scheduler, tally, topics, version } = this.parts
    const { receivedAt, topic } = message
    const mapped = mappings.queuedToRemote(message)
    this.refusal = undefined
    if (mapped === undefined) {
      return this.refuse("no_mapping", message, "no topic of the bridge's settings matches it any more")
    }
    if (scheduler.now - receivedAt - scheduler.clock.downtimes.refundOf(receivedAt) > mapped.maxAgeMillis) {
      tally.drop("too_old", { topic }, "it has waited longer than max_age allows")
      return undefined
    }
    const responseTopic = this.responseTopicOf(message)
    const there = responseTopic && mappings.responseToRemote(responseTopic, mapped.entry)
    if (responseTopic !== undefined && there === undefined) {
      return this.refuse("refused", owed(message, mapped.entry), "its Response Topic would be empty or too long")
    }
    const sent = withoutRequest(there === responseTopic ? message : message.withResponseTopic(there))
    const oversize = sizeError(limits, sent, version === 5, this.sendsRetain)
    if (oversize !== undefined) return this.refuse("too_large", owed(message, mapped.entry), oversize)
    if (mapped.error !== undefined) {
      return this.refuse("refused", owed(message, mapped.entry), `its topic ${mapped.topic} ${mapped.error}`)
    }
    if (!loops.goes(message, mapped.entry, scheduler.now)) {
      tally.dropCopy(message)
      return undefined
    }
    const isMarked = message.mark !== undefined && version === 5
    const tooFar = isMarked ? this.hopsError(message) : undefined
    if (tooFar !== undefined) {
      tally.drop("loop", { topic }, tooFar)
      return undefined
    }
    tally.messagesOut++
    if (message.retain && this.sendsRetain) this.catchUp?.onSent(message)
    if (mapped.topic === topic) return isMarked ? sent.forBridge(sent.topicName) : sent
    if (this.lastName?.text !== mapped.topic) this.lastName = topics.of(mapped.topic)
    return isMarked ? sent.forBridge(this.lastName) : sent.withTopic(this.lastName)
  }

  private refuse(...[cause, message, reason]: Parameters<typeof this.parts.tally.drop>): undefined {
    this.parts.tally.drop(cause, message, reason)
    this.refusal = cause === "too_large" ? cause : "not_sendable"
  }

  toBroker(message: Message): Message | undefined {
    const { loops, mappings, scheduler, tally, topics } = this.parts
    const { topic } = message
    if (this.catchUp?.takesResponse(message) === true) return undefined
    const bytes = skippedBytes(message)
    if (bytes !== undefined) {
      return this.giveUp("too_large", message, `its ${bytes} bytes are more than connection.max_packet_size`)
    }
    const mapped = mappings.toBroker(topic)
    if (mapped === undefined) return this.giveUp("no_mapping", message, "no topic of the bridge's settings matches it")
    if (this.parts.isOldStatus(message, mapped.topic)) return undefined
    if (mapped.error !== undefined) return this.giveUp("refused", message, `its topic here ${mapped.error}`)
    if (mappings.refusesControl && message.hasControlProperty) {
      return this.giveUp("refused", message, `a property has ${controlCharacter}`)
    }
    const given = this.responseTopicOf(message)
    const responseTopic = given && mappings.responseToBroker(given, mapped.entry)
    if (given !== undefined && responseTopic === undefined) {
      return this.giveUp("refused", message, "its Response Topic here would be empty or too long")
    }
    const tooFar = this.hopsError(message)
    if (tooFar !== undefined) return this.giveUp("loop", message, tooFar)
    const retain = message.retain && this.parts.takesRetain
    const isSame = mapped.topic === topic && retain === message.retain && responseTopic === given
    const properties = responseTopic === given ? {} : { properties: { ...message.properties, responseTopic } }
    const here = isSame ? message : renamedMessage(message, mapped.topic, topics, { ...properties, retain })
    if (retain && this.catchUp?.admits(here, mapped) === false) return undefined
    if (message.mark === undefined) loops.comes(message, mapped.topic, scheduler.now)
    tally.messagesIn++
    return here
  }

  private giveUp(drop: BridgeDrop, message: Message, why: string): undefined {
    this.parts.tally.dropIncoming(drop, message, why)
  }

  /** Undefined if the message has none, or if it stays as it is. */
  private responseTopicOf(message: Message): string | undefined {
    const { mapsResponseTopic, version } = this.parts
    return mapsResponseTopic === true && version === 5 ? message.properties?.responseTopic : undefined
  }

  /** Undefined unless the message crosses more bridges than the settings allow. */
  private hopsError(message: Message): string | undefined {
    const { maxHops } = this.parts
    const counted = Number(message.userProperty(hiveMqHops) ?? 0) || 0
    const hops = Math.max(counted, message.mark?.trail.hops ?? 0)
    return hops <= maxHops ? undefined : `it crosses ${hops} bridges, and max_hops is ${maxHops}`
  }
}
