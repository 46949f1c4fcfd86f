// The clients of the crash test. They remember acknowledgements and received messages across restarts of the broker.
import type { Packet } from "mqtt-packet"
import { type Door, MiniClient } from "./MiniClient.ts"

const day = 86_400
/** The limit of messages in flight. */
const window = 20

/** Publishes with QoS 1 or 2, and uses each payload once. */
export class Publisher {
  readonly name: string
  readonly qos: 1 | 2
  readonly acknowledged = new Set<string>()
  readonly refused: Array<string> = []
  sessionLost = false
  /** While this is false, the publisher sends no new message. */
  running = false
  client: MiniClient | undefined
  private readonly inFlight = new Map<number, { readonly payload: string; released: boolean }>()
  serial = 0
  private identifier = 0
  private whenIdle: (() => void) | undefined

  constructor(name: string, qos: 1 | 2) {
    this.name = name
    this.qos = qos
  }

  /** Continues open QoS 2 exchanges. Forgets open QoS 1 messages, which may or may not have been delivered. */
  async connect(door: Door, onResend?: (payload: string) => void): Promise<void> {
    const expected = this.client !== undefined && this.qos === 2
    const client = await MiniClient.connect(door, {
      clientId: this.name,
      expiry: this.qos === 2 ? day : 0,
      onPacket: (packet, from) => this.onPacket(packet, from)
    })
    this.client = client
    const lost = expected && !client.sessionPresent
    if (lost) this.sessionLost = true
    // If the session is lost, the broker no longer knows these packet identifiers.
    if (this.qos === 1 || lost) this.inFlight.clear()
    for (const [messageId, { payload, released }] of this.inFlight) {
      if (released) client.send({ cmd: "pubrel", messageId })
      else {
        this.publish(messageId, payload, true)
        onResend?.(payload)
      }
    }
    this.fill()
  }

  fill(): void {
    while (this.running && this.inFlight.size < window) this.one()
  }

  /** Publishes one more message. */
  one(): void {
    do this.identifier = this.identifier % 65_535 + 1
    while (this.inFlight.has(this.identifier))
    const payload = `${this.name}:${++this.serial}`
    this.inFlight.set(this.identifier, { payload, released: false })
    this.publish(this.identifier, payload, false)
  }

  /** The number of unfinished exchanges. */
  get open(): number {
    return this.inFlight.size
  }

  idle(): Promise<void> {
    if (this.inFlight.size === 0) return Promise.resolve()
    return new Promise((resolve) => (this.whenIdle = resolve))
  }

  private publish(messageId: number, payload: string, dup: boolean): void {
    this.client?.send({
      cmd: "publish",
      topic: `load/${this.name}`,
      payload,
      qos: this.qos,
      dup,
      retain: false,
      messageId
    })
  }

  private onPacket(packet: Packet, client: MiniClient): void {
    if (packet.cmd !== "puback" && packet.cmd !== "pubrec" && packet.cmd !== "pubcomp") return
    const { messageId = 0 } = packet
    const exchange = this.inFlight.get(messageId)
    if (exchange === undefined) return
    // PUBCOMP may have 0x92: the client repeated a PUBREL that the broker had committed before the crash.
    if (packet.cmd !== "pubcomp" && (packet.reasonCode ?? 0) >= 0x80) {
      this.refused.push(`${exchange.payload}: ${packet.cmd} ${packet.reasonCode}`)
    } else if (packet.cmd !== "pubcomp") this.acknowledged.add(exchange.payload)
    if (packet.cmd === "pubrec" && (packet.reasonCode ?? 0) < 0x80) {
      exchange.released = true
      return client.send({ cmd: "pubrel", messageId })
    }
    this.inFlight.delete(messageId)
    this.fill()
    if (this.inFlight.size > 0) return
    this.whenIdle?.()
    this.whenIdle = undefined
  }
}

/** A subscriber with a durable session. It accepts each QoS 2 message exactly once. */
export class Subscriber {
  readonly name: string
  readonly received = new Map<string, number>()
  /** The payloads in the order of arrival, including duplicates. */
  readonly order: Array<string> = []
  sessionLost = false
  client: MiniClient | undefined
  /** How often the subscriber connected and found no session. */
  losses = 0
  /**
   * The payloads of QoS 2 exchanges that were open when a session was lost. The broker may send them again. A payload
   * is here once for each loss.
   */
  readonly unsure: Array<string> = []
  /** The filters to subscribe to again in a new session. */
  private readonly filters = new Map<string, 1 | 2>()
  /** The payloads of QoS 2 messages that wait for PUBREL, by packet identifier. */
  private readonly pending = new Map<number, string>()
  private responses = new Map<number, (packet: Packet) => void>()
  private identifier = 0
  private wanted: { readonly payloads: Set<string>; readonly resolve: () => void } | undefined

  constructor(name: string) {
    this.name = name
  }

