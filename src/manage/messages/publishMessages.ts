// Publishes the messages of the management API. Each message is written as an MQTT 5 packet and read by the decoder
// that reads the packets of clients, so the same checks and limits hold. Token buckets limit the rate of each
// principal. A principal waits only for its own messages: a slow access rule holds up one request.
import { Permissions } from "../../access/rules/Permissions.ts"
import type { Task } from "../../base/otp/Scheduler.ts"
import { sumOf } from "../../base/std/collections.ts"
import { publishLimitsOf } from "../../broker/connection/ConnectionServices.ts"
import type { RateExcess } from "../../broker/connection/publish/PublishRate.ts"
import {
  type Acknowledgement,
  publishAcknowledged,
  PublishQueue,
  reportedCode
} from "../../broker/publish/PublishQueue.ts"
import { AckMode, originOf } from "../../broker/publish/Source.ts"
import {
  listenerMount,
  type Mount,
  mountedMessage,
  tenantMount,
  unmountedSize
} from "../../broker/session/mountpoint.ts"
import type { Settings } from "../../config/Settings.ts"
import { callerIsTold } from "../../metrics/generalAlerts.ts"
import { ownerOf } from "../../metrics/ledger/Owner.ts"
import { controlCharacter, hasControl } from "../../mqtt/controlCharacters.ts"
import { FrameReader } from "../../mqtt/FrameReader.ts"
import { type Identity, Message } from "../../mqtt/Message.ts"
import type { PublishProperties } from "../../mqtt/Packet.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { PublishDecoder } from "../../mqtt/PublishDecoder.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { isOutOfCluster, leavingReason } from "../cluster/ClusteredNode.ts"
import type { Principal } from "../Principal.ts"
import type { Parts } from "../server/NodeParts.ts"
import { sessionIdOfPrincipal } from "./PrincipalPermissions.ts"
import type { RequestedMessage } from "./readMessages.ts"

export type PublishingParts = Parts<
  | "builtIn"
  | "clusteredNode"
  | "counters"
  | "isStillSuperuser"
  | "journal"
  | "leaks"
  | "ledger"
  | "listeners"
  | "log"
  | "ownerRates"
  | "publish"
  | "requestLimits"
  | "scheduler"
  | "topics"
>

/** The reason why a message was not published. `message` is written for people. */
export interface MessageError {
  readonly reasonCode: number
  readonly message: string
  /** The time after which a retry can succeed, if the broker knows it. */
  readonly retryAfterSeconds?: number
}

/** The result of one message. `message` is empty if the broker has accepted it. */
export interface PublishedResult extends MessageError {
  /** The number of local sessions and other nodes that got the message. */
  readonly receivers: number
}

type Outcome = { readonly results: ReadonlyArray<PublishedResult> } | {
  readonly error: MessageError
  readonly index: number
}

/**
 * Publishes the messages in their order, with the rights of the principal. Completes when an MQTT client would have
 * received all acknowledgements. If one of them is not valid, none is published, and `index` says which one it is.
 */
export const publishMessages = (
  node: PublishingParts,
  messages: ReadonlyArray<RequestedMessage>,
  principal: Principal
): Promise<Outcome> =>
  new Promise((resolve, reject) => {
    if (messages.length === 0) return resolve({ results: [] })
    if (isOutOfCluster(node.clusteredNode)) {
      return resolve({ error: { reasonCode: ReasonCode.ServerMoved, message: leavingReason }, index: 0 })
    }
    const request = { settings: settingsFor(node, principal), requested: messages, principal, resolve, reject }
    node.scheduler.enqueue(new Publishing(node, request))
  })

export const maxPublishList = ({ builtIn }: Parts<"builtIn">): number => builtIn.settings().http.maxPublishList

/** An MQTT user gets the settings of the listener `http.users_of` and its zone. A key gets those of the node. */
export const settingsFor = ({ builtIn, listeners }: Parts<"builtIn" | "listeners">, { subject }: Principal): Settings =>
  listeners.open.find(({ settings }) => settings.name === subject.listener)?.currentSettings ?? builtIn.settings()

