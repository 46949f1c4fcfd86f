// Publishes the messages of the management API. Each message is written as an MQTT 5 packet and read by the decoder that
// reads the packets of clients, so the same rules and limits hold. An MQTT user has the limits of the listener
// `http.users_of`, and a key has those of the node.
// Invariant: a caller waits only for its own messages: a slow access rule holds up one request.
import type { Permissions } from "../../access/rules/Permissions.ts"
import type { AdminMessages, MessageFault, PublishedResult } from "../../admin/AdminNode.ts"
import type { CallerFacts } from "../../manage/Caller.ts"
import type { GivenMessage } from "../../admin/readMessages.ts"
import { sessionIdOf } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { type ConnectionServices, publishLimitsOf } from "../../connection/ConnectionServices.ts"
import { FrameReader } from "../../mqtt/FrameReader.ts"
import { Message } from "../../mqtt/Message.ts"
import type { Identity } from "../../mqtt/Origin.ts"
import type { PublishProperties } from "../../mqtt/Packet.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { PublishDecoder } from "../../mqtt/PublishDecoder.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Task } from "../../otp/Scheduler.ts"
import { originOf } from "../../publish/originOf.ts"
import { type Acknowledgement, publishAcknowledged } from "../../publish/publishAcknowledged.ts"
import { PublishQueue } from "../../publish/PublishQueue.ts"
import { Answer } from "../../publish/Source.ts"
import { renamedMessage } from "../../session/mountpoint.ts"
import { openStreams, type StreamingBroker } from "./adminStreams.ts"
import { CallerPermissions } from "./CallerPermissions.ts"
import { CallerRates } from "./CallerRates.ts"
import { settingsFor } from "./settingsFor.ts"

type Answered = Awaited<ReturnType<AdminMessages["publish"]>>

export const adminMessages = (broker: StreamingBroker): AdminMessages => {
  const parts: PublishingParts = {
    services: broker.services,
    permissions: new CallerPermissions(broker.services),
    rates: new CallerRates(broker.services)
  }
  return {
    get maxList() {
      return broker.builtIn.settings().http.maxPublishList
    },
    subscribe: openStreams(broker),
    publish: (messages, caller) =>
      new Promise((resolve, reject) => {
        if (messages.length === 0) return resolve({ results: [] })
        const publishing = new Publishing(parts, settingsFor(broker, caller), messages, caller, resolve, reject)
        broker.services.scheduler.enqueue(publishing)
      })
  }
}

interface PublishingParts {
  readonly services: ConnectionServices
  readonly permissions: CallerPermissions
  readonly rates: CallerRates
}

/** The messages of one request. Long lists take several turns. */
class Publishing implements Task {
  private readonly parts: PublishingParts
  private readonly settings: Settings
  private readonly given: ReadonlyArray<GivenMessage>
  private readonly caller: CallerFacts
  private readonly origin: Identity
  private readonly resolve: (answer: Answered) => void
  private readonly reject: (defect: unknown) => void
  private readonly decoder: PublishDecoder
  private readonly messages: Array<Message> = []
  private readonly results: Array<PublishedResult> = []
  private queue: PublishQueue | undefined
  private permissions: Permissions | undefined
  private published = 0
  private waiting: number

  constructor(
    parts: PublishingParts,
    settings: Settings,
    given: ReadonlyArray<GivenMessage>,
    caller: CallerFacts,
    resolve: (answer: Answered) => void,
    reject: (defect: unknown) => void
  ) {
    this.parts = parts
    this.settings = settings
    this.given = given
    this.caller = caller
    this.origin = originOf(caller.subject, sessionIdOf(caller.subject.clientId))
    this.resolve = resolve
    this.reject = reject
    this.waiting = given.length
    this.decoder = new PublishDecoder(parts.services.topics, publishLimitsOf(settings))
  }

  run(): void {
    try {
      if (this.readAll() && this.publishAll()) return
    } catch (defect) {
      return this.reject(defect)
    }
    if (this.waiting > 0) this.parts.services.scheduler.enqueue(this)
  }

