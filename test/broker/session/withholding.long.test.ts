// Access rules withhold messages, and delete nothing: sessions, restarts, shared groups, and a service that is down.
import { Effect, Exit, Scope } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, afterEach, describe, expect, it } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { atOnce } from "../../../src/base/otp/inSlices.ts"
import { countWithheld } from "../../../src/broker/session/access/countWithheld.ts"
import { messageMissed } from "../../../src/broker/session/alerts.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { findWithheld } from "../../../src/manage/sessions/findWithheld.ts"
import { TestServer } from "../../access/http/TestServer.ts"
import { publishMany } from "../../product/state/publishMany.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import type { TestClient } from "../../support/TestClient.ts"

const folder = mkdtempSync(join(tmpdir(), "emqttd-withholding-"))
const file = join(folder, "rules")
const open = "{allow, all}.\n"
const denying = (filter: string, who = "all") => `{deny, ${who}, subscribe, ["${filter}"]}.\n${open}`

let node: DurableBroker
let scope = Scope.makeUnsafe()
afterEach(async () => {
  await node.stop()
  await Effect.runPromise(Scope.close(scope, Exit.void))
  scope = Scope.makeUnsafe()
})
afterAll(() => rmSync(folder, { recursive: true }))

const start = async (
  change = (same: Settings) => same,
  type: "acl_config" | "mosquitto" = "acl_config",
  text = open
) => {
  writeFileSync(file, text)
  node = await new DurableBroker((settings) =>
    change({
      ...settings,
      admin: defaultSettings.admin,
      authorization: { ...settings.authorization, sources: [{ type, path: file }] }
    })
  ).start()
}

const setRules = async (text: string) => {
  writeFileSync(file, text)
  const { broker } = node
  await Effect.runPromise(broker.reload(broker.services.settings))
  const { serial } = broker.services.rules.authorization
  const isChecked = ({ checkedUnder, subscriptions }: { checkedUnder: number; subscriptions: unknown }) =>
    subscriptions === null || checkedUnder === serial
  await eventually("the sessions are checked", () => [...broker.sessions.all()].every(isChecked))
  // A message of the same millisecond counts as older than the change.
  const now = Date.now()
  await eventually("time has passed", () => Date.now() > now + 1)
}

const numbered = (prefix: string, count: number, from = 0) =>
  Array.from({ length: count }, (_, n) => prefix + (from + n))

const publish = async (topic: string, payloads: ReadonlyArray<string>, qos: 1 | 2 = 1, login = {}) => {
  const publisher = await node.connect(5, { clientId: "publisher", ...login })
  if (qos === 2) { for (const payload of payloads) await publisher.publish(topic, payload, { qos }) }
  else for (let at = 0; at < payloads.length; at += 50) await publishMany(publisher, topic, payloads.slice(at, at + 50))
  await publisher.disconnect()
}

const session = () => node.broker.sessions.get("s")!

const leave = async (client: TestClient) => {
  await client.disconnect()
  await eventually("the client has left", () => !session().connected)
}

const subscribeAndLeave = async (filters: ReadonlyArray<string>, qos: 1 | 2 = 1, login = {}) => {
  const client = await node.durable(5, "s", login)
  for (const filter of filters) await client.subscribe(filter, qos)
  await leave(client)
}

/** The client gets exactly these payloads. */
const expectAll = async (client: TestClient, payloads: ReadonlyArray<string>) => {
  const got: Array<string> = []
  while (got.length < payloads.length) {
    const packet = await client.receive("publish")
    got.push(String(packet.payload))
    await client.acknowledge(packet)
  }
  expect(got).toEqual(payloads)
  await client.expectNothing()
}

const findings = () => [...atOnce(findWithheld(node.broker))].map(({ message, subject }) => `${subject}: ${message}`)

const missed = () =>
  node.broker.services.log.alerts.active.flatMap(({ count, kind, subject }) =>
    kind === messageMissed ? `${subject}: ${count}` : []
  )

