// Clients that call themselves like a bridge or a message rule, in a real broker.
import { Effect } from "effect"
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { callerIsTold } from "../../../src/metrics/generalAlerts.ts"
import { openSqliteReader } from "../../../src/store/sqlite/openReader.ts"
import { exportStore } from "../../../src/store/transfer/exportStore.ts"
import { importStore } from "../../support/importStore.ts"
import { openEngine } from "../../../src/store/openEngine.ts"
import { adminCall } from "../../support/adminCall.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"

const ruleId = `rule:history:${defaultSettings.node.name}`
const ownIds = ["bridge:cloud", ruleId]

/** The bridge and the rule keep the messages of "plant/#", because their targets do not respond. */
const withQueues = (settings: Settings, ...rules: ReadonlyArray<Partial<MessageRuleSettings>>): Settings => ({
  ...settings,
  bridges: [bridgeSettings("cloud", "mqtt://127.0.0.1:1", [{ filter: "plant/#", direction: "both", qos: 1 }])],
  sinks: [{ ...sinkDefaults, name: "web", type: "http", url: "http://127.0.0.1:1/" }],
  message_rules: [{ name: "history", sql: `SELECT payload FROM "plant/#"`, sink: "web" }, ...rules]
    .map((rule) => ({ ...messageRuleDefaults, name: "", ...rule }))
})

const using = async (change: (settings: Settings) => Settings, run: (at: InnerBroker) => Promise<void>) => {
  const at = await startInnerBroker(change)
  try {
    await run(at)
  } finally {
    await at.stop()
  }
}

const open = async (at: InnerBroker, clientId: string, sessionPresent: boolean, clean = false) => {
  const client = await at.open(4)
  client.sendConnect({ clientId, clean })
  await client.receive("connack", { returnCode: 0, sessionPresent })
  return client
}

const waiting = (at: InnerBroker) => ownIds.map((id) => at.session(id).pending)
const get = async (at: InnerBroker, path: string) => (await adminCall(at, "GET", `/api/v1/${path}`)).body

describe("a client with the name of a bridge or a rule", () => {
  it("has a session of its own, and neither reads nor wipes their messages", () =>
    using(withQueues, async (at) => {
      const meter = await at.connect(4)
      await meter.publish("plant/a", "reading", { qos: 1 })
      for (const id of ownIds) {
        await (await open(at, id, false, true)).disconnect()
        const first = await open(at, id, false)
        await first.subscribe("mail", 1)
        await first.disconnect()
        await meter.publish("mail", id, { qos: 1 })
        const back = await open(at, id, true)
        await back.acknowledge(await back.receive("publish", { payload: Buffer.from(id) }))
        await back.disconnect()
      }
      expect(waiting(at)).toEqual([1, 1])
    }))

  it("cannot use the id of such a client's session", () =>
    using(withQueues, async (at) => {
      const client = await at.open(5)
      client.sendConnect({ clientId: "bridge\u001fcloud" })
      await client.expectConnectRefused(0x85)
    }))

  it("publishes like any client: to the bridge, with events, and not as a source $bridges/…", () =>
    using((settings) =>
      withQueues(
        settings,
        { name: "peer", sql: `SELECT clientid FROM "$bridges/mqtt:cloud"`, publishTopic: "wrong" },
        {
          name: "lost",
          sql: `SELECT clientid FROM "$events/message_dropped"`,
          publishTopic: "lost",
          template: "${clientid}"
        }
      ), async (at) => {
      const watcher = await at.connect(5)
      await watcher.subscribe("lost")
      for (const clientId of ["bridge:cloud", "rule:history"]) {
        const client = await at.connect(5, { clientId })
        await client.subscribe("plant/#", 0, { nl: true })
        await client.publish("plant/a", "reading", { qos: 1 })
        await client.expectNothing() // [MQTT5-3.8.3-3]
        await client.publish("nowhere")
        await watcher.receive("publish", { payload: Buffer.from(clientId) })
      }
      expect(waiting(at)).toEqual([2, 2])
      expect((await get(at, "message-rules/peer")).matched).toBe(0)
    }))

  it("has its own name in responses, in its events and in the log", () =>
    using(withQueues, async (at) => {
      const will = { topic: "gone", payload: "x", qos: 0, retain: true } as const
      const client = await at.connect(4, { clientId: "bridge:cloud", clean: false, will })
      await client.subscribe("a")
      client.drop()
      await eventually("the will", () => at.broker.services.counters.wills_published_total === 1)
      const paths = ["sessions", "subscriptions", "clients/bridge:cloud", "topics/match?topic=a", "retained"]
      for (const path of paths) expect(JSON.stringify(await get(at, path)), path).toContain(`"bridge:cloud"`)
      const { events } = await get(at, "clients/bridge:cloud/events")
      expect(events.map(({ event }: { event: string }) => event))
        .toEqual(["connected", "subscribed", "disconnected", "will_published"])
      at.broker.services.log.warning("about a session", {
        client_id: at.broker.sessions.ofClient("bridge:cloud")?.clientId
      }, callerIsTold)
      await eventually("the line", () => at.lines.includes(`about a session {"client_id":"bridge:cloud"}`))
    }))

  it("keeps its messages beside theirs in a store that names all of them alike, as earlier versions did", () =>
    using(withQueues, async (before) => {
      const meter = await before.connect(4)
      for (const id of ownIds) {
        const client = await open(before, id, false)
        await client.subscribe("mail", 1)
        await client.disconnect()
      }
      for (const topic of ["plant/a", "plant/b", "mail"]) await meter.publish(topic, topic, { qos: 1 })
      await before.end()
      const { settings } = before.broker.services
      const node = { ...settings.node, dataDir: join(settings.node.dataDir, "copy") }
      mkdirSync(node.dataDir)
      const lines: Array<string> = []
      await Effect.runPromise(Effect.scoped(Effect.gen(function* () {
        const reader = yield* openSqliteReader(join(settings.node.dataDir, "store.sqlite"))
        yield* exportStore(reader, (some) => Effect.sync(() => some.forEach((one) => lines.push(JSON.stringify(one)))))
        yield* importStore(yield* openEngine(settings.store, node.dataDir, () => {}), lines, Date.now())
      })))
      expect(lines.filter((line) => line.includes(`"client_id":"bridge:cloud"`))).toHaveLength(2)
      // The bridge and the rule are not in the settings any more, so they only keep their queues.
      await using((plain) => ({ ...plain, node }), async (at) => {
        for (const id of ownIds) await (await open(at, id, true)).receive("publish", { topic: "mail" })
        expect(waiting(at)).toEqual([2, 2])
      })
    }))
})

