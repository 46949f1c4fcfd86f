// The devices of the operator and of each tenant, and their traffic. All tenants have the same client IDs and topics.
// Each device sends eight messages a second to the devices of its tenant, and fewer if acknowledgements are late.
import { randomBytes } from "node:crypto"
import { assert } from "vitest"
import { Relay } from "../../support/Relay.ts"
import { type Client, type ClientOptions, MqttJs, Paho } from "./clients.ts"
import type { Cluster } from "./Cluster.ts"
import type { Message, Receiver } from "./count.ts"
import type { Credentials } from "./Credentials.ts"
import type { Diary } from "./Diary.ts"

export interface Device extends Receiver {
  readonly id: string
  readonly client: Client
  readonly publishes: boolean
}

export interface DeviceKind {
  readonly id: string
  readonly library: "MQTT.js 3" | "MQTT.js 5" | "Paho Python 3" | "Paho Python 5" | "Paho Go 3"
  readonly login: "password" | "certificate"
  /** It subscribes to `#`. Otherwise its filter is its ID. */
  readonly readsAll?: boolean
  readonly onlyListens?: boolean
  /** It drops its connection every few seconds, so its session moves from node to node. */
  readonly roams?: boolean
  readonly hasSlowLink?: boolean
}

/** 256 kbit/s, and a round trip of 600 ms. */
const slowLink = { bytesPerSecond: 32_000, delayMillis: 300 }

const tickMillis = 125

export class Plant {
  readonly messages: Array<Message> = []
  readonly devices: Array<Device> = []
  /** All that get messages, also outside the broker. */
  readonly receivers: Array<Receiver> = []
  private readonly roaming: Array<MqttJs> = []
  private readonly relays: Array<Relay> = []
  private largeUntil = 0
  private readonly ticks = setInterval(() => this.tick(), tickMillis)
  private readonly cluster: Cluster
  private readonly credentials: Credentials
  private readonly diary: Diary
  private readonly random: (below: number) => number

  constructor(cluster: Cluster, credentials: Credentials, diary: Diary, random: (below: number) => number) {
    this.cluster = cluster
    this.credentials = credentials
    this.diary = diary
    this.random = random
  }

  /** The tenant "" is the operator. */
  async add(tenant: string, kinds: ReadonlyArray<DeviceKind>): Promise<void> {
    const added: Array<Device> = []
    for (const { hasSlowLink, id, library, login, onlyListens = false, readsAll = false, roams = false } of kinds) {
      const { port } = login === "password" ? this.cluster.plain : this.cluster.tls
      const relay = hasSlowLink ? await Relay.start(port, slowLink) : undefined
      if (relay !== undefined) this.relays.push(relay)
      const name = tenant === "" ? id : `${id} (tenant ${tenant})`
      const options: ClientOptions = {
        id,
        port: relay?.port ?? port,
        login: await this.credentials[login](tenant, id),
        note: (event) => this.diary.note(`${name} ${event}`)
      }
      const client = library === "MQTT.js 3" || library === "MQTT.js 5"
        ? new MqttJs(library === "MQTT.js 3" ? 4 : 5, readsAll ? "#" : id, options)
        : new Paho(library, options)
      const wants = (message: Message) =>
        readsAll ? tenant === "" || message.tenant === tenant : message.tenant === tenant && message.topic === id
      const { qos, received: payloads } = client
      added.push({ id, name, tenant, client, qos, payloads, wants, publishes: !onlyListens, owedFrom: Infinity })
      this.devices.push(added.at(-1)!)
      await client.ready
      if (roams && client instanceof MqttJs) this.roaming.push(client)
    }
    await this.admit(added)
  }

  device(name: string): Device {
    return this.devices.find((device) => device.name === name)!
  }

  /** From now on, these receivers must get each message. */
  async admit(receivers: ReadonlyArray<Receiver>): Promise<void> {
    this.receivers.push(...receivers)
    await this.served()
    for (const receiver of receivers) receiver.owedFrom = this.messages.length
  }

  /** Returns the record of a message that is about to be sent. Most payloads are short, and all have UTF-8. */
  record(origin: Pick<Message, "publisher" | "qos" | "tenant">, topic?: string): Message {
    const targets = this.devices.filter(({ publishes, tenant }) => publishes && tenant === origin.tenant)
    const isLarge = this.messages.length < this.largeUntil || this.random(1_000) === 0
    const filling = randomBytes(isLarge ? 30_000 : this.random(100)).toString("base64")
    const time = new Date().toISOString().slice(11)
    const payload = `${origin.tenant}/${origin.publisher}:${this.messages.length}:${time}:21°C:${filling}`
    topic ??= targets[this.random(targets.length)]!.id
    const message: Message = { ...origin, topic, payload, state: "open" }
    this.messages.push(message)
    return message
  }