  /** Returns false if the next turn has to go on, or if the request is answered. */
  private readAll(): boolean {
    const { given, messages } = this
    if (messages.length === given.length) return true
    while (messages.length < given.length) {
      const one = given[messages.length]
      if (one === undefined) break
      const read = this.read(one)
      if (!(read instanceof Message)) return this.end({ fault: read, index: messages.length })
      messages.push(read)
      if (this.parts.services.scheduler.spend(stepsPerMessage)) return false
    }
    const bytes = messages.reduce((sum, { end, start }) => sum + end - start, 0)
    const excess = this.parts.rates.excessOf(this.caller, this.settings, messages.length, bytes, this.now)
    if (excess === undefined) return true
    const fault = {
      reasonCode: ReasonCode.MessageRateTooHigh,
      message: `${this.caller.name} publishes faster than ${excess.setting} allows`,
      retryAfterSeconds: Math.ceil(excess.waitMillis / 1_000)
    }
    return this.end({ fault, index: 0 })
  }

  /** Returns false if the next turn has to go on. */
  private publishAll(): boolean {
    const { caller: { mountpoint, subject }, messages, parts: { permissions, services } } = this
    this.permissions ??= permissions.take(subject)
    this.queue ??= new PublishQueue(
      services,
      { permissions: this.permissions, mountpoint, answer: Answer.ReasonCode, isDurable: false, isLocal: false },
      messages.length
    )
    while (this.published < messages.length) {
      const index = this.published++
      const message = messages[index]
      if (message === undefined) break
      this.count(message)
      publishAcknowledged(services, this.queue, message, (answer) => this.acknowledged(index, message, answer))
      if (services.scheduler.spend(stepsPerMessage) && this.published < messages.length) return false
    }
    return true
  }

  private acknowledged(index: number, message: Message, { denied, reasonCode, receivers }: Acknowledgement): void {
    const { counters, log } = this.parts.services
    if (denied !== undefined) {
      counters.messages_denied_total++
      const { subject: { clientId, userName } } = this.caller
      log.warning("message denied", { client_id: clientId, user_name: userName, topic: message.topic, by: denied.by })
    }
    this.results[index] = { reasonCode, receivers, message: explain(reasonCode) }
    if (--this.waiting > 0) return
    if (this.permissions !== undefined) this.parts.permissions.giveBack(this.caller.subject, this.permissions)
    this.resolve({ results: this.results })
  }

  private read({ payload, properties, qos, retain, topic }: GivenMessage): Message | MessageFault {
    const { caller: { mountpoint }, origin, settings: { connection }, parts: { services } } = this
    const { topics } = services
    if (qos > connection.maximumQoS) {
      return { reasonCode: ReasonCode.QoSNotSupported, message: `connection.maximum_qos is ${connection.maximumQoS}` }
    }
    if (retain && !connection.retainAvailable) {
      return { reasonCode: ReasonCode.RetainNotSupported, message: "connection.retain_available is false" }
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
      return mountpoint === "" ? message : renamedMessage(message, mountpoint + message.topic, topics)
    } catch (fault) {
      if (fault instanceof ProtocolError) return { reasonCode: fault.reasonCode, message: fault.message }
      throw fault
    }
  }

  private count({ qos }: Message): void {
    const { counters } = this.parts.services
    if (qos === 0) counters.messages_received_qos0_total++
    else if (qos === 1) counters.messages_received_qos1_total++
    else counters.messages_received_qos2_total++
  }

  private get now(): number {
    return this.parts.services.scheduler.now
  }

  private end(answer: Answered): false {
    this.waiting = 0
    this.resolve(answer)
    return false
  }
}

/** Cost for `Scheduler.spend`, 1 to 3 µs. */
const stepsPerMessage = 32

const explain = (reasonCode: number): string => {
  switch (reasonCode) {
    case ReasonCode.NotAuthorized:
      return "the access rules do not allow this caller to publish to this topic"
    case ReasonCode.QuotaExceeded:
      return "the broker cannot store the message, because the store fails or a limit is reached; its log says more"
    case ReasonCode.PayloadFormatInvalid:
      return "payload_format_indicator is 1, but the payload is not valid UTF-8"
    case ReasonCode.UnspecifiedError:
      return "the broker has failed to publish the message; its log says why"
    default:
      return ""
  }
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