/** The mount point of a tenant replaces that of the listener. */
export const mountOf = (
  { builtIn }: Parts<"builtIn">,
  { mountpoint, subject, tenant = subject.tenant }: Principal
): Mount => {
  if (tenant !== undefined) return tenantMount(tenant)
  const listener = builtIn.settings().listeners.find(({ name }) => name === subject.listener)
  return listenerMount(mountpoint, listener?.mountResponseTopic === true)
}

interface PublishRequest {
  readonly settings: Settings
  readonly requested: ReadonlyArray<RequestedMessage>
  readonly principal: Principal
  readonly resolve: (result: Outcome) => void
  readonly reject: (defect: unknown) => void
}

/** The messages of one request. Long lists take several turns. */
class Publishing implements Task {
  private readonly node: PublishingParts
  private readonly request: PublishRequest
  private readonly origin: Identity
  private readonly mount: Mount
  private readonly decoder: PublishDecoder
  private readonly messages: Array<Message> = []
  private readonly results: Array<PublishedResult> = []
  private queue: PublishQueue | undefined
  private permissions: Permissions | undefined
  private published = 0
  private waiting: number

  constructor(node: PublishingParts, request: PublishRequest) {
    const { principal, requested, settings } = this.request = request
    this.node = node
    this.origin = originOf(principal.subject, sessionIdOfPrincipal(principal))
    this.mount = mountOf(node, principal)
    this.waiting = requested.length
    this.decoder = new PublishDecoder(node.topics, publishLimitsOf(settings))
  }

  run(): void {
    try {
      if (this.readAll() && this.publishAll()) return
    } catch (defect) {
      return this.request.reject(defect)
    }
    if (this.waiting > 0) this.node.scheduler.enqueue(this)
  }

  /** Returns false if the next turn has to go on, or if the request is complete. */
  private readAll(): boolean {
    const { messages, request: { principal, requested, settings } } = this
    if (messages.length === requested.length) return true
    while (messages.length < requested.length) {
      const one = requested[messages.length]
      if (one === undefined) break
      const read = this.read(one)
      if (!(read instanceof Message)) return this.end({ error: read, index: messages.length })
      messages.push(read)
      if (this.node.scheduler.spend(stepsPerMessage)) return false
    }
    const bytes = sumOf(messages, ({ end, start }) => end - start)
    const excess =
      this.node.requestLimits.publishers.rates.excessOf(principal, settings, messages.length, bytes, this.now) ??
        this.quotaExcess()
    if (excess === undefined) return true
    const error = {
      reasonCode: "quota" in excess ? ReasonCode.QuotaExceeded : ReasonCode.MessageRateTooHigh,
      message: `${principal.name} publishes faster than ${excess.setting} allows`,
      retryAfterSeconds: Math.ceil(excess.waitMillis / 1_000)
    }
    return this.end({ error, index: 0 })
  }

  private quotaExcess(): RateExcess | undefined {
    const { messages, mount, now, origin, node } = this
    const bytes = sumOf(messages, (message) => unmountedSize(mount.mountpoint, message))
    return node.ownerRates.take(ownerOf(origin), origin.clientId, messages.length, bytes, now)
  }

  /** Returns false if the next turn has to go on. */
  private publishAll(): boolean {
    const { request: { principal: { subject } }, messages, mount: { mountpoint }, node } = this
    const { permissions } = node.requestLimits.publishers
    this.permissions ??= permissions.take(node.leaks.withEpoch(subject))
    this.queue ??= new PublishQueue(
      node,
      { permissions: this.permissions, mountpoint, ackMode: AckMode.ReasonCode, isDurable: false, isLocal: false },
      messages.length
    )
    while (this.published < messages.length) {
      const index = this.published++
      const message = messages[index]
      if (message === undefined) break
      this.count(message)
      publishAcknowledged(node, this.queue, message, (result) => this.acknowledged(index, message, result))
      if (node.scheduler.spend(stepsPerMessage) && this.published < messages.length) return false
    }
    return true
  }

