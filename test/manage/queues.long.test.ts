// Showing and deleting the messages of queues, over the API and `emqttd ctl` of real brokers.
import { Effect } from "effect"
import { join } from "node:path"
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { ApiClient, withHttp } from "../cluster/ApiClient.ts"
import { BrokerCluster } from "../cluster/BrokerCluster.ts"
import { seeded } from "../base/otp/turns.ts"
import { adminCall } from "../support/adminCall.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { jobs, publishJobs, range, take } from "../support/groupMembers.ts"
import { checkBroker } from "../support/invariants/checkBroker.ts"
import { jumpClock } from "../support/jumpClock.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"

let node: DurableBroker
afterEach(() => node?.stop())

const start = async (change = (settings: Settings) => settings) => {
  node = await new DurableBroker((settings) =>
    change({ ...settings, admin: { ...settings.admin, socket: join(settings.node.dataDir, "emqttd.sock") } })
  ).start()
}

const inMemory = (settings: Settings) => ({ ...settings, store: { ...settings.store, durability: "memory" } })
const ofClient = "/api/v1/queues/sessions/c"
const ofGroup = `/api/v1/queues/groups/${encodeURIComponent(jobs)}`
const ctl = (...words: Array<string>) =>
  runInProcess(["ctl", "queues", ...words, "--socket", node.broker.services.settings.admin.socket])

type Call = (method: string, path: string) => ReturnType<typeof adminCall>
const local: Call = (method, path) => adminCall(node, method, path)

/** Follows `next` to the end, and returns all responses. */
const follow = async (method: string, path: string, query: Record<string, string>, call: Call) => {
  const all = []
  for (let after = {};;) {
    const { body, status } = await call(method, `${path}?${new URLSearchParams({ ...query, ...after })}`)
    expect(status, body.message).toBe(200)
    all.push(body)
    if (body.next === null) return all
    after = { after: body.next }
  }
}
const list = async (path = ofClient, query = {}, call = local) =>
  (await follow("GET", path, query, call)).flatMap(({ messages }) => messages)
const payloads = async (...asked: Parameters<typeof list>) => (await list(...asked)).map(({ payload }) => payload)
const remove = async (query: Record<string, string>, path = ofClient, call = local) =>
  (await follow("DELETE", path, { dry_run: "false", ...query }, call)).reduce((sum, one) => sum + one.messages, 0)

const away = async (client) => {
  client.drop()
  await eventually("the session follows", () => node.broker.sessions.get(client.clientId)?.connected === false)
}
const leave = async (filter = "jobs/#") => {
  const client = await node.durable(5, "c")
  await client.subscribe(filter, 2)
  await away(client)
}
const topicOf = (payload: string) => `jobs/${Number(payload) % 5}`
const publish = async (all: ReadonlyArray<string>) => publishJobs(await node.connect(5), all, topicOf)

const stores = {
  sqlite: () => (settings: Settings) => settings,
  memory: () => inMemory,
  postgres: () => {
    const url = PostgresDatabase.create().url("queues")
    return (settings: Settings) => ({ ...settings, ...fromPostgres(settings, url) })
  }
}
const fromPostgres = ({ store }: Settings, url: string) => ({ store: { ...store, engine: "postgres", url } })

describe.each(Object.keys(stores))("with the store %s", (store) => {
  const test = it.skipIf(store === "postgres" && missingPostgres !== undefined)

  test.each([["session", ofClient, "jobs/#", 1], ["group", ofGroup, jobs, 2]])(
    "the queue of a %s follows a model under random steps",
    async (_, path, filter, seed) => {
      const random = seeded(seed)
      await start((settings) => ({ ...change(settings), queue: { ...settings.queue, capacity: 100_000 } }))
      await leave(filter)
      let model: Array<string> = []
      let last = 0
      const deleted = async (query, isGone: (payload: string) => boolean) => {
        const count = model.filter(isGone).length
        expect(await remove({ ...query, dry_run: "true" }, path)).toBe(count)
        // Two administrators at once delete each message once.
        const [one, other] = await Promise.all([remove(query, path), remove(query, path)])
        expect(one + other).toBe(count)
        model = model.filter((payload) => !isGone(payload))
      }
      const add = async (count = random(400)) => {
        const more = range(last + 1, last += count)
        await publish(more)
        model.push(...more)
      }
      const steps = [
        add,
        () => store === "memory" || (store === "sqlite" ? node.crash() : node.restart()),
        () => node.broker.engine && Effect.runPromise(node.broker.engine.tidy),
        () => node.broker.sessions.get("c")?.lazyOutgoing?.spillToDisk(),
        () => {
          const topic = topicOf(`${random(5)}`)
          return deleted({ filter: topic }, (payload) => topicOf(payload) === topic)
        },
        async () => {
          const one = (await list(path, { limit: "1000" }))[random(model.length + 1)]
          if (one !== undefined) await deleted({ id: one.id }, (payload) => payload === one.payload)
        }
      ]
      await add(1_500)
      for (let step = 0; step < 18; step++) {
        await steps[step < steps.length ? steps.length - 1 - step : random(steps.length)]()
        expect(await payloads(path, { limit: `${200 + random(800)}` })).toEqual(model)
        expect((await local("GET", path)).body.total).toBe(model.length)
        await checkBroker(node.broker, `step ${step}`)
      }
      await add(50)
      const client = await node.durable(5, "c")
      expect(await take(client, model.length)).toEqual(model)
      await client.expectNothing()
      expect(node.broker.services.ledger.held.queued_bytes.total).toBe(0)
    }
  )

  let change
  beforeEach(() => void (change = stores[store]()))
})