describe("the sessions of bridges and rules", () => {
  it("are in no list and no count of clients", () =>
    using(withQueues, async (at) => {
      const meter = await at.connect(4)
      await meter.publish("plant/a", "reading", { qos: 1 })
      await meter.disconnect()
      await eventually("only these two are left", () => at.broker.sessions.size === 2)
      for (const path of ["clients", "sessions", "subscriptions", "topics/match?topic=plant/a"]) {
        expect((await get(at, path)).total, path).toBe(0)
      }
      expect(await get(at, "status")).toMatchObject({ sessions: 0, subscriptions: 0 })
      const { counters, log } = at.broker.services
      expect([counters.sessions_created_total, counters.sessions_resumed_total]).toEqual([1, 0])
      expect(counters.messages_sent_qos1_total).toBe(0)
      expect(ownIds.flatMap((id) => log.history.ofClient(id))).toEqual([])
    }))

  it("cannot be changed by requests about clients", () =>
    using(withQueues, async (at) => {
      await (await at.connect(4)).publish("plant/a", "reading", { qos: 1 })
      for (const id of ownIds) {
        const responses = [
          await adminCall(at, "GET", `/api/v1/clients/${id}`),
          await adminCall(at, "DELETE", `/api/v1/clients/${id}`),
          await adminCall(at, "DELETE", `/api/v1/sessions/${id}`),
          await adminCall(at, "POST", "/api/v1/subscriptions", { client_id: id, topic_filter: "#" })
        ]
        expect(responses.map(({ status }) => status)).toEqual([404, 404, 404, 404])
      }
      expect(waiting(at)).toEqual([1, 1])
    }))

  it("need attention while they keep the messages of a removed bridge or rule", () =>
    using(withQueues, async (at) => {
      const queues = async () =>
        (await get(at, "attention")).concerns.filter(({ kind }: { kind: string }) => kind === "queue")
      await (await at.connect(4)).publish("plant/a", "reading", { qos: 1 })
      await adminCall(at, "POST", "/api/v1/bridges/cloud/stop")
      expect(await queues()).toEqual([])
      const settings = at.broker.currentSettings
      await Effect.runPromise(at.broker.reload({ ...settings, bridges: [], message_rules: [] }))
      await eventually("both are named", async () => (await queues()).length === 2)
      for (const { message, subject } of await queues()) {
        expect(["bridge:cloud", "rule:history"]).toContain(subject)
        expect(message).toContain("keeps 1 message that it had not sent")
      }
      await Effect.runPromise(at.broker.reload(settings))
      await eventually("both are back", async () => (await queues()).length === 0)
    }))

  it("do not count for session.max_sessions", () =>
    using((settings) => withQueues({ ...settings, session: { ...settings.session, maxSessions: 1 } }), async (at) => {
      await (await at.connect(4)).publish("plant/a", "reading", { qos: 1 })
      expect(waiting(at)).toEqual([1, 1])
      const second = await at.open(5)
      second.sendConnect({ clientId: "bridge:cloud" })
      await second.expectConnectRefused(0x97)
    }))
})