describe("a denied subscription", () => {
  it("of a connected client stays, misses what is published meanwhile, and delivers again by itself", async () => {
    await start()
    const client = await node.connect(4, { clientId: "s" })
    await client.subscribe("a/#", 1)
    await setRules(denying("a/#"))
    await publish("a/1", ["during"])
    await client.expectNothing()
    expect(findings()).toEqual([expect.stringMatching(/^s: .*subscription to a\/# \(.*rules:1\)/)])
    expect(node.broker.counters.deliveries_dropped_denied_total).toBe(1)
    await setRules(open)
    await publish("a/1", ["after"])
    await expectAll(client, ["after"])
    expect(findings()).toEqual([])
    expect(missed()).toEqual(["s: 1"])
    expect(session().outgoing.acl).toBeNull()
  })

  it("keeps a long queue on disk, lets other messages pass, and then delivers it in order", async () => {
    await start()
    await subscribeAndLeave(["a", "b"])
    for (let from = 0; from < 1_500; from += 100) {
      await publish("a", numbered("a", 100, from))
      await publish("b", numbered("b", 10, from / 10))
    }
    await node.restart()
    await setRules(denying("a"))
    const client = await node.durable(5, "s")
    await expectAll(client, numbered("b", 150))
    expect(session().outgoing.queuedInMemory().length).toBeLessThanOrEqual(256)
    const { body } = await adminCall(node, "GET", "/api/v1/clients/s")
    expect(body.queue.withheld).toBe(1_500)
    expect(body.subscriptions.map(({ withheld }: { withheld?: object }) => withheld))
      .toEqual([expect.objectContaining({ partial: false, missed: 0 }), undefined])
    await publish("a", ["during"])
    await publish("b", ["in flight"])
    const unacknowledged = await client.receive("publish", { payload: "in flight" })
    await setRules(open)
    await client.acknowledge(unacknowledged)
    await publish("a", ["after"])
    await expectAll(client, [...numbered("a", 1_500), "after"])
    await eventually("nothing is left", () => session().pending === 0 && session().outgoing.queuedBytes === 0)
  })

  it("keeps its queue through reconnects and a crash, and an administrator can list and delete it", async () => {
    await start()
    await subscribeAndLeave(["a/+"])
    await publish("a/1", numbered("x", 400))
    await publish("a/2", numbered("y", 400))
    await setRules(denying("a/#"))
    const resume = async () => {
      const client = await node.durable(5, "s")
      await eventually("all are withheld", () => session().outgoing.withheldCount === 800)
      return client
    }
    await leave(await resume())
    await resume()
    await node.crash()
    const client = await resume()
    const deleted = await adminCall(node, "DELETE", "/api/v1/queues/sessions/s?filter=a/1&dry_run=false")
    expect(deleted.body).toMatchObject({ messages: 400 })
    expect(session().pending).toBe(400)
    await setRules(open)
    await expectAll(client, numbered("y", 400))
  })

  it("keeps a full window of open exchanges with their identifiers, and they block nothing", async () => {
    await start()
    const first = await node.durable(4, "s")
    await first.subscribe("a", 2)
    await first.subscribe("b", 1)
    await publish("a", numbered("a", 32), 2)
    const sent = await first.receivePublishes(32)
    await leave(first)
    await setRules(denying("a"))
    const client = await node.durable(4, "s")
    await publish("b", numbered("b", 40))
    await expectAll(client, numbered("b", 40))
    await setRules(open)
    for (const { messageId, payload } of sent) await client.receive("publish", { messageId, payload, dup: true })
  })

  it("gives no old message the identifier of a later exchange that was open at a crash", async () => {
    await start()
    await subscribeAndLeave(["a", "b"], 2)
    await publish("a", numbered("a", 600))
    await setRules(denying("a"))
    await publish("b", ["passes"], 2)
    const { messageId } = await (await node.durable(5, "s")).receive("publish", { payload: "passes" })
    writeFileSync(file, open)
    await node.crash()
    const client = await node.durable(5, "s")
    for (let count = 0; count < 601; count++) {
      const packet = await client.receive("publish")
      expect(packet.messageId === messageId).toBe(packet.topic === "b")
      if (packet.topic === "a") await client.acknowledge(packet)
    }
  })

  it("of an absent client queues nothing during the denial, also after a restart", async () => {
    await start((settings) => ({ ...settings, authentication: { ...settings.authentication, links: ["users"] } }))
    const login = { username: "ann", password: Buffer.from("a long password") }
    await adminCall(node, "POST", "/api/v1/users", { name: "ann", password: "a long password" })
    // The check of so many subscriptions takes several turns.
    await subscribeAndLeave([...numbered("other/", 200), "a"], 1, login)
    await publish("a", ["before"], 1, login)
    await setRules(denying("a", `{user, "ann"}`))
    await publish("a", ["during"], 1, login)
    expect(findings()).toEqual([expect.stringMatching(/keeps 1 message/)])
    expect(missed()).toEqual(["s: 1"])
    await node.restart()
    await publish("a", ["after the restart"], 1, login)
    await setRules(open)
    await publish("a", ["after"], 1, login)
    await expectAll(await node.durable(5, "s", login), ["before", "after"])
  })

  it("of an absent client loses nothing after a restart if the rules need its address", async () => {
    await start((settings) => ({ ...settings, authentication: { ...settings.authentication, links: ["users"] } }))
    const login = { username: "ann", password: Buffer.from("a long password") }
    await adminCall(node, "POST", "/api/v1/users", { name: "ann", password: "a long password" })
    await setRules(`{allow, {ipaddr, "127.0.0.1"}, pubsub, ["#"]}.\n{deny, all}.\n`)
    await subscribeAndLeave(["a"], 1, login)
    await node.restart()
    await publish("a", ["kept"], 1, login)
    await expectAll(await node.durable(5, "s", login), ["kept"])
  })

  it("to # goes on without the denied topics, and is an alert for one day", async () => {
    await start()
    const client = await node.connect(5, { clientId: "s", keepalive: 0 })
    await client.subscribe("#", 1)
    await setRules(denying("vault/#"))
    expect(findings()).toEqual([])
    await publish("vault/key", ["secret"])
    await publish("plant/1", ["public"])
    await expectAll(client, ["public"])
    expect([findings(), missed()]).toEqual([[], ["s: 1"]])
    await jumpClock(node.broker, 25 * 3_600_000)
    await publish("vault/key", ["secret"])
    await client.expectNothing()
    node.broker.services.log.alerts.settle()
    expect([findings(), missed()]).toEqual([[], []])
  })

  it("delivers nothing if a rule denies its filter as a text", async () => {
    await start()
    const client = await node.connect(5, { clientId: "s" })
    await client.subscribe("#", 1)
    await setRules(`{deny, all, subscribe, [{eq, "#"}]}.\n${open}`)
    await publish("plant/1", ["x"])
    await client.expectNothing()
  })

  it("keeps the order of a topic whose messages have mixed QoS", async () => {
    await start()
    const client = await node.durable(5, "s", { properties: { receiveMaximum: 1 } })
    for (const filter of ["a", "b"]) await client.subscribe(filter, 1)
    const publisher = await node.connect(5)
    for (const [at, qos] of ([1, 1, 0, 1, 0, 1] as const).entries()) await publisher.publish("a", `a${at}`, { qos })
    const first = await client.receive("publish", { payload: "a0" })
    await setRules(denying("a"))
    await client.acknowledge(first)
    await publish("b", ["passes"])
    await expectAll(client, ["passes"])
    await setRules(open)
    await expectAll(client, numbered("a", 5, 1))
  })

  it("stays with its queue if the client subscribes again and is refused", async () => {
    await start()
    await subscribeAndLeave(["a"])
    await publish("a", ["before"])
    await setRules(denying("a"))
    const client = await node.durable(4, "s")
    client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "a", qos: 1 }] })
    await client.receive("suback", { granted: [0x80] })
    await setRules(open)
    await publish("a", ["after"])
    await expectAll(client, ["before", "after"])
  })

  it("of a stream pauses at its position, also through a restart, and misses nothing", async () => {
    await start((settings) => ({
      ...settings,
      streams: fromToml(`streams.all.filters = ["a"]`)(settings).settings.streams
    }))
    const first = await node.durable(5, "s")
    await first.subscribe("$s/earliest/a", 1)
    await publish("a", ["before"])
    await expectAll(first, ["before"])
    await setRules(denying("a"))
    await publish("a", ["during"])
    await first.expectNothing()
    await leave(first)
    await node.restart()
    const client = await node.durable(5, "s")
    await publish("a", ["after the restart"])
    await client.expectNothing()
    await setRules(open)
    await expectAll(client, ["during", "after the restart"])
  })

  it.each([1, 2, 3])("delivers each topic completely and in order after random steps (seed %i)", async (seed) => {
    let state = seed * 2_654_435_761 >>> 0
    const random = (below: number) => ((state = (state * 1_664_525 + 1_013_904_223) >>> 0) >>> 8) % below
    await start((settings) => ({ ...settings, authentication: { ...settings.authentication, links: ["users"] } }))
    const login = { username: "ann", password: Buffer.from("a long password") }
    await adminCall(node, "POST", "/api/v1/users", { name: "ann", password: "a long password" })
    await subscribeAndLeave(["a", "b", "c"], 1, login)
    const topics = ["a", "b", "c"].map((name) => ({ name, isDenied: false, sent: 0, got: 0 }))
    const resume = () => node.durable(5, "s", { ...login, properties: { receiveMaximum: 1 + random(40) } })
    const take = async (client: TestClient) => {
      const packet = await client.receive("publish")
      const topic = topics.find(({ name }) => name === packet.topic)!
      // A message comes again if its acknowledgement was lost.
      expect(Number(packet.payload)).toBeLessThanOrEqual(topic.got)
      if (Number(packet.payload) === topic.got) topic.got++
      client.send({ cmd: "puback", messageId: packet.messageId })
    }
    const isDue = () => topics.some(({ got, isDenied, sent }) => !isDenied && got < sent)
    let client: TestClient | undefined
    for (let step = 0; step < 40; step++) {
      const [kind, topic, count] = [random(12), topics[random(3)]!, 1 + random(300)]
      if (kind < 4) {
        await publish(topic.name, topic.isDenied ? ["missed"] : numbered("", count, topic.sent), 1, login)
        if (!topic.isDenied) topic.sent += count
      } else if (kind < 7) {
        topic.isDenied = !topic.isDenied
        await setRules(
          topics.map(({ isDenied, name }) => isDenied ? denying(name).replace(open, "") : "").join("") + open
        )
      } else if (kind < 10) {
        client ??= await resume()
        for (let left = count; left > 0 && isDue(); left--) await take(client)
      } else {
        client?.drop()
        client = undefined
        await (kind === 10 ? eventually("the client has left", () => !session().connected) : node.crash())
      }
    }
    for (const topic of topics) topic.isDenied = false
    await setRules(open)
    client ??= await resume()
    while (isDue()) await take(client)
  })

  it("with many others is checked in several turns", async () => {
    await start((settings) => ({ ...settings, session: { ...settings.session, maxSubscriptions: 10_000 } }))
    const client = await node.connect(5, { clientId: "s" })
    const subscriptions = numbered("t/", 3_000).map((topic) => ({ topic, qos: 1 as const }))
    client.send({ cmd: "subscribe", messageId: 1, subscriptions })
    await client.receive("suback")
    await setRules(denying("t/2999"))
    expect([...session().outgoing.acl!.rights.denials.keys()]).toEqual(["t/2999"])
  })

  it("has its waiting messages counted while its client is away, until the denial ends", async () => {
    await start()
    await subscribeAndLeave(["#", "a", "b"])
    await publish("a", ["1", "2"])
    await publish("b", ["3"])
    await setRules(denying("a"))
    await publish("b", ["4"])
    expect(countWithheld(session())).toBe(2)
    await setRules(denying("other"))
    expect(countWithheld(session())).toBe(0)
    await expectAll(await node.durable(5, "s"), ["1", "2", "3", "4"])
  })
})