  private acknowledged(
    index: number,
    message: Message,
    result: Acknowledgement
  ): void {
    const { denied, isInDoubt, isUndecided, quota, receivers } = result
    const reasonCode = reportedCode(result)
    const { node: { counters, log }, request: { principal: { subject } } } = this
    if (denied !== undefined) {
      counters.messages_denied_total++
      log.warning(
        "message denied",
        { client_id: this.origin.clientId, user_name: subject.userName, topic: message.topic, by: denied.by },
        callerIsTold
      )
    }
    if (subject.tenant !== undefined && reasonCode < 0x80) {
      const bytes = unmountedSize(this.mount.mountpoint, message)
      this.node.ledger.traffic.received(subject.tenant, message.payloadLength, bytes)
    }
    const explanation = isUndecided
      ? `${denied === undefined ? "a plugin" : "a source of access rules"} that checks the message has no result`
      : isInDoubt
      ? "the store has failed before the message was safe; it may still be delivered when the store works again"
      : quota !== undefined
      ? `the limit ${quota} is reached`
      : explanations[reasonCode]
    this.results[index] = { reasonCode, receivers, message: explanation ?? "" }
    if (--this.waiting > 0) return
    if (this.permissions !== undefined) {
      this.node.requestLimits.publishers.permissions.giveBack(this.permissions.subject, this.permissions)
    }
    this.request.resolve({ results: this.results })
  }

  private read({ payload, properties, qos, retain, topic }: RequestedMessage): Message | MessageError {
    const { request: { settings: { connection } }, origin, node } = this
    const { topics } = node
    if (qos > connection.maximumQoS) {
      return { reasonCode: ReasonCode.QoSNotSupported, message: `connection.maximum_qos is ${connection.maximumQoS}` }
    }
    if (retain && !connection.retainAvailable) {
      return { reasonCode: ReasonCode.RetainNotSupported, message: "connection.retain_available is false" }
    }
    if (connection.refusesControl && hasControl(this.mount.mountpoint)) {
      return { reasonCode: ReasonCode.TopicNameInvalid, message: `the mount point has ${controlCharacter}` }
    }
    try {
      checkTexts(properties)
      const written = Message.make({
        topic: topics.of(topic),
        payload,
        qos,
        retain,
        publisher: origin,
        properties,
        now: this.now
      })
      const reader = new FrameReader(connection.maxPacketSize)
      reader.push(written.buffer)
      reader.next()
      const message = this.decoder.decode(reader, 5, origin, this.now)
      return mountedMessage(this.mount, message, topics)
    } catch (error) {
      if (error instanceof ProtocolError) return { reasonCode: error.reasonCode, message: error.message }
      throw error
    }
  }

  private count({ qos }: Message): void {
    const { counters } = this.node
    if (qos === 0) counters.messages_received_qos0_total++
    else if (qos === 1) counters.messages_received_qos1_total++
    else counters.messages_received_qos2_total++
  }

  private get now(): number {
    return this.node.scheduler.now
  }

  private end(result: Outcome): false {
    this.waiting = 0
    this.request.resolve(result)
    return false
  }
}

/** Cost for `Scheduler.spend`, 1 to 3 µs. */
const stepsPerMessage = 32

const explanations: Readonly<Record<number, string>> = {
  [ReasonCode.NotAuthorized]: "the access rules do not allow this principal to publish to this topic",
  [ReasonCode.QuotaExceeded]:
    "the broker cannot store the message, because the store fails or a limit is reached; its log says more",
  [ReasonCode.TopicNameInvalid]:
    "the topic is not of the form $delayed/SECONDS/TOPIC, or it cannot be rewritten; the log says more",
  [ReasonCode.PayloadFormatInvalid]:
    "the payload does not have the format that is declared for its topic, or it is not UTF-8 although payload_format_indicator is 1",
  [ReasonCode.UnspecifiedError]: "the broker has failed to publish the message; its log says why"
}

/** A text in a packet has at most 65,535 bytes and must be valid Unicode. */
const checkTexts = (properties: PublishProperties | null): void => {
  if (properties === null) return
  const { contentType = "", correlationData, responseTopic = "", userProperties = [] } = properties
  for (const text of [contentType, responseTopic, ...userProperties.flat()]) {
    if (text.length > 21_845 && Buffer.byteLength(text) > 65_535) throw tooLong()
    if (!text.isWellFormed()) {
      throw new ProtocolError(ReasonCode.MalformedPacket, "MQTT-1.5.4-1", "a property that is not UTF-8")
    }
  }
  if (correlationData !== undefined && correlationData.length > 65_535) throw tooLong()
}

const tooLong = () =>
  new ProtocolError(ReasonCode.MalformedPacket, "MQTT5-1.5.4", "a property of more than 65,535 bytes")
