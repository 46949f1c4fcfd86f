// `[[shared.groups]]`: timeouts, delivery limits and dead letters, in one whole broker with SQLite.
import { Effect } from "effect"
import { afterEach, describe, expect, it } from "vitest"
import type { GroupPolicy } from "../../src/config/sections/router.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { jobs, peek, publishJobs, range, take } from "../support/groupMembers.ts"
import { jumpClock } from "../support/jumpClock.ts"
import type { TestClient, Version } from "../support/TestClient.ts"

let broker: DurableBroker
afterEach(() => broker.stop())

const usual: GroupPolicy = { name: "work*", ackTimeoutMillis: Infinity, maxDeliveries: 2, deadLetterTopic: "dead" }

const start = async (policy: Partial<GroupPolicy> = {}, change = (all: Settings) => all) => {
  const groups = [{ ...usual, ...policy }]
  broker = await new DurableBroker((all) => change({ ...all, shared: { ...all.shared, groups } })).start()
}

const keepingNone = (all: Settings) => ({ ...all, dead_letters: { ...all.dead_letters, retentionMillis: 0 } })

const reload = (groups: ReadonlyArray<GroupPolicy>) => {
  const all = broker.broker.currentSettings
  const settings = { ...all, shared: { ...all.shared, groups } }
  return Effect.runPromise(broker.broker.reload(settings))
}

const services = () => broker.broker.services
/** A check may also have noticed the reconnects of the test. */
const alerts = () =>
  services().log.alerts.active.map(({ kind }) => kind.name).filter((name) => name !== "clients_reconnecting")

const join = async (clientId: string, qos: 1 | 2 = 1, version: Version = 5, filter = jobs) => {
  const client = await broker.durable(version, clientId)
  await client.subscribe(filter, qos)
  return client
}

const undertaker = () => join("undertaker", 1, 5, "dead/#")
const publish = async (...payloads: ReadonlyArray<string>) => publishJobs(await broker.connect(5), payloads)

const crash = async (client: TestClient, clientId = "one") => {
  client.drop()
  await eventually(`${clientId} is away`, () => broker.broker.sessions.get(clientId)?.connected !== true)
}

/** The member "one" connects, gets this job, and crashes. */
const crashAt = async (payload: string, version: Version = 5) => {
  const client = await broker.durable(version, "one")
  expect(await peek(client, 1)).toEqual([payload])
  await crash(client)
}

const kill = async () => {
  await new Promise<void>((resolve) => services().journal.commits.whenIdle(resolve))
  await broker.crash()
}

describe("a job that crashes its worker", () => {
  it.each([4, 5] as const)("becomes a dead letter with its payload and properties (MQTT %i)", async (version) => {
    await start({ maxDeliveries: 3 })
    const dead = await undertaker()
    await crash(await join("one", 1, version))
    const properties = { contentType: "x", correlationData: Buffer.of(0, 255), userProperties: { a: "b" } }
    await (await broker.connect(5)).publish("jobs/a/b", "poison", { qos: 1, properties })
    for (let attempt = 0; attempt < 3; attempt++) await crashAt("poison", version)
    const topic = "dead/workers/disconnected/3/jobs/a/b"
    const letter = await dead.receive("publish", { topic, qos: 1, properties })
    expect(String(letter.payload)).toBe("poison")
    await (await broker.durable(version, "one")).expectNothing()
    expect([services().counters.shared_dead_letters_total, alerts()]).toEqual([1, ["jobs_dead_lettered"]])
  })

  it.each(["round_robin", "hash_topic"] as const)("takes no other job with it (%s)", async (strategy) => {
    await start({ maxDeliveries: 1 }, (all) => ({ ...all, shared: { ...all.shared, strategy } }))
    const dead = await undertaker()
    const first = await join("one")
    await publish(...range(1, 3))
    await peek(first, 3)
    await crash(first)
    const second = await broker.durable(5, "one")
    expect(await take(second, 1)).toEqual(["1"])
    expect(await peek(second, 1)).toEqual(["2"])
    await publish("4")
    await second.expectNothing()
    await crash(second)
    await dead.receive("publish", { topic: "dead/workers/disconnected/2/jobs", payload: Buffer.from("2") })
    const third = await broker.durable(5, "one")
    const alone = await third.receive("publish", { payload: Buffer.from("3") })
    await publish("5")
    await third.expectNothing()
    await third.acknowledge(alone)
    expect(await peek(third, 2)).toEqual(["4", "5"])
    await dead.expectNothing()
  })

  it("keeps its attempts over a stop and a kill of the broker, which count as none", async () => {
    await start({ maxDeliveries: 3 })
    await crash(await undertaker(), "undertaker")
    await crash(await join("one"))
    await publish("poison")
    await crashAt("poison")
    await peek(await broker.durable(5, "one"), 1)
    await Effect.runPromise(broker.broker.shutdown)
    await broker.end()
    await broker.start()
    await crashAt("poison")
    await peek(await broker.durable(5, "one"), 1)
    await kill()
    await crashAt("poison")
    await kill()
    await (await broker.durable(5, "undertaker")).receive("publish", { topic: "dead/workers/disconnected/3/jobs" })
    await (await broker.durable(5, "one")).expectNothing()
  })

  it("keeps the identity of its publisher", async () => {
    await start()
    await crash(await join("one"))
    const worker = await broker.durable(5, "one")
    await (await broker.connect(5, { clientId: "a b", username: "ann" })).publish("jobs", "poison", { qos: 1 })
    await peek(worker, 1)
    await crash(worker)
    await peek(await broker.durable(5, "one"), 1)
    const { message } = broker.broker.sessions.get("one").outgoing.inflight.inOrder()[0]
    expect([message.publisher, message.userName, message.address]).toEqual(["a b", "ann", "127.0.0.1"])
  })

  it("counts the takeover by its restarted worker", async () => {
    await start()
    const dead = await undertaker()
    const first = await join("one")
    await publish("poison")
    await peek(first, 1)
    await peek(await broker.durable(5, "one"), 1)
    await (await broker.durable(5, "one")).expectNothing()
    await dead.receive("publish", { topic: "dead/workers/disconnected/2/jobs" })
  })

  it("stays with its member if it has QoS 2 [MQTT5-4.8.2-4]", async () => {
    await start({ maxDeliveries: 1, ackTimeoutMillis: 100 })
    const [dead, one] = [await undertaker(), await join("one", 2)]
    await (await broker.connect(5)).publish("jobs", "once", { qos: 2 })
    const { messageId } = await one.receive("publish", { qos: 2 })
    await one.expectRefused(0x83)
    const two = await join("two", 2)
    await (await broker.durable(5, "one")).receive("publish", { messageId, dup: true })
    for (const client of [dead, two]) await client.expectNothing()
  })

  it("goes round as before in a group without a policy", async () => {
    await start({ name: "work", maxDeliveries: 1 })
    await crash(await join("one"))
    await publish("poison")
    await crashAt("poison")
    await (await broker.durable(5, "one")).receive("publish", { dup: true })
  })
})