it("a file of Mosquitto is an alert for a topic that it takes away, and not for one that it never gave", async () => {
  const granting = (...topics: Array<string>) => `topic write #\n${topics.map((one) => `topic read ${one}\n`).join("")}`
  await start(undefined, "mosquitto", granting("a"))
  await subscribeAndLeave(["#"])
  await publish("never", ["x"])
  await publish("a", ["before"])
  expect([findings(), missed()]).toEqual([[], []])
  await setRules(granting("typo"))
  const client = await node.durable(5, "s")
  await publish("a", ["during"])
  await client.expectNothing()
  expect(findings()).toEqual([expect.stringMatching(/keeps 1 message/)])
  expect(missed()).toEqual(["s: 1"])
  await setRules(granting("a"))
  await expectAll(client, ["before"])
  expect(findings()).toEqual([])
})

describe("the jobs of a shared group", () => {
  const group = "$share/g/jobs"

  it("wait while its only member is denied", async () => {
    await start()
    await subscribeAndLeave([group])
    await publish("jobs", numbered("j", 300))
    await setRules(denying("jobs"))
    await publish("jobs", ["while away"])
    const member = await node.durable(5, "s")
    await eventually("the jobs are parked", () => node.broker.services.groups.get(group)?.withheld === 300)
    await publish("jobs", ["during"])
    await member.expectNothing()
    expect(findings()).toContainEqual(expect.stringMatching(/^\$share\/g\/jobs: .*300 messages/))
    await setRules(open)
    await expectAll(member, numbered("j", 300))
    expect(node.broker.counters.deliveries_dropped_denied_total).toBe(2)
    await eventually("the alert ends", () => findings().length === 0)
  })

  it("go to an allowed member", async () => {
    await start()
    const denied = await node.durable(5, "s")
    await denied.subscribe(group, 1)
    await setRules(denying("jobs", `{client, "s"}`))
    const other = await node.durable(5, "other")
    await other.subscribe(group, 1)
    await publish("jobs", numbered("j", 10))
    await expectAll(other, numbered("j", 10))
    await denied.expectNothing()
  })
})

