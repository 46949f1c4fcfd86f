// Publishes the messages of the host program, as the broker itself. No access rule applies to them.
// Messages are published in the order of the calls. Each promise settles, at the latest when the broker has
// closed.
import type { Broker } from "../app/Broker.ts"
import type { Task } from "../base/otp/Scheduler.ts"
import type { ConnectionServices } from "../broker/connection/ConnectionServices.ts"
import { messageLimitsOf, propertyExcess, sizeExcess, topicExcess } from "../broker/publish/messageLimits.ts"
import { publishAcknowledged, PublishQueue, reportedCode } from "../broker/publish/PublishQueue.ts"
import { AckMode, brokerSource } from "../broker/publish/Source.ts"
import { isFields, isQoS, payloadOf, propertyError, shown, topicError } from "../features/plugins/readOutcome.ts"
import { isOutOfCluster, leavingReason } from "../manage/cluster/ClusteredNode.ts"
import type { SendMessage } from "../manage/feature/ProgramReceipts.ts"
import { Message } from "../mqtt/Message.ts"
import { ProtocolError } from "../mqtt/ProtocolError.ts"
import { ReasonCode, reasonName } from "../mqtt/ReasonCode.ts"
import { brokerClosed, brokerError } from "./Calls.ts"
import type { BrokerError, PublishOptions } from "./LibraryApi.ts"

/** Cost for `Scheduler.spend`, 1 to 3 µs. */
const stepsPerMessage = 32

interface Publication {
  readonly message: Message
  readonly resolve: () => void
  readonly reject: (error: BrokerError) => void
  /** A request is held until its reply can arrive, and is skipped if that fails. */
  state: "due" | "held" | "skipped"
}

export class OwnPublisher implements Task {
  private readonly services: ConnectionServices
  private readonly node: Broker
  private readonly queue: PublishQueue
  /** The messages that wait for a turn, from `taken` on. */
  private waiting: Array<Publication> = []
  private taken = 0
  private readonly pending = new Set<Publication>()
  private onDrained: (() => void) | undefined

  constructor(node: Broker) {
    this.node = node
    const services = this.services = node.services
    // The queue needs no limit, because only the program can make it grow.
    this.queue = new PublishQueue(services, { ...brokerSource, ackMode: AckMode.ReasonCode }, Infinity)
  }

  publish(topic: string, payload: unknown, options: PublishOptions): Promise<void> {
    return this.enqueue(() => this.messageOf(topic, checkedPayload("publish", topic, payload, options), options))
  }

  /** Throws a TypeError that names `method` if an argument is wrong. */
  prepare(method: string, topic: string, given: unknown, options: PublishOptions) {
    const payload = checkedPayload(method, topic, given, options)
    const send: SendMessage = (properties, ready) =>
      this.enqueue(() => this.messageOf(topic, payload, { ...options, properties }), ready)
    return { payload, send }
  }

  private enqueue(make: () => Message, ready?: Promise<boolean>): Promise<void> {
    return new Promise((resolve, reject) => {
      const publication: Publication = { message: make(), resolve, reject, state: ready === undefined ? "due" : "held" }
      const { topic } = publication.message
      const { catchUp: { closedBecause }, clusteredNode } = this.node
      if (closedBecause !== undefined) throw refused({ topic }, ReasonCode.ServerUnavailable, closedBecause)
      if (isOutOfCluster(clusteredNode)) throw refused({ topic }, ReasonCode.ServerMoved, leavingReason)
      this.pending.add(publication)
      if (this.waiting.push(publication) === 1) this.wake()
      void ready?.then((isWanted) => {
        publication.state = isWanted ? "due" : "skipped"
        if (this.waiting[this.taken] === publication) this.wake()
      })
    })
  }