  /** Waits until each receiver that is awake has got a new message from each device that it listens to. */
  async served(): Promise<void> {
    const from = this.messages.length
    const pending = new Set(
      this.receivers.filter((one) => !this.isSwitchedOff(one)).map((receiver) => ({
        receiver,
        read: receiver.payloads.length,
        unheard: new Set(this.publishersFor(receiver))
      }))
    )
    await this.diary.until("each receiver gets new messages", () => {
      for (const one of pending) {
        for (const payload of one.receiver.payloads.slice(one.read)) {
          const [publisher = "", index] = payload.split(":")
          if (Number(index) >= from) one.unheard.delete(publisher)
        }
        one.read = one.receiver.payloads.length
        if (one.unheard.size === 0) pending.delete(one)
      }
      return [...pending].map(({ receiver, unheard }) => `${receiver.name} from ${[...unheard].join(", ")}`)
    }, { minutes: 10, pauseMillis: 250 })
  }

  /** Returns whether a client got a new session, as it does if the outage of its node lasts for over 30 s. */
  async through(outage: () => Promise<void>): Promise<boolean> {
    const from = this.messages.length
    await this.served()
    assert.isEmpty(this.withoutSession, "these clients have lost their session")
    await outage()
    const names = this.withoutSession
    const replaced = names.map((name) => this.device(name))
    for (const { client } of replaced) Object.assign(client, { sessionsLost: 0 })
    for (const message of this.messages.slice(from)) {
      const isOfReplaced = replaced.some(({ id, tenant }) => id === message.publisher && tenant === message.tenant)
      message.mayRepeatFor = isOfReplaced ? this.receivers.map(({ name }) => name) : names
    }
    if (names.length > 0) this.diary.step(`these clients got a new session: ${names.join(", ")}`)
    return names.length > 0
  }

  /** The next 800 messages have 40 kB each. */
  sendPictures(): void {
    this.largeUntil = this.messages.length + 800
  }

  /** Switches a device of MQTT.js off. Returns the function that switches it on again. */
  async switchOff(name: string): Promise<() => void> {
    const { client } = this.device(name)
    if (!(client instanceof MqttJs)) throw new Error(`${name} cannot be switched off`)
    await this.diary.until(`${name} is connected`, () => (client.sleep(), client.isAsleep ? [] : [name]))
    return () => client.wake()
  }

  /** A device that keeps losing its connection raises the alert `client_loop`. */
  endRoaming(): void {
    for (const client of this.roaming.splice(0)) client.wake()
  }

  packetsOf(payload: string): ReadonlyArray<string> {
    return this.devices.flatMap(({ client, name }) =>
      client instanceof MqttJs ? client.exchanges.of(payload).map((line) => `${line} at ${name}`) : []
    ).sort()
  }

  get withoutSession(): ReadonlyArray<string> {
    return this.devices.filter(({ client }) => client instanceof MqttJs && client.sessionsLost > 0)
      .map(({ name }) => name)
  }

  async close(): Promise<void> {
    clearInterval(this.ticks)
    await Promise.all(this.devices.map(({ client }) => client.close()))
    for (const relay of this.relays) relay.close()
  }

  private isSwitchedOff(receiver: Receiver): boolean {
    const client = this.devices.find((device) => device === receiver)?.client
    return client instanceof MqttJs && client.isAsleep && !this.roaming.includes(client)
  }

  private publishersFor({ wants }: Receiver): ReadonlyArray<string> {
    const active = this.devices.filter((device) => device.publishes && !this.isSwitchedOff(device))
    const reaches = ({ id: publisher, qos, tenant }: Device) =>
      active.some(({ id: topic }) => wants({ tenant, publisher, topic, qos, payload: "", state: "open" }))
    return active.filter(reaches).map(({ id, tenant }) => `${tenant}/${id}`)
  }

  private tick(): void {
    for (const device of this.devices) {
      const { client, id: publisher, publishes, qos, tenant } = device
      if (publishes && this.receivers.includes(device) && client.canPublish) {
        client.publish(this.record({ tenant, publisher, qos }))
      }
    }
    for (const client of this.roaming) {
      if (client.isAsleep) client.wake()
      else if (this.random(60) === 0) client.sleep()
    }
  }
}