describe("an access service", () => {
  const startService = async (aclOnFailure: "deny" | "ignore" = "deny") => {
    const server = await Effect.runPromise(Effect.provideService(TestServer.start(), Scope.Scope, scope))
    await start(
      (settings) => ({
        ...settings,
        auth_http: { ...settings.auth_http, aclReq: `${server.url}/acl`, breakerFailures: 0, aclOnFailure },
        authorization: {
          ...settings.authorization,
          sources: [{ type: "acl_config", path: file }, { type: "http", path: "" }],
          noMatch: "deny"
        }
      }),
      "acl_config",
      onlyPublishing
    )
    return server
  }
  const onlyPublishing = `{allow, all, publish, ["#"]}.\n`

  it.each(["deny", "ignore"] as const)("that is down refuses a resume, and changes nothing (%s)", async (onFailure) => {
    const server = await startService(onFailure)
    const watcher = await node.connect(5, { clientId: "watcher" })
    await watcher.subscribe("will", 1)
    const holder = await node.durable(5, "s", { will: { topic: "will", payload: Buffer.from("x"), qos: 1 } })
    await holder.subscribe("a", 1)
    server.reply = () => ({ status: 503 })
    for (const version of [5, 4] as const) {
      const refused = await node.open(version)
      refused.sendConnect({ clientId: "s", clean: false })
      await refused.expectConnectRefused(0x88, 3)
    }
    await setRules(onlyPublishing)
    await publish("a", ["1"])
    await expectAll(holder, ["1"])
    await watcher.expectNothing()
    await leave(holder)
    await setRules(onlyPublishing)
    await publish("a", ["2"])
    server.reply = () => ({})
    await expectAll(await node.durable(5, "s"), ["2"])
  })

  it("is asked again until its denial ends, and an outage does not end the denial", async () => {
    const server = await startService()
    await subscribeAndLeave(["a"])
    await publish("a", ["before"])
    server.reply = () => ({ status: 403 })
    const client = await node.durable(5, "s")
    server.reply = () => ({ status: 503 })
    await setRules(onlyPublishing)
    await publish("a", ["during"])
    await client.expectNothing()
    server.reply = () => ({})
    await expectAll(client, ["before"])
  })

  it("still grants the rest of # when a rule in a file denies a part of it", async () => {
    await startService()
    const client = await node.connect(5, { clientId: "s" })
    await client.subscribe("#", 1)
    await setRules(`{deny, all, subscribe, ["vault/#"]}.\n${onlyPublishing}`)
    await publish("vault/key", ["secret"])
    await publish("plant/1", ["public"])
    await expectAll(client, ["public"])
  })

  it("is asked about the waiting messages of a subscription that has ended", async () => {
    await startService()
    await subscribeAndLeave(["a/+"])
    await publish("a/1", ["1", "2"])
    await adminCall(node, "DELETE", "/api/v1/subscriptions?client_id=s&topic_filter=a/%2B")
    expect(session().subscriptions?.size).toBe(0)
    await setRules(onlyPublishing)
    await expectAll(await node.durable(5, "s"), ["1", "2"])
  })
})
