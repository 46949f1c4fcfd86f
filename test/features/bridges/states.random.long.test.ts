// States with mixed QoS pass backlogs, full queues, outages, lost sessions, restarts and a bridge. After each round, both
// brokers and a persistent subscriber of each have the value that was published last. If both sides have changed a topic
// in one round, MQTT cannot tell which was last, and all have the last value of one side. STATES_SEED repeats a run.
import { randomInt } from "node:crypto"
import { expect, it } from "vitest"
import { seeded } from "../../base/otp/turns.ts"
import type { DurableBroker } from "../../support/durableBroker.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { directions, retain, StateBrokers, valueOf } from "./support/StateBrokers.ts"

const firstSeed = Number(process.env["STATES_SEED"] ?? (hasManySeeds ? randomInt(1_000_000) : 1))
const runs = Array.from({ length: hasManySeeds ? 24 : 4 }, (_, index) => firstSeed + index)
const rounds = 3
const stepsPerRound = 25
const topics = directions.flatMap((direction) => [`${direction}/a`, `${direction}/b`, `${direction}/c`])

/** A client with a persistent session that subscribes once. It reads only when it is told to, so it has a backlog. */
class Display {
  readonly values = new Map<string, string>()
  private readonly broker: DurableBroker
  private client: TestClient | undefined

  constructor(broker: DurableBroker) {
    this.broker = broker
  }

  async subscribe(): Promise<void> {
    await (await this.connected()).subscribe("#", 1)
  }

  /** What the client has not read is lost with its connection. */
  drop(): void {
    this.client?.drop()
    this.client = undefined
  }

  /** Takes the messages that come before the response to a PINGREQ. */
  async read(): Promise<void> {
    const client = await this.connected()
    client.send("c0 00")
    for (let packet = await client.next(); packet.cmd !== "pingresp"; packet = await client.next()) {
      if (packet.cmd !== "publish") continue
      this.values.set(packet.topic, String(packet.payload))
      await client.acknowledge(packet)
    }
  }

  private async connected(): Promise<TestClient> {
    return this.client ??= await this.broker.durable(5, "display", { properties: { receiveMaximum: 2 } })
  }
}

it.each(runs)("all sides end with the last value, seed %i", { timeout: 180_000 }, async (seed) => {
  const random = seeded(seed)
  const pick = <A>(all: ReadonlyArray<A>): A => all[random(all.length)] as A
  const protocol = seed % 2 === 0 ? "5" : "3.1.1"
  const hasSmallQueues = seed % 4 >= 2
  const brokers = await StateBrokers.start(
    { protocol, ...hasSmallQueues && { queueMessages: 3 } },
    hasSmallQueues ? { capacity: 3, storeQoS0: false } : {}
  )
  const { far, link, near } = brokers
  const sides = [near, far].map((broker) => {
    return { broker, name: broker === near ? "near" : "far", display: new Display(broker) }
  })
  for (const { display } of sides) await display.subscribe()
  const steps: Array<string> = []
  const agreed = new Map<string, string>()
  let serial = 0

  for (let round = 0; round < rounds; round++) {
    /** The last value of each side that has changed a topic. */
    const changes = new Map(topics.map((topic) => [topic, new Map<string, string>()]))
    // A broker has no trace of a deletion but the session that it has lost.
    const losesSession = random(3) === 0
    for (let step = 0; step < stepsPerRound; step++) {
      const { broker, display, name } = pick(sides)
      const faults: Record<string, () => unknown> = {
        "cut": () => brokers.cut(),
        "stall": () => link.stall(),
        "restore": () => link.restore(),
        [`${name} display reads`]: () => display.read(),
        [`${name} display drops`]: () => display.drop(),
        [`${name} restarts`]: () => {
          display.drop()
          return brokers.restart(broker)
        },
        ...losesSession && { "far loses the session": () => brokers.loseSession() }
      }
      if (random(3) === 0) {
        const [what, run] = pick(Object.entries(faults))
        steps.push(what)
        await run()
        continue
      }
      const topic = pick(topics.filter((one) => !one.startsWith(broker === near ? "in/" : "out/")))
      const [value, qos] = [!losesSession && random(6) === 0 ? "" : `${++serial}`, pick([0, 0, 1, 2] as const)]
      steps.push(`${name} ${topic}=${value} QoS ${qos}`)
      changes.get(topic)?.set(name, value)
      await retain(broker, topic, value, qos)
    }

    steps.push("all is well")
    link.restore()
    const errors = async (): Promise<ReadonlyArray<string>> => {
      for (const { display } of sides) await display.read()
      if (!brokers.hasCaughtUp) return ["the bridge has not caught up"]
      return [...changes].flatMap(([topic, last]) => {
        const right = last.size > 0 ? [...last.values()] : [agreed.get(topic) ?? ""]
        const seen = sides.flatMap(({ broker, display }) => [valueOf(broker, topic), display.values.get(topic) ?? ""])
        const isRight = right.some((value) => seen.every((one) => one === value))
        return isRight ? [] : [`${topic} should be ${right.join(" or ")}, but the sides have ${seen.join(", ")}`]
      })
    }
    await expect.poll(errors, { timeout: 60_000, message: steps.join(", ") }).toEqual([])
    for (const topic of topics) agreed.set(topic, valueOf(near, topic))
  }
})