it("a deletion while the client connects and drains removes only matching messages, and counts each", async () => {
  await start()
  await leave()
  const all = range(1, 3_000)
  await publish(all)
  await node.restart()
  const client = await node.durable(5, "c")
  const [got, deleted] = await Promise.all([take(client, 1_000), remove({ filter: "jobs/1" })])
  got.push(...await take(client, all.length - deleted - got.length))
  await client.expectNothing()
  const received = new Set(got)
  expect(got).toEqual(all.filter((one) => topicOf(one) !== "jobs/1" || received.has(one)))
  expect(node.broker.counters.deliveries_deleted_total).toBe(deleted)
  await checkBroker(node.broker, "the end")
})

it.each(["memory", "no store", "disk", "crash"])(
  "messages in flight stay while the client is connected, and QoS 2 ends with PUBREL: %s",
  async (where) => {
    await start(where === "no store" ? inMemory : undefined)
    const client = await node.durable(5, "c")
    await client.subscribe("jobs/#", 2)
    const publisher = await node.connect(5)
    for (const qos of [1, 2] as const) await publisher.publish("jobs", `${qos}`, { qos })
    const [, { messageId }] = await client.receivePublishes(2)
    expect((await local("DELETE", `${ofClient}?all=true&dry_run=false`)).body).toMatchObject({
      messages: 0,
      in_flight: 2
    })
    await away(client)
    if (where === "disk") await node.restart()
    expect(await list()).toMatchObject([{ qos: 1, in_flight: true }, { qos: 2, in_flight: true }])
    expect(await remove({ all: "true" })).toBe(2)
    if (where === "crash") await node.crash()
    expect(await list()).toEqual([])
    const again = await node.durable(5, "c")
    await again.receive("pubrel", { messageId })
    again.send({ cmd: "pubcomp", messageId })
    await again.expectNothing()
    await eventually("nothing is left", () => node.broker.sessions.get("c")?.pending === 0)
  }
)

it("shows stored messages and those with QoS 0 by age, with binary, empty and large payloads", async () => {
  await start((settings) => ({ ...settings, queue: { ...settings.queue, storeQoS0: true } }))
  await leave()
  const publisher = await node.connect(5, { clientId: "p" })
  const sent = [Buffer.of(0xff, 0), "", "x".repeat(700_000), "y".repeat(700_000), "last"]
  for (const [index, payload] of sent.entries()) {
    await publisher.publish("jobs", payload, { qos: index % 2 === 0 ? 1 : 0 })
    await publisher.ping()
    const { scheduler } = node.broker.services
    const { now } = scheduler
    await eventually("the clock goes on", () => scheduler.refresh() > now + 1)
  }
  expect((await local("GET", ofClient)).body.messages).toHaveLength(4)
  const shown = await list(ofClient, { limit: "1" })
  expect(shown.map(({ payload_bytes }) => payload_bytes)).toEqual(sent.map(({ length }) => length))
  expect(shown[0]).toMatchObject({ payload: "/wA=", payload_encoding: "base64", publisher: "p", in_flight: false })
  for (const at of [2, 3]) expect(await remove({ id: shown[at].id })).toBe(1)
  expect(await payloads()).toEqual(["/wA=", "", "last"])
})

it("shows the client that has published a job, also after a failed delivery", async () => {
  const policy = { name: "workers", ackTimeoutMillis: Infinity, maxDeliveries: 5, deadLetterTopic: "" }
  await start((settings) => ({ ...settings, shared: { ...settings.shared, groups: [policy] } }))
  const worker = await node.durable(5, "c")
  await worker.subscribe(jobs, 1)
  await (await node.connect(5, { clientId: "p" })).publish("jobs/1", "1", { qos: 1 })
  await worker.receivePublishes(1)
  await away(worker)
  await eventually("the job returns", () => node.broker.counters.shared_redispatched_total === 1)
  expect(await list(ofGroup)).toMatchObject([{ payload: "1", publisher: "p" }])
})