describe("a job with QoS 2", () => {
  const publishOnce = async (payload: string) => (await broker.connect(5)).publish("jobs", payload, { qos: 2 })
  const stuck = () => Array.from(services().groups.jobs?.stuckJobs() ?? [], ({ subject }) => subject)

  it("goes alone after a failure, and is reported from max_deliveries until it is done", async () => {
    await start()
    const first = await join("one", 2)
    await publishOnce("poison")
    await peek(first, 1)
    await crash(first)
    expect(stuck()).toEqual([])
    await crashAt("poison")
    const third = await broker.durable(5, "one")
    const again = await third.receive("publish", { dup: true })
    await publishOnce("next")
    await third.expectNothing()
    expect(stuck()).toEqual(["one"])
    await third.acknowledge(again)
    expect([await peek(third, 1), stuck()]).toEqual([["next"], []])
  })

  it("times out without its PUBCOMP, and is reported while its member is away", async () => {
    await start({ name: "other" })
    const one = await join("one", 2)
    await publishOnce("slow")
    one.send({ cmd: "pubrec", messageId: (await one.receive("publish")).messageId })
    await one.receive("pubrel")
    await reload([{ ...usual, ackTimeoutMillis: 100 }])
    await one.expectRefused(0x83)
    await eventually("it is reported", () => stuck().length === 1)
  })

  it("becomes a dead letter if the session ends, and goes to no other member [MQTT5-4.8.2-5]", async () => {
    await start()
    const [dead, one] = [await undertaker(), await broker.connect(5)]
    await one.subscribe(jobs, 2)
    await publishOnce("poison")
    await peek(one, 1)
    const two = await join("two", 2)
    one.drop()
    await dead.receive("publish", { topic: "dead/workers/disconnected/1/jobs", payload: Buffer.from("poison") })
    await two.expectNothing()
    expect(alerts()).toEqual(["jobs_dead_lettered"])
  })
})

describe("a worker that hangs", () => {
  it("is disconnected without a resend, and its late PUBACK ends no job [MQTT5-4.4.0-1]", async () => {
    await start({ name: "other" })
    const [dead, one] = [await undertaker(), await join("one")]
    await publish("slow")
    const { messageId = 0 } = await one.receive("publish")
    await reload([{ ...usual, ackTimeoutMillis: 100 }])
    await one.expectRefused(0x83)
    await reload([usual])
    const again = await broker.durable(5, "one")
    await peek(again, 1)
    again.send({ cmd: "puback", messageId })
    await again.ping()
    await reload([{ ...usual, ackTimeoutMillis: 100 }])
    await again.expectRefused(0x83)
    await dead.receive("publish", { topic: "dead/workers/timeout/2/jobs" })
    expect(services().counters.shared_ack_timeouts_total).toBe(2)
  })

  it("is told from one that prefetches its jobs, and from a pause of the broker", async () => {
    await start({ ackTimeoutMillis: 60_000 })
    const one = await broker.durable(5, "one", { keepalive: 0 })
    await one.subscribe(jobs, 1)
    await publish(...range(1, 3))
    const { counters, scheduler, wheel } = services()
    const pass = async (steps: number, millis = 5_200) => {
      for (let step = 0; step < steps; step++) {
        jumpClock(broker.broker, millis)
        wheel.advance(scheduler.refresh(), (timed) => timed.onTimer())
        await (await broker.connect(5)).disconnect()
      }
    }
    for (const job of (await one.receivePublishes(3)).slice(0, 2)) {
      await pass(8)
      await one.acknowledge(job)
      await one.ping()
    }
    await pass(3, 3_600_000)
    expect(counters.shared_ack_timeouts_total).toBe(0)
    for (let step = 0; step < 100 && counters.shared_ack_timeouts_total === 0; step++) await pass(1)
    await one.expectRefused(0x83)
  })
})