  run(): void {
    const { queue, services } = this
    try {
      for (let next = this.waiting[this.taken]; next !== undefined; next = this.waiting[this.taken]) {
        const publication = next
        if (publication.state === "held") return
        this.taken++
        if (publication.state === "skipped") {
          this.complete(publication, ReasonCode.Success)
          continue
        }
        try {
          publishAcknowledged(
            services,
            queue,
            next.message,
            (result) => this.complete(publication, reportedCode(result))
          )
        } catch (defect) {
          this.complete(publication, ReasonCode.UnspecifiedError)
          throw defect
        }
        if (services.scheduler.spend(stepsPerMessage)) return
      }
    } finally {
      this.resume()
    }
  }

  /** Resolves when all messages have their results. */
  finish(): Promise<void> {
    return new Promise((resolve) => this.pending.size === 0 ? resolve() : this.onDrained = resolve)
  }

  close(): void {
    for (const { reject } of this.pending) reject(brokerClosed())
    this.pending.clear()
  }

  private resume(): void {
    if (this.taken * 2 >= this.waiting.length) {
      this.waiting = this.waiting.slice(this.taken)
      this.taken = 0
    }
    this.wake()
  }

  private wake(): void {
    const next = this.waiting[this.taken]
    if (next !== undefined && next.state !== "held") this.services.scheduler.enqueue(this)
  }

  private complete(publication: Publication, reasonCode: number): void {
    this.pending.delete(publication)
    if (reasonCode < 0x80) publication.resolve()
    else publication.reject(refused(publication.message, reasonCode, reasonName(reasonCode)))
    if (this.pending.size === 0) this.onDrained?.()
  }

  private messageOf(topic: string, payload: Uint8Array, options: PublishOptions): Message {
    const { scheduler, topics } = this.services
    const { properties = null, qos = 0, retain = false } = options
    try {
      const now = scheduler.refresh()
      const message = Message.make({ topic: topics.of(topic), payload, qos, retain, publisher: "", properties, now })
      const limits = messageLimitsOf(this.node.currentSettings)
      const [deep, large] = [topicExcess(message, limits), sizeExcess(message, limits)]
      if (deep !== undefined) throw refused(message, ReasonCode.TopicNameInvalid, deep)
      const text = propertyExcess(message, limits)
      if (text !== undefined) throw refused(message, ReasonCode.MalformedPacket, text)
      if (large !== undefined) throw refused(message, ReasonCode.PacketTooLarge, large)
      return message
    } catch (error) {
      throw error instanceof ProtocolError ? refused({ topic }, error.reasonCode, error.message) : error
    }
  }
}

const refused = ({ topic }: { readonly topic: string }, reasonCode: number, reason: string): BrokerError =>
  brokerError("refused", `the broker has refused the message to ${shown(topic)}: ${reason}`, { reasonCode })

const checkedPayload = (method: string, topic: string, payload: unknown, options: PublishOptions): Uint8Array => {
  if (typeof topic !== "string") throw new TypeError(`${method}: expected the arguments (topic, payload, options)`)
  const error = topicError(topic) ?? optionError(method, options)
  if (error !== undefined) throw new TypeError(`${method}: ${error}`)
  if (typeof payload === "string" && !payload.isWellFormed()) {
    throw new TypeError(`${method}: the payload has half of a surrogate pair, which UTF-8 cannot hold`)
  }
  const bytes = payloadOf(Number.isFinite(payload) || typeof payload === "boolean" ? String(payload) : payload)
  if (bytes !== undefined) return bytes
  throw new TypeError(`${method}: the payload ${shown(payload)} is neither text, bytes nor a value that JSON can hold`)
}

const optionError = (method: string, options: unknown): string | undefined => {
  if (!isFields(options)) return `the options are ${shown(options)}`
  const { properties = {}, qos = 0, retain = false, ...others } = options
  const [unknown] = Object.keys(others)
  if (unknown !== undefined) {
    return `there is no option ${shown(unknown)}${method === "publish" ? ", only qos, retain and properties" : ""}`
  }
  if (!isQoS(qos)) return `qos is ${shown(qos)}, but must be 0, 1 or 2`
  if (typeof retain !== "boolean") return `retain is ${shown(retain)}, but must be true or false`
  return isFields(properties) ? propertyError(properties) : `properties is ${shown(properties)}`
}
