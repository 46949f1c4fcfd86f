// The clients of a run. Devices subscribe once and never again. Some stay connected, some take short naps all the time,
// some sleep when the test says so, and some sleep until the end. Publishers send to single devices and to all of them,
// also from the bridge's remote broker.
import { setTimeout as delay } from "node:timers/promises"
import { Subscriber } from "../../product/crash/clients.ts"
import type { Door } from "../../product/crash/MiniClient.ts"
import { eventually } from "../../support/eventually.ts"
import { type Client, Line } from "./Line.ts"
import { Sender, type Sent } from "./Sender.ts"
import type { Receiver } from "./verify.ts"

export interface FleetParts {
  /** The port of the proxy, and that of the bridge's remote broker. */
  readonly cluster: Door
  readonly remoteBroker: Door
  readonly random: (below: number) => number
  readonly tell: (event: string) => void
  /** Adds stream readers, shared groups and delayed messages. */
  readonly hasAllKinds: boolean
}

interface Device {
  readonly subscriber: Subscriber
  readonly line: Line
  readonly qos: 1 | 2
  readonly filters: ReadonlyArray<string>
  readonly wants: (topic: string) => boolean
}

const tickMillis = 20
/** A move goes on for a moment after its CONNACK. */
const moveMillis = 1_000

export class Fleet {
  /** The messages from before the subscriptions were known on all nodes. */
  early: ReadonlySet<Sent> = new Set()
  private readonly parts: FleetParts
  private readonly local = [
    new Sender("durable-2a", 2, "durable"),
    new Sender("durable-2b", 2, "durable"),
    new Sender("durable-2c", 2, "durable"),
    new Sender("durable-1a", 1, "durable"),
    new Sender("durable-1b", 1, "durable"),
    new Sender("clean-1", 1, "clean")
  ]
  private readonly remote = new Sender("remote-2", 2, "durable")
  private readonly senders = [...this.local, this.remote]
  private readonly senderLines: ReadonlyArray<Line>
  private readonly steady: ReadonlyArray<Device>
  private readonly nappers: ReadonlyArray<Device>
  private readonly sleepers: ReadonlyArray<Device>
  private readonly absent: ReadonlyArray<Device>
  private readonly devices: ReadonlyArray<Device>
  private readonly atRemote: Device
  private ticks: ReturnType<typeof setInterval> | undefined
  private isNapping = false
  private urgent = new Set<Sender>()