  async connect(door: Door, signal?: AbortSignal): Promise<void> {
    const expected = this.client !== undefined
    this.responses.clear()
    const onPacket = (packet: Packet, from: MiniClient) => this.onPacket(packet, from)
    const onSession = (present: boolean) => {
      if (expected && !present) this.forget()
    }
    this.client = await MiniClient.connect(door, { clientId: this.name, expiry: day, onPacket, onSession, signal })
  }

  /** [MQTT5-3.2.2-5] */
  private forget(): void {
    this.sessionLost = true
    this.losses++
    this.unsure.push(...this.pending.values())
    this.pending.clear()
  }

  /** Subscribes again after the session was lost. */
  async subscribeAnew(): Promise<void> {
    for (const [topic, qos] of this.filters) await this.subscribe(topic, qos)
  }

  subscribe(topic: string, qos: 1 | 2): Promise<Packet> {
    this.filters.set(topic, qos)
    return this.ask((messageId) => ({ cmd: "subscribe", messageId, subscriptions: [{ topic, qos }] }))
  }

  unsubscribe(topic: string): Promise<Packet> {
    this.filters.delete(topic)
    return this.ask((messageId) => ({ cmd: "unsubscribe", messageId, unsubscriptions: [topic] }))
  }

  /** Returns true when all these payloads have arrived, or false if no message arrives for `patienceMillis`. */
  seen(payloads: ReadonlyArray<string>, patienceMillis: number): Promise<boolean> {
    return new Promise((resolve) => {
      const wanted = new Set(payloads.filter((payload) => !this.received.has(payload)))
      if (wanted.size === 0) return resolve(true)
      let before = this.received.size
      const watch = setInterval(() => {
        if (this.received.size === before) done(false)
        before = this.received.size
      }, patienceMillis)
      const done = (all: boolean) => {
        clearInterval(watch)
        resolve(all)
      }
      this.wanted = { payloads: wanted, resolve: () => done(true) }
    })
  }

  /** Sends a request. It gets no response if the broker dies in the meantime. */
  private ask(make: (messageId: number) => Packet): Promise<Packet> {
    this.identifier = this.identifier % 65_535 + 1
    const { identifier } = this
    return new Promise((resolve) => {
      this.responses.set(identifier, resolve)
      this.client?.send(make(identifier))
    })
  }

  private onPacket(packet: Packet, client: MiniClient): void {
    switch (packet.cmd) {
      case "suback":
      case "unsuback":
        return this.responses.get(packet.messageId ?? 0)?.(packet)
      case "pubrel":
        this.pending.delete(packet.messageId ?? 0)
        return client.send({ cmd: "pubcomp", messageId: packet.messageId ?? 0 })
      case "publish": {
        const { messageId = 0, payload, qos } = packet
        if (qos < 2 || !this.pending.has(messageId)) this.take(payload.toString())
        if (qos === 2) this.pending.set(messageId, payload.toString())
        if (qos > 0) client.send({ cmd: qos === 1 ? "puback" : "pubrec", messageId })
      }
    }
  }

  private take(payload: string): void {
    this.received.set(payload, (this.received.get(payload) ?? 0) + 1)
    this.order.push(payload)
    const { wanted } = this
    if (wanted?.payloads.delete(payload) === true && wanted.payloads.size === 0) wanted.resolve()
  }
}

/** Updates retained topics and records the acknowledgements. Updates are numbered, and every fifth one deletes. */
export class RetainedUpdater {
  readonly topics = Array.from({ length: 10 }, (_, at) => ({
    topic: `retained/${at}`,
    sent: 0,
    acknowledged: 0
  }))
  running = false
  client: MiniClient | undefined
  private readonly deletes: boolean

  constructor(deletes: boolean) {
    this.deletes = deletes
  }

  payloadOf(version: number): string {
    return version === 0 || (this.deletes && version % 5 === 0) ? "" : `v${version}`
  }

  async connect(door: Door): Promise<void> {
    this.client = await MiniClient.connect(door, {
      clientId: "retained",
      expiry: 0,
      onPacket: (packet) => {
        if (packet.cmd !== "puback" || (packet.reasonCode ?? 0) >= 0x80) return
        const found = this.topics[(packet.messageId ?? 0) - 1]
        if (found === undefined) return
        found.acknowledged = found.sent
        this.update((packet.messageId ?? 0) - 1)
      }
    })
    for (let at = 0; at < this.topics.length; at++) this.update(at)
  }

  /** Returns why this retained payload is wrong, or undefined if it is possible. */
  verify(topic: string, payload: string | undefined): string | undefined {
    const found = this.topics.find((one) => one.topic === topic)
    if (found === undefined) return `${topic} was never retained`
    const possible = []
    for (let version = found.acknowledged; version <= found.sent; version++) possible.push(this.payloadOf(version))
    return possible.includes(payload ?? "") ? undefined : `${topic} is ${payload}, not one of ${possible.join()}`
  }

  private update(at: number): void {
    const found = this.topics[at]
    if (!this.running || found === undefined) return
    found.sent++
    const { topic } = found
    const payload = this.payloadOf(found.sent)
    this.client?.send({ cmd: "publish", topic, payload, qos: 1, retain: true, dup: false, messageId: at + 1 })
  }
}
