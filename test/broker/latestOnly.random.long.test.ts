// `queue.latest_only` on real stores, under random steps: no topic goes back to an older value, each ends with its
// latest one, other topics lose nothing, and nothing is left in the store or the index.
import { describe, expect, it } from "vitest"
import { seeded } from "../base/otp/turns.ts"
import { eventually } from "../support/eventually.ts"
import { hasManySeeds } from "../support/manySeeds.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { drain, group, start } from "./latestOnlySupport.ts"

const play = async (seed: number, filter: string, store = {}) => {
  const random = seeded(seed)
  const node = await start({ filter, store })
  const topics = [3, 40, 600][seed % 3]
  const [published, received] = [[], []]
  let device
  const publish = () => {
    const count = 1 + random(random(4) === 0 ? 1_200 : 20)
    const first = published.length
    for (let at = 0; at < count; at++) {
      published.push(`${random(8) === 0 ? "log" : `set/${random(topics)}`}=${first + at}`)
    }
    return node.publish(...published.slice(first))
  }
  const take = async () => {
    device ??= await node.device({ receiveMaximum: 1 + random(20) })
    for (let rounds = random(20); rounds > 0; rounds--) {
      device.send({ cmd: "pingreq" })
      for (let packet = await device.next(); packet.cmd !== "pingresp"; packet = await device.next()) {
        received.push(`${packet.topic}=${packet.payload}`)
        device.send({ cmd: "puback", messageId: packet.messageId })
      }
    }
  }
  const leave = async () => {
    device?.drop()
    device = undefined
    await eventually("the device is offline", () => !node.session.connected)
  }
  const spill = () => {
    const { session } = node
    const queues = [session.outgoing, ...[...node.services.groups.values()].map((one) => one.subQueues.main.outgoing)]
    session.command({ _tag: "Step", run: () => queues.forEach((one) => one.leaveOnDisk(one.durable, random(3))) })
  }
  const restart = async () => {
    await leave()
    await node.broker.restart()
  }
  const steps = [publish, publish, publish, publish, take, take, leave, spill, spill, restart]
  for (let step = 0; step < 50; step++) await steps[random(steps.length)]()
  await leave()
  received.push(...await drain(node, await node.device()))

  // A message in flight may come twice.
  const byTopic = (messages) => Map.groupBy(new Set(messages), (one) => one.split("=")[0])
  const got = byTopic(received)
  for (const [topic, all] of byTopic(published)) {
    const ofTopic = got.get(topic) ?? []
    expect(ofTopic, topic).toEqual(topic === "log" ? all : all.filter((one) => ofTopic.includes(one)))
    expect(ofTopic.at(-1)).toBe(all.at(-1))
  }
  expect(new Set(received).size).toBeLessThan(published.length)
  await eventually("the index is closed", () => node.services.memory.indexBytes === 0)
  expect([node.session.outgoing.queuedBytes, node.services.counters.sessions_crashed_total]).toEqual([0, 0])
  await node.broker.restart()
  expect(node.waiting).toBe(0)
}

describe.each([["a session", "#"], ["a shared group", group]])("the queue of %s", (_, filter) => {
  it.each(Array.from({ length: hasManySeeds ? 30 : 3 }, (_, at) => at + 1))(
    "on SQLite, seed %i",
    (seed) => play(seed, filter)
  )

  it("on PostgreSQL", (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    return play(5, filter, { engine: "postgres", url: PostgresDatabase.create().url("latest") })
  })
})
