// The client libraries of the plant behind one interface. Each keeps a persistent session, reconnects by itself, and
// subscribes again if its session is gone.
import mqtt, { type MqttClient } from "mqtt"
import * as fs from "node:fs"
import { Library, type Variant } from "../libraries/Library.ts"
import type { Message } from "./count.ts"
import { Exchanges } from "./Exchanges.ts"

export interface Password {
  readonly username: string
  readonly password: string
}

/** The paths of the files. A client reads them at each connect. */
export interface Certificate {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

export interface ClientOptions {
  readonly id: string
  readonly port: number
  readonly login: Password | Certificate
  readonly note: (event: string) => void
}

export interface Client {
  /** For publishing and for its subscription. */
  readonly qos: 1 | 2
  /** It has subscribed. */
  readonly ready: Promise<unknown>
  readonly received: ReadonlyArray<string>
  /** The publishes without a response. */
  readonly open: number
  readonly canPublish: boolean
  /** Sets the state of the message when the broker has responded. */
  publish(message: Message): void
  close(): Promise<void>
}

const window = 20

export class MqttJs implements Client {
  readonly qos = 2
  readonly ready: Promise<unknown>
  readonly received: Array<string> = []
  open = 0
  /** How often it got session present 0 after its first connection. */
  sessionsLost = -1
  isAsleep = false
  readonly exchanges: Exchanges
  private readonly client: MqttClient
  private mustSubscribe = false

  constructor(version: 4 | 5, filter: string, { id, login, note, port }: ClientOptions) {
    const credentials = () =>
      "ca" in login
        ? { ca: fs.readFileSync(login.ca), cert: fs.readFileSync(login.cert), key: fs.readFileSync(login.key) }
        : login
    const client = this.client = mqtt.connect(`${"ca" in login ? "mqtts" : "mqtt"}://127.0.0.1:${port}`, {
      ...credentials(),
      clientId: id,
      protocolVersion: version,
      clean: false,
      resubscribe: false,
      reconnectOnConnackError: true,
      ...version === 5 ? { properties: { sessionExpiryInterval: 86_400 } } : {}
    })
    this.exchanges = new Exchanges(client)
    client.on("reconnect", () => Object.assign(client.options, credentials()))
    client.on("message", (_, payload) => this.received.push(payload.toString()))
    client.on("error", (error) => note(`has an error: ${error.message}`))
    client.on("close", () => note("is disconnected"))
    // The event `connect` comes only after all resends, and not at all if the connection ends during them.
    client.on("packetreceive", ({ cmd, reasonCode, returnCode, sessionPresent }) => {
      if (cmd !== "connack" || (reasonCode ?? returnCode) !== 0) return
      note(`has CONNACK, session present ${sessionPresent}`)
      if (!sessionPresent || this.sessionsLost < 0) this.sessionsLost++
      if (!sessionPresent && this.sessionsLost > 0) this.beginAnew()
    })
    client.on("connect", () => {
      if (this.mustSubscribe) client.subscribe(filter, { qos: this.qos }, (error) => this.mustSubscribe &&= !!error)
    })
    this.ready = client.subscribeAsync(filter, { qos: this.qos })
  }

  get canPublish(): boolean {
    return this.client.connected && !this.isAsleep && this.open < window
  }

  publish(message: Message): void {
    this.open++
    this.client.publish(message.topic, message.payload, { qos: this.qos }, (error, packet) => {
      this.open--
      // A PUBCOMP follows only a PUBREC that has accepted the message.
      message.state = !error || packet?.cmd === "pubcomp" ? "acknowledged" : "refused"
    })
  }

  /** Switches the radio off, also in the middle of an exchange. Does nothing without a connection. */
  sleep(): void {
    if (!this.client.connected) return
    this.isAsleep = true
    this.client.options.reconnectPeriod = 0
    this.client.stream.destroy()
  }

  wake(): void {
    if (!this.isAsleep) return
    this.isAsleep = false
    this.client.options.reconnectPeriod = 1_000
    // This starts its timer for a reconnect. `reconnect()` would discard the open exchanges.
    this.client.emit("close")
  }

  close(): Promise<void> {
    this.client.end(true)
    return Promise.resolve()
  }

  /**
   * MQTT.js hands a QoS 2 message over at its PUBREL, which a new session never sends. It is about to discard these
   * messages, although it has acknowledged them with PUBREC.
   */
  private beginAnew(): void {
    const { _inflights: unreleased } = this.client.incomingStore
    for (const { payload } of unreleased.values()) this.received.push(payload.toString())
    this.mustSubscribe = true
  }
}

/** It subscribes to the topic that has its ID. It uses QoS 1, as the manual advises: Paho can repeat a QoS 2 message. */
export class Paho implements Client {
  readonly qos = 1
  readonly ready: Promise<unknown>
  readonly received: ReadonlyArray<string>
  private readonly library: Library
  private readonly unanswered = new Map<string, Message>()

  constructor(variant: Variant, { id, login, port }: ClientOptions) {
    const environment = "ca" in login
      ? { MQTT_CA: login.ca, MQTT_CERTIFICATE: login.cert, MQTT_KEY: login.key }
      : { MQTT_USERNAME: login.username, MQTT_PASSWORD: login.password }
    this.library = new Library(variant, port, id, this.qos, { ...environment, MQTT_RESUBSCRIBES: "1" })
    this.ready = this.library.ready
    this.received = this.library.received
  }

  /** The program does not say which of its messages has failed, so that one keeps the state "open". */
  get open(): number {
    for (const payload of this.library.acknowledged.splice(0)) {
      this.unanswered.get(payload)!.state = "acknowledged"
      this.unanswered.delete(payload)
    }
    return this.unanswered.size - this.library.failures.length
  }

  get canPublish(): boolean {
    return this.open < window
  }

  publish(message: Message): void {
    this.unanswered.set(message.payload, message)
    this.library.publish(message.topic, [message.payload])
  }

  close(): Promise<void> {
    return this.library.kill()
  }
}
