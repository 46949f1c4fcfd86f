// One library as publisher and subscriber of a broker with default settings. MQTT.js subscribes too, as a witness: what
// it misses is due to the publisher or the broker, and the counts of the subscriber are what that one adds.
import mqtt from "mqtt"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { BrokerProcess } from "../e2e/support/BrokerProcess.ts"
import { Library, type Variant } from "./Library.ts"
import { Link } from "./Link.ts"

export interface Counts {
  /** The library has accepted these messages, but never sent them. They do not count as lost. */
  readonly unsent?: number
  readonly lost: number
  readonly doubled: number
  readonly outOfOrder: number
  /** The library has sent these in the wrong order. They do not count as out of order. */
  readonly reordered?: number
  /** Sent by the publisher, or by the broker to the subscriber. These copies do not count as doubled. */
  readonly repeatsAfterPubrel: number
  /** Beyond those that the test has caused. */
  readonly reconnects: number
}

type Role = "publisher" | "subscriber"

export const deniedTopic = "denied"
const settings = `[authorization]
sources = [{ type = "inline", rules = ['{deny, all, publish, ["${deniedTopic}"]}.'] }, { type = "default" }]
`
/** A client with this many connections is in a loop, so waiting for it is useless. */
const loop = 10
/** These end only a trial that loses messages. The second exceeds the back-off of each library. */
const silenceMillis = { connected: 45_000, reconnecting: 150_000 }

const countsOf = (sent: ReadonlyArray<string>, received: ReadonlyArray<string>) => {
  const places = new Map(sent.map((payload, place) => [payload, place]))
  const arrivals = received.flatMap((payload) => places.get(payload) ?? [])
  const firsts = [...new Set(arrivals)]
  return {
    lost: sent.length - firsts.length,
    doubled: arrivals.length - firsts.length,
    outOfOrder: firsts.filter((place, index) => place < (firsts[index - 1] ?? 0)).length
  }
}

export class Trial {
  readonly links: Record<Role | "witness", Link>
  readonly witnessed: Array<string> = []
  publisher!: Library
  private subscriber!: Library
  private broker!: BrokerProcess
  private publisherPort = 0
  private readonly variant: Variant
  private readonly qos: 1 | 2
  private readonly folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-trial-"))
  private readonly stops: Array<() => unknown> = []
  private readonly causedConnections = { publisher: 1, subscriber: 1 }
  private readonly sent: Array<string> = []

  constructor(variant: Variant, qos: 1 | 2) {
    this.variant = variant
    this.qos = qos
    const link = (name: string, version: number) => new Link(name, version, () => this.broker.port)
    const version = variant.endsWith("5") ? 5 : 4
    this.links = {
      publisher: link("publisher", version),
      subscriber: link("subscriber", version),
      witness: link("witness", 5)
    }
  }

  async start(): Promise<void> {
    await this.startBroker()
    this.publisherPort = await this.links.publisher.listen()
    this.subscriber = this.run("subscriber", await this.links.subscriber.listen())
    this.publisher = this.run("publisher", this.publisherPort)
    await Promise.all([this.subscriber.ready, this.publisher.ready])
    const witness = await mqtt.connectAsync(`mqtt://127.0.0.1:${await this.links.witness.listen()}`, {
      clientId: "witness",
      protocolVersion: 5,
      clean: false,
      reconnectOnConnackError: true,
      properties: { sessionExpiryInterval: 3600 }
    })
    this.stops.push(() => witness.end(true))
    witness.on("message", (_, payload) => this.witnessed.push(payload.toString()))
    await witness.subscribeAsync(["subscriber", deniedTopic], { qos: this.qos })
  }

  private async startBroker(): Promise<void> {
    const broker = this.broker = await BrokerProcess.start(settings, { data: path.join(this.folder, "data") })
    this.stops.push(() => broker.stop())
  }

  private run(role: Role, port: number): Library {
    const library = new Library(this.variant, port, role, this.qos)
    this.stops.push(() => library.kill())
    return library
  }

  /** Publishes messages that have to arrive. */
  publish(count: number): void {
    const payloads = Array.from({ length: count }, (_, index) => `${this.sent.length + index}`)
    this.sent.push(...payloads)
    this.publisher.publish("subscriber", payloads)
  }

  async restartBroker(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    this.broker.kill(signal)
    await this.broker.ended
    await this.startBroker()
    this.causedConnections.publisher++
    this.causedConnections.subscriber++
  }

  async restartPublisher(): Promise<void> {
    await this.publisher.kill()
    this.publisher = this.run("publisher", this.publisherPort)
    this.causedConnections.publisher++
    await this.publisher.ready
  }

  /** Waits until all has arrived, or nothing more comes. Returns whether the witness has it all. */
  private async settle(): Promise<boolean> {
    const { publisher, subscriber, witness } = this.links
    let [state, since] = ["", 0]
    for (;; await delay(100)) {
      const links = subscriber.connections < loop ? [publisher, subscriber, witness] : [publisher, witness]
      const atWitness = countsOf(this.sent, this.witnessed).lost
      const now = atWitness + (links.includes(subscriber) ? countsOf(this.sent, this.subscriber.received).lost : 0)
      const connections = links.reduce((sum, link) => sum + link.connections, 0)
      if (`${now} ${connections}` !== state) [state, since] = [`${now} ${connections}`, performance.now()]
      const patience = silenceMillis[links.every((link) => link.isConnected) ? "connected" : "reconnecting"]
      if (now === 0 || publisher.connections >= loop || performance.now() - since > patience) {
        return atWitness === 0
      }
    }
  }

  async count(): Promise<Record<Role, Counts>> {
    // One more message follows all late copies.
    if (await this.settle()) {
      this.publish(1)
      await this.settle()
    }
    const reconnects = (role: Role) => Math.max(0, this.links[role].connections - this.causedConnections[role])
    const published = countsOf(this.sent, this.witnessed)
    const received = countsOf(this.sent, this.subscriber.received)
    const added = (kind: keyof typeof received) => Math.max(0, received[kind] - published[kind])
    const { outOfOrder, published: onWire, repeatsAfterPubrel: repeats } = this.links.publisher.toBroker
    const reordered = Math.min(outOfOrder, published.outOfOrder)
    const unsent = this.sent.filter((payload) => !onWire.has(payload)).length
    return {
      publisher: {
        unsent,
        lost: published.lost - unsent,
        doubled: Math.max(0, published.doubled - repeats),
        outOfOrder: published.outOfOrder - reordered,
        reordered,
        repeatsAfterPubrel: repeats,
        reconnects: reconnects("publisher")
      },
      subscriber: {
        lost: added("lost"),
        doubled: added("doubled"),
        outOfOrder: added("outOfOrder"),
        repeatsAfterPubrel: Math.max(0, this.links.subscriber.toClient.repeatsAfterPubrel - repeats),
        reconnects: reconnects("subscriber")
      }
    }
  }

  get logs(): string {
    const { broker, publisher, subscriber } = this
    return `publisher: ${publisher.errors}\nsubscriber: ${subscriber.errors}\nbroker: ${broker.output.slice(-2000)}`
  }

  async stop(): Promise<void> {
    for (const stop of this.stops.toReversed()) await stop()
    for (const link of Object.values(this.links)) link.close()
    fs.rmSync(this.folder, { recursive: true, force: true })
  }
}