it("gives all requests of one deletion one audit entry", async () => {
  await start()
  await leave()
  await publish(range(1, 2_500))
  // Each request runs out of time after one page.
  const { reads } = node.broker.services
  const request = reads.request.bind(reads)
  reads.request = (read) => {
    jumpClock(node.broker, 1_000)
    request(read)
  }
  const responses = await follow("DELETE", ofClient, { dry_run: "false", filter: "jobs/1" }, local)
  await remove({ all: "true" })
  expect(responses.length).toBeGreaterThan(1)
  const { entries } = (await local("GET", "/api/v1/log/audit")).body
  expect(entries.map(({ fields }) => fields.messages)).toEqual(["2000", "500"])
})

it("ctl shows and deletes, with an audit entry, an event and no alert", async () => {
  await start()
  await leave()
  await publish(range(1, 10))
  const [{ id }] = await list()
  expect((await ctl("show", "c", "--limit", "1")).stdout).toMatch(
    /jobs\/1 +1 +queued +1 byte +1\n1 of 10 messages\nnext/
  )
  expect((await ctl("delete", "c", "--id", id)).stdout).toContain("deleted messages: 1")
  expect((await ctl("delete", "c", "--id", id)).stderr).toContain("no message with this id")
  expect((await ctl("delete", "c", "--all", "--dry-run")).stdout).toContain("matching messages: 9")
  expect((await ctl("delete", "c", "--filter", "jobs/2")).stdout).toContain("deleted messages: 2")
  expect((await ctl("delete", "c")).stderr).toContain("one of --id, --filter and --all")
  const { entries } = (await local("GET", "/api/v1/log/audit")).body
  expect(entries.map(({ fields }) => fields)).toMatchObject([{ client_id: "c", filter: "jobs/2" }, { id }])
  const { events } = (await local("GET", "/api/v1/clients/c/events")).body
  expect(events.map(({ message }) => message)).toContain(
    "3 messages for the client dropped: deleted by the administrator"
  )
  expect(JSON.stringify((await local("GET", "/api/v1/alerts")).body)).not.toMatch(/queue_|session_lost/)
})

it("refuses wrong requests, viewers, and the ids and cursors of another queue", async () => {
  await start((settings) => withHttp({ ...settings, http: { ...settings.http, viewerPayloads: true } }))
  await leave()
  await publish(["1", "2"])
  for (const query of ["", "&all=true&filter=a", "&filter=a/%23/b", "&all=true&after=x", "&filter="]) {
    expect((await local("DELETE", `${ofClient}?dry_run=false${query}`)).status, query).toBe(400)
  }
  expect((await local("GET", "/api/v1/queues/groups/jobs")).status).toBe(404)
  expect((await local("GET", "/api/v1/queues/sessions/nobody")).status).toBe(404)
  const api = new ApiClient(node.broker)
  for (const path of [ofClient, ofGroup]) expect((await api.call("GET", path, { role: "viewer" })).status).toBe(403)
  const [{ id }] = await list()
  await local("DELETE", "/api/v1/sessions/c")
  await node.restart()
  await leave()
  await publish(["1", "2"])
  expect(await remove({ id })).toBe(0)
  expect(await payloads()).toEqual(["1", "2"])
})

it("any node reaches the queue of a session or a group, and a move brings no deleted message back", async (context) => {
  const cluster = new BrokerCluster(withHttp)
  context.onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  const api = new ApiClient(b.broker)
  const call: Call = (method, path) => api.call(method, path)
  const options = (clientId: string) => ({ clientId, clean: false, properties: { sessionExpiryInterval: 600 } })
  for (const [one, clientId, filter] of [[a, "c", "jobs/#"], [a, "w1", jobs], [b, "w2", jobs]]) {
    const client = await one.connect(5, options(clientId))
    await client.subscribe(filter, 1)
    await client.disconnect()
    await eventually("it is away", () => one.broker.sessions.get(clientId)?.connected === false)
  }
  await publishJobs(await a.connect(5), range(1, 30), topicOf)
  await publishJobs(await b.connect(5), range(31, 40), topicOf)
  const kept = range(1, 40).filter((one) => topicOf(one) !== "jobs/1")
  for (const path of [ofClient, ofGroup]) {
    await eventually("all have arrived", async () => (await call("GET", path)).body.total === 40)
    expect(await remove({ filter: "jobs/1" }, path, call)).toBe(8)
    expect((await payloads(path, { limit: "7" }, call)).toSorted()).toEqual(kept.toSorted())
  }
  expect(await take(await b.connect(5, options("c")), kept.length)).toEqual(kept)
})