  constructor(parts: FleetParts) {
    this.parts = parts
    const lineOf = (client: Client, door: Door) => new Line(client, door, parts.tell)
    const device = (name: string, qos: 1 | 2, door: Door, filters: ReadonlyArray<string>): Device => {
      const subscriber = new Subscriber(name)
      const plain = filters.map((filter) => filter.replace(/^\$\w+\/[^/]+\//, ""))
      const pattern = new RegExp(`^(?:${plain.join("|").replaceAll("+", "[^/]+")})$`)
      return { subscriber, line: lineOf(subscriber, door), qos, filters, wants: (topic) => pattern.test(topic) }
    }
    const devices = (kind: string, length: number) =>
      Array.from({ length }, (_, index) => {
        const name = `${kind}-${index}`
        return device(name, index < 4 ? 2 : 1, parts.cluster, [`+/${name}`, "+/all"])
      }).concat(
        parts.hasAllKinds
          ? [
            device(`${kind}-reader`, 2, parts.cluster, ["$stream/all@earliest/+/all"]),
            device(`${kind}-member`, 1, parts.cluster, [`$share/${kind}/+/all`])
          ]
          : []
      )
    this.senderLines = this.senders.map((one) => lineOf(one, one === this.remote ? parts.remoteBroker : parts.cluster))
    this.steady = devices("steady", 6)
    this.nappers = devices("napper", 6)
    this.sleepers = devices("sleeper", 6)
    this.absent = devices("absent", 3)
    this.devices = [...this.steady, ...this.nappers, ...this.sleepers, ...this.absent]
    this.atRemote = device("at-peer", 2, parts.remoteBroker, ["local/+"])
  }

  /** Clients connect one after the other, so the proxy gives each node some of each kind. */
  async begin(): Promise<void> {
    const connect = (line: Line) => {
      line.wake()
      return eventually(`${line.device.name} is connected`, () => line.device.client !== undefined)
    }
    for (const line of this.senderLines) await connect(line)
    for (const { filters, line, qos, subscriber } of [this.atRemote, ...this.devices]) {
      await connect(line)
      for (const filter of filters) await subscriber.subscribe(filter, qos)
    }
    this.ticks = setInterval(() => this.publish(), tickMillis)
    await this.served()
    this.early = new Set(this.sent)
    for (const { line } of this.absent) line.sleep()
    this.isNapping = true
    for (const { line } of this.nappers) void this.nap(line)
  }

  get sent(): ReadonlyArray<Sent> {
    return this.senders.flatMap(({ sent }) => sent)
  }

  /** The clients that have got session present 0 for a durable session. */
  get withoutSession(): ReadonlyArray<string> {
    return [...this.senders, ...this.devices.map(({ subscriber }) => subscriber)]
      .filter(({ losses }) => losses > 0).map(({ name }) => name)
  }

  /** The messages whose publishers have got an error. */
  get refused(): ReadonlyArray<string> {
    return this.sent.filter(({ isAcknowledged, wait }) => !isAcknowledged && wait.to < Infinity)
      .map(({ payload }) => payload)
  }

  /** The clients that never sleep, and whose connection the other side has closed. */
  get disconnected(): ReadonlyArray<string> {
    return [...this.senderLines, ...this.steady.map(({ line }) => line)]
      .filter(({ disconnections }) => disconnections > 0).map(({ device }) => device.name)
  }

  /** `failures` has the times at which a node was killed or frozen. They excuse the order of a move that they met. */
  receivers(failures: ReadonlyArray<number>): ReadonlyArray<Receiver> {
    return [this.atRemote, ...this.devices].map(({ filters, line, qos, subscriber, wants }) => {
      const moves = line.attempts.slice(1).map(({ from, to }) => ({ from, to: to + moveMillis }))
      const keepsOrder = !filters[0].startsWith("$share/") &&
        !moves.some(({ from, to }) => failures.some((at) => from < at && at < to))
      return { name: subscriber.name, payloads: subscriber.order, wants, qos, moves, keepsOrder }
    })
  }

  sleep(): void {
    for (const { line } of this.sleepers) line.sleep()
  }

  /** The sleepers wake within half a second. */
  async wake(): Promise<void> {
    await Promise.all(this.sleepers.map(({ line }) => delay(this.parts.random(500)).then(() => line.wake())))
  }

  /**
   * Waits until each device that stays awake has got a new message of each publisher, or has lost its session. With
   * `isUrgent`, each publisher sends such a message as soon as it can.
   */
  async served({ isUrgent = false } = {}): Promise<void> {
    if (isUrgent) this.urgent = new Set(this.senders)
    const marks = this.senders.map(({ name, sent }) => ({ name, sent, from: sent.length }))
    const awake = [this.atRemote, ...this.steady, ...this.sleepers.filter(({ line }) => line.isAwake)]
    for (const { subscriber, wants } of this.isNapping ? awake : [this.atRemote, ...this.devices]) {
      for (const { from, name, sent } of marks) {
        if (name === this.remote.name && !wants("remote/all")) continue
        const hasCome = ({ payload, topic }: Sent) => topic.endsWith("/all") && subscriber.received.has(payload)
        await eventually(
          `${subscriber.name} gets a new message of ${name}`,
          () => subscriber.sessionLost || sent.slice(from).some(hasCome)
        )
      }
    }
  }

  /** All devices wake, and the publishers finish their exchanges. */
  async settle(): Promise<void> {
    this.isNapping = false
    for (const { line } of this.devices) line.wake()
    await this.served()
    clearInterval(this.ticks)
    for (const sender of this.senders) await eventually(`${sender.name} has its acks`, () => sender.isIdle)
  }

  close(): void {
    this.isNapping = false
    clearInterval(this.ticks)
    for (const line of [...this.senderLines, this.atRemote.line, ...this.devices.map(({ line }) => line)]) line.sleep()
  }

  /** One publisher sends a few messages at once. It waits for their acks, so a slow machine gets fewer messages. */
  private publish(): void {
    const { hasAllKinds, random, tell } = this.parts
    for (const one of this.urgent) {
      const message = one.isIdle ? one.publish(one === this.remote ? "remote/all" : "local/all", 0) : undefined
      if (message === undefined) continue
      this.urgent.delete(one)
      tell(`PUBLISH ${message.payload} to all`)
    }
    const sender = this.senders[random(this.senders.length)]
    if (sender?.isIdle !== true) return
    for (let left = 1 + random(3); left > 0; left--) {
      const target = random(5) === 0 ? "all" : this.devices[random(this.devices.length)]?.subscriber.name
      const delaySeconds = hasAllKinds && sender !== this.remote && random(5) === 0 ? 1 + random(8) : 0
      const message = sender.publish(`${sender === this.remote ? "remote" : "local"}/${target}`, delaySeconds)
      if (message !== undefined) tell(`PUBLISH ${message.payload} to ${target}`)
    }
  }

  private async nap(line: Line): Promise<void> {
    for (;;) {
      await delay(line.isAwake ? 500 + this.parts.random(3_000) : this.parts.random(1_500))
      if (!this.isNapping) return
      if (line.isAwake) line.sleep()
      else line.wake()
    }
  }
}