describe("a dead letter", () => {
  it.each([1, 2] as const)("follows an error at QoS %i, and no member gets the job [MQTT5-4.8.2-6]", async (qos) => {
    await start()
    const [dead, one] = [await undertaker(), await join("one", qos)]
    await (await broker.connect(5)).publish("jobs", "bad", { qos })
    const { messageId = 0 } = await one.receive("publish")
    const two = await join("two")
    one.send({ cmd: qos === 1 ? "puback" : "pubrec", messageId, reasonCode: 0x80 })
    await dead.receive("publish", { topic: "dead/workers/rejected/1/jobs" })
    for (const client of [one, two]) await client.expectNothing()
  })

  it("waits in the group's queue until it has a subscriber, and holds no job up", async () => {
    await start({ maxDeliveries: 1 })
    await crash(await join("one"))
    await publish("poison")
    await crashAt("poison")
    expect(alerts()).toEqual(["dead_letter_kept"])
    await kill()
    await publish("next")
    const one = await broker.durable(5, "one")
    expect(await take(one, 1)).toEqual(["next"])
    expect(services().groups.waiting).toBe(1)
    const dead = await undertaker()
    await crash(one)
    await broker.durable(5, "one")
    await dead.receive("publish", { topic: "dead/workers/disconnected/1/jobs" })
    expect(services().groups.waiting).toBe(0)
    await eventually("the alert ends", () => !alerts().includes("dead_letter_kept"))
  })

  it.each([["no topic", "", jobs], ["a topic that the group would get", "dead", "$share/workers/#"]])(
    "is kept in the queue with %s and no retention, and a higher limit sets its job free",
    async (_name, deadLetterTopic, filter) => {
      await start({ maxDeliveries: 1, deadLetterTopic }, keepingNone)
      await crash(await join("one", 1, 5, filter))
      await publish("poison")
      await crashAt("poison")
      const one = await broker.durable(5, "one")
      await one.expectNothing()
      expect([services().groups.waiting, alerts()]).toEqual([1, ["dead_letter_kept"]])
      await reload([usual])
      await crash(one)
      await crashAt("poison")
    }
  )

  it("does not become a second one", async () => {
    await start({ maxDeliveries: 1 })
    const dead = await join("undertaker", 1, 5, "$share/workers/dead/+/+/+/jobs")
    await crash(await join("one"))
    const all = await join("all", 1, 5, "dead/#")
    await publish("poison")
    await crashAt("poison")
    for (const client of [dead, all]) await peek(client, 1)
    await crash(dead, "undertaker")
    await all.expectNothing()
    expect(services().counters).toMatchObject({ shared_dead_letters_total: 1, dead_letters_kept_total: 1 })
  })

  it("raises the alert that stays if neither a group nor a retention keeps it", async () => {
    await start({ maxDeliveries: 1 }, keepingNone)
    const one = await broker.connect(5, { clientId: "one" })
    await one.subscribe(jobs, 1)
    await publish("poison")
    await peek(one, 1)
    await crash(one)
    expect([services().counters.deliveries_dropped_session_ended_total, alerts()]).toEqual([1, ["session_lost"]])
  })

  it("raises that alert too if its group ends later", async () => {
    await start({ maxDeliveries: 1 })
    await crash(await join("one"))
    await publish("poison")
    await crashAt("poison")
    await publish("never sent")
    await broker.connect(5, { clientId: "one" })
    await eventually("the queue has ended", () => services().groups.size === 0)
    expect(services().log.alerts.active.find(({ kind }) => kind.name === "session_lost")?.count).toBe(1)
  })

  it("stays within the mount point", async () => {
    const mounted = (all: Settings) => ({
      ...all,
      listeners: all.listeners.map((one) => ({ ...one, mountpoint: "a b/" }))
    })
    await start({ maxDeliveries: 1 }, mounted)
    const dead = await undertaker()
    await crash(await join("one"))
    await publish("poison")
    await crashAt("poison")
    await dead.receive("publish", { topic: "dead/workers/disconnected/1/jobs" })
  })
})
