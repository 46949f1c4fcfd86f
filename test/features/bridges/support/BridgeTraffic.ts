// Numbered messages over bridges, and a check of what has arrived. Publishers and subscribers know what was acknowledged,
// whatever happens to the brokers and to the links meanwhile. The bridges have to carry `load/<name>/#` with QoS 2 from
// the broker of this name to all that read it.
import { setTimeout as delay } from "node:timers/promises"
import { check, type Findings } from "../../../cluster/History.ts"
import { Publisher, Subscriber } from "../../../product/crash/clients.ts"
import type { RestartedBroker } from "./RestartedBroker.ts"

export interface Site {
  readonly broker: RestartedBroker
  /** Publishers of this broker send to topics below `load/<name>/`. */
  readonly name: string
  /** The names of the brokers whose messages its subscribers get. */
  readonly reads: ReadonlyArray<string>
}

/** As long as messages still arrive, the checker waits for the rest. */
const patienceMillis = 20_000

export class BridgeTraffic {
  private readonly sites: ReadonlyArray<Site>
  private readonly publishers: ReadonlyMap<Publisher, Site>
  private readonly subscribers: ReadonlyMap<Subscriber, Site & { readonly qos: 1 | 2 }>

  constructor(sites: ReadonlyArray<Site>) {
    this.sites = sites
    const each = sites.flatMap((site) => ([1, 2] as const).map((qos) => ({ ...site, qos })))
    this.publishers = new Map(each.map((site) => [new Publisher(`${site.name}/${site.qos}`, site.qos), site]))
    this.subscribers = new Map(each.map((site) => [new Subscriber(`at-${site.name}-${site.qos}`), site]))
  }

  /** Connects all clients, and waits until all bridges work. */
  async begin(): Promise<void> {
    for (const [subscriber, { broker, qos, reads }] of this.subscribers) {
      await subscriber.connect(broker.port)
      for (const name of reads) await subscriber.subscribe(`load/${name}/#`, qos)
    }
    for (const [publisher, { broker }] of this.publishers) await publisher.connect(broker.port)
    await this.bridged()
  }

  /** Resolves once a message of every publisher has reached every subscriber that reads it. */
  async bridged(): Promise<void> {
    for (const publisher of this.publishers.keys()) {
      for (const deadline = Date.now() + 60_000;;) {
        publisher.one()
        const { serial } = publisher
        if (await this.arrived(publisher, `${publisher.name}:${serial}`)) break
        if (Date.now() > deadline) throw new Error(`nothing of ${publisher.name} crosses the bridge\n${this.logs}`)
      }
      await publisher.idle()
      // Nobody was owed what came before the bridge had subscribed.
      publisher.acknowledged.clear()
    }
  }

  publish(): void {
    for (const publisher of this.publishers.keys()) {
      publisher.running = true
      publisher.fill()
    }
  }

  /** No new messages. */
  pause(): void {
    for (const publisher of this.publishers.keys()) publisher.running = false
  }

  /** After `broker` was killed: its clients connect again when it is there. */
  async restart(broker: RestartedBroker): Promise<void> {
    const [publishers, subscribers] = [this.publishers, this.subscribers].map((all) =>
      [...all].flatMap(([client, site]) => site.broker === broker ? [client] : [])
    )
    await Promise.all([...publishers ?? [], ...subscribers ?? []].map(({ client }) => client?.ended))
    await broker.start()
    for (const client of [...subscribers ?? [], ...publishers ?? []]) await client.connect(broker.port)
  }

  /** Ends the load, waits until all that is owed has arrived, and says what is wrong. */
  async settle(): Promise<Findings & { readonly sessionsLost: ReadonlyArray<string> }> {
    this.pause()
    await Promise.all([...this.publishers.keys()].map((publisher) => publisher.idle()))
    await Promise.all(
      [...this.subscribers.keys()].map((subscriber) => subscriber.seen(this.pendingFor(subscriber), patienceMillis))
    )
    // What comes too often comes right behind.
    await delay(200)
    const all = [...this.subscribers.keys()].map((subscriber) => {
      const published = this.publishersFor(subscriber)
      const received = {
        name: subscriber.name,
        payloads: subscriber.order,
        grantedQoS: this.subscribers.get(subscriber)?.qos ?? 1,
        unsure: subscriber.unsure
      }
      return check(published, [received])
    })
    const clients = [...this.subscribers.keys(), ...this.publishers.keys()]
    return {
      lost: all.flatMap(({ lost }) => lost),
      doubled: all.flatMap(({ doubled }) => doubled),
      disordered: all.flatMap(({ disordered }) => disordered),
      sessionsLost: clients.filter(({ sessionLost }) => sessionLost).map(({ name }) => name)
    }
  }

  /** Messages that publishers know to be safe. */
  get acknowledged(): number {
    return [...this.publishers.keys()].reduce((sum, { acknowledged }) => sum + acknowledged.size, 0)
  }

  get logs(): string {
    return this.sites.map(({ broker, name }) => `--- ${name}: ${broker.make}\n${broker.log.slice(-5_000)}`).join("\n")
  }

  close(): void {
    for (const { client } of [...this.publishers.keys(), ...this.subscribers.keys()]) client?.drop()
  }

  private publishersFor(subscriber: Subscriber): ReadonlyArray<Publisher> {
    const { reads = [] } = this.subscribers.get(subscriber) ?? {}
    return [...this.publishers].flatMap(([publisher, { name }]) => reads.includes(name) ? [publisher] : [])
  }

  private pendingFor(subscriber: Subscriber): ReadonlyArray<string> {
    return this.publishersFor(subscriber).flatMap(({ acknowledged }) => [...acknowledged])
  }

  private async arrived(publisher: Publisher, payload: string): Promise<boolean> {
    const readers = [...this.subscribers.keys()].filter((one) => this.publishersFor(one).includes(publisher))
    const all = await Promise.all(readers.map((reader) => reader.seen([payload], 1_000)))
    return all.every((came) => came)
  }
}
