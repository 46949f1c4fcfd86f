// One tenant fills each bounded table, and another observes no change.
import { globSync, readFileSync } from "node:fs"
import { basename } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { VerifiedCache } from "../../../src/access/authentication/Authentication.ts"
import { allow } from "../../../src/access/authentication/Authenticator.ts"
import { Flapping } from "../../../src/access/bans/Bans.ts"
import { sumOf } from "../../../src/base/std/collections.ts"
import { sessionIdOf, shownClient } from "../../../src/config/sessionIds.ts"
import { SentValues } from "../../../src/features/deadLetters/SentValues.ts"
import { neverSeen } from "../../../src/features/devices/DeviceRecord.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"
import { sensorKey } from "../../../src/features/devices/watches/keys.ts"
import { watchDefaults } from "../../../src/features/devices/settings/watches.ts"
import { advanced } from "../../../src/features/devices/timeline/Timeline.ts"
import { deviceMissing } from "../../../src/features/devices/watches/alerts.ts"
import { WatchedTopics } from "../../../src/features/devices/watches/WatchedTopics.ts"
import { RecentEvents } from "../../../src/manage/clients/ClientTroubles.ts"
import { Denials } from "../../../src/manage/clients/Denials.ts"
import { Lockouts } from "../../../src/manage/clients/Lockouts.ts"
import { Traffic } from "../../../src/manage/topicTree/Traffic.ts"
import { Alerts } from "../../../src/metrics/Alerts.ts"
import { maxSubjectsOfAll } from "../../../src/metrics/AlertSlots.ts"
import { ClientEvents } from "../../../src/metrics/ClientEvents.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { alerts as alertsOf, pass } from "../devices/gateways/support.ts"
import { failing } from "../devices/watches/failing.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { addCustomer, device, ok, withHistory } from "./removalSupport.ts"

const entryOf = (tenant: string, name: string | number) => ({
  tenant,
  id: sessionIdOf(`${name}`, `${tenant}@1`),
  topic: `tenants/${tenant}/${name}/state`
})
type Entry = ReturnType<typeof entryOf>

interface Table {
  /** This many entries do not fit. The default is 200. */
  readonly flood?: number
  readonly add: (entry: Entry) => unknown
  readonly has: (entry: Entry) => boolean
}

const loss = { ...deviceMissing, ends: "acknowledgement" } as const
const messageOf = ({ id: publisher, topic }: Entry) =>
  Message.make({ topic, publisher, payload: Buffer.alloc(500), qos: 0, retain: false, properties: null, now: 1 })

const start = async (change) => {
  const node = await startInnerBroker(change)
  onTestFinished(node.stop)
  return node
}

const clientEvents = (clients: number, maxMemoryBytes: number) => (): Table => {
  const events = new ClientEvents({ clients, events: 5, maxMemoryBytes }, () => 1)
  return { add: ({ id }) => events.record(id, { event: "connected" }), has: ({ id }) => events.ofClient(id).length > 0 }
}

const watchedTopics = (event: "message" | "forgotten", isTenant = true) => (): Table => {
  const topics = new WatchedTopics({ now: 1 }, () => {}, () => isTenant)
  topics.configure([{ ...watchDefaults, name: "all", topics: ["#"], except: [], maxTopics: 50 }])
  return { add: ({ topic }) => topics.merge(topic, event, 1), has: ({ topic }) => topics.all.has(topic) }
}

const tables: Record<string, () => Table | Promise<Table>> = {
  "active alerts": () => {
    const alerts = new Alerts(() => 1)
    return {
      add: ({ id }) => alerts.reportOfClient(loss, id, ""),
      has: ({ id }) => alerts.active.some(({ subject }) => subject === shownClient(id))
    }
  },
  "values sent on latest-only topics": () => {
    const sent = new SentValues({ currentSettings: { queue: { latestOnly: ["#"] } } }, 50)
    return {
      add: (entry) => sent.delivered(entry.id, messageOf(entry)),
      has: ({ id, topic }) => sent.newestAt(id, topic) === 1
    }
  },
  "history of alerts": () => {
    const alerts = new Alerts(() => 1)
    return {
      flood: 1_100,
      add: ({ id }) => alerts.acknowledge(alerts.report(loss, shownClient(id), "", 1, id), "operator"),
      has: ({ id }) => alerts.ended.some(({ clientId }) => clientId === id)
    }
  },
  "late devices": () => {
    const fail = failing()
    return {
      add: ({ id }) => fail(id),
      has: ({ id }) => fail().some(({ message }) => message === id)
    }
  },
  "late sensors": () => {
    const [alerts, fail] = [new Alerts(() => 1), failing()]
    return {
      flood: 110,
      add: ({ topic }) => alerts.update([deviceMissing], fail(topic)),
      has: ({ topic }) => alerts.active.some(({ detail }) => detail === topic)
    }
  },
  "watched sensors": () => {
    const topics = new WatchedTopics({ now: 1 }, () => {}, () => true)
    topics.configure([{ ...watchDefaults, name: "all", preset: "sparkplug", topics: ["#"], maxTopics: 50 }])
    return {
      add: ({ topic }) => topics.merge(sensorKey(topic), "message", 1),
      has: ({ topic }) => topics.all.has(sensorKey(topic))
    }
  },
  "clients with events": clientEvents(50, 1e9),
  "memory of events": clientEvents(1e9, 20_000),
  "watched topics": watchedTopics("message"),
  "tombstones of watched topics": watchedTopics("forgotten"),
  "topics, values and publishers of the tree": () => {
    const traffic = new Traffic({ now: 1 }, 100_000)
    return {
      add: (entry) => [traffic.count(messageOf(entry)), traffic.settle()],
      has: ({ id, topic }) => traffic.publishers.has(id) && traffic.topics.get(topic)?.last?.start.length === 500
    }
  },
  "opened topics": () => {
    const traffic = new Traffic({ now: 1 }, 1e9)
    return {
      add: ({ topic }) => traffic.open(traffic.add(topic)),
      has: ({ topic }) => traffic.topics.get(topic)?.samples !== undefined
    }
  },
  "cache of logins": () => {
    const cache = new VerifiedCache(50, 1_000)
    return {
      add: ({ id, tenant }) => cache.put(id, { ...allow, by: "users", tenant }, 1),
      has: ({ id }) => cache.get(id, 1) !== undefined
    }
  },
  "counts of flapping": () => {
    const flapping = new Flapping({ flappingDisconnects: 2, flappingWindowMillis: 1_000, flappingTracked: 50 })
    return { add: ({ id }) => flapping.disconnected(id, 1), has: ({ id }) => flapping.disconnected(id, 1) }
  },
  "lost connections": () => {
    const lost = new RecentEvents()
    return {
      flood: 1_100,
      add: ({ id }) => lost.add(id, "", { event: "disconnected" }, 1),
      has: ({ id }) => lost.all.some(({ clientId }) => clientId === id)
    }
  },
  "denied clients": () => {
    const denials = new Denials({ ofClient: () => ({ client: { subject: { by: "users", userName: "dev" } } }) })
    return {
      flood: 5_100,
      add: ({ id }) => denials.add(id, { event: "publish_denied" }, 1),
      has: ({ id }) => denials.current(1).some(({ clientId }) => clientId === id)
    }
  },
  "refused clients": () => {
    const lockouts = new Lockouts({ ofClient: () => [] }, { ofClient: () => undefined }, { hasComeFrom: () => true })
    return {
      flood: 5_100,
      add: ({ id }) => lockouts.onRefused(id, "127.0.0.1", { event: "refused" }, 1),
      has: ({ id }) => lockouts.lockedOut(1).some(({ clientId }) => clientId === id)
    }
  },
  "device list": async () => {
    const devices = devicesOn((await start(fromToml("devices.max_devices = 100"))).broker)
    const seen = { ...neverSeen, first_seen_at: Date.now(), connected_at: Date.now(), protocol: 5 }
    return {
      add: ({ id, tenant }) => devices.takeIn(id, { ...seen, is_established: tenant !== "small" }),
      has: ({ id }) => devices.find(id) !== undefined
    }
  },
  "timelines of devices": async () => {
    const devices = devicesOn((await start(fromToml("devices.max_devices = 200"))).broker)
    let timeline = ""
    for (let at = 1; at <= 64; at++) {
      const since = at * 3_600_000
      timeline = advanced(timeline, [], { state: at % 2 ? "online" : "offline", cause: undefined, since }, since)
    }
    const seen = { ...neverSeen, first_seen_at: 1, connected_at: 1, protocol: 5, is_established: true, timeline }
    return {
      flood: 60,
      add: ({ id }) => devices.takeIn(id, seen),
      has: ({ id }) => devices.find(id)?.timeline === timeline
    }
  }
}

it.each(Object.keys(tables))("%s: a tenant keeps its entry and adds another, while others fill it", async (name) => {
  const { add, flood = 200, has } = await tables[name]()
  const own = [entryOf("small", "before"), entryOf("small", "after")]
  const others = ["large", "next"].flatMap((tenant) => Array.from({ length: flood }, (_, at) => entryOf(tenant, at)))
  for (const entry of [own[0], ...others, own[1]]) add(entry)
  expect(own.map(has)).toEqual([true, true])
  expect(others.every(has)).toBe(false)
})

it("only tables that need no share evict without one", () => {
  const reasons = {
    "AskedRules.ts": "each connection has its own",
    "BoundedMap.ts": "no entry has an owner",
    "CurveSource.tsx": "it is in the browser",
    "FailureGuard.ts": "a refused client has proved no tenant",
    "LoginLinks.ts": "only the operator makes links",
    "Overload.ts": "an address has no tenant",
    "PayloadChecks.ts": "only the operator sees samples, and each publisher has one",
    "RuleTexts.ts": "the operator writes the texts"
  }
  const files = globSync("src/**/*.{ts,tsx}").filter((file) => readFileSync(file, "utf8").includes("evictOldest("))
  expect(files.map((file) => basename(file)).sort()).toEqual(Object.keys(reasons))
})

it("many tenants divide the alerts of a kind evenly, and no loss is uncounted, also after a restart", () => {
  const [alerts, restarted] = [new Alerts(() => 1), new Alerts(() => 1)]
  for (let at = 0; at < 1_000; at++) alerts.reportOfClient(loss, entryOf(`t${Math.floor(at / 100)}`, at).id, "", 3)
  for (const alert of alerts.active) restarted.take(alert)
  for (const { active } of [alerts, restarted]) {
    expect([active.length, sumOf(active, ({ count }) => count)]).toEqual([maxSubjectsOfAll + 1, 3_000])
    expect(active.filter(({ subject }) => subject.endsWith("(tenant t9)"))).toHaveLength(50)
  }
})

it("the late devices of many tenants keep their alerts from scan to scan", () => {
  const alerts = new Alerts(() => 1)
  const fail = failing()
  for (let at = 0; at < 800; at += 20) {
    const ids = Array.from({ length: 20 }, (_, more) => entryOf(`t${Math.floor(at / 100)}`, at + more).id)
    alerts.update([deviceMissing], fail(...ids))
  }
  // The last three tenants find no free slot, and get a summary each.
  expect([sumOf(alerts.active, (one) => one.count), alerts.active.length, alerts.ended.length])
    .toEqual([800, maxSubjectsOfAll + 3, 0])
})

it("the failed sensors of one tenant do not hide that of another, and only the operator sees them", async () => {
  const node = await start(fromToml(`[watches.all]
    topics = ["tenants/+/+/status"]
    online_payload = "up"
    offline_payload = "down"
    offline_for = "1m"`))
  for (const [tenant, count] of [["large", 60], ["small", 1]] as const) {
    await addCustomer(node, tenant)
    const gateway = await device(node, tenant, "gateway")
    for (let at = 1; at <= count; at++) await gateway.publish(`${at}/status`, "down", { qos: at === count ? 1 : 0 })
  }
  await pass(2, node)
  expect(Object.fromEntries((await alertsOf(node)).map(({ count, subject }) => [subject, count])))
    .toEqual({ "(watch all) (sensors) (tenant large)": 60, "tenants/small/1/status": 1 })
  for (const tenant of ["large", "small"]) expect((await ok(node, "GET /alerts", undefined, tenant)).alerts).toEqual([])
})

it("a made-up tenant displaces no watched topic", () => {
  const { add, has } = watchedTopics("message", false)()
  for (let at = 0; at < 50; at++) add(entryOf("one", at))
  add(entryOf("other", 0))
  expect([has(entryOf("one", 0)), has(entryOf("other", 0))]).toEqual([true, false])
})

it("a full tree counts displaced messages for their tenant, and renews only the large one", () => {
  const traffic = new Traffic({ now: 1 }, 100_000)
  for (let at = 0; at < 205; at++) traffic.count(messageOf(entryOf(at < 200 ? "large" : "small", at)))
  const { memory, topics } = traffic
  expect([memory.leftOut("large"), memory.leftOut("small")]).toEqual([205 - topics.size, 0])
  memory.clearLargest()
  expect([topics.size, memory.leftOut(), memory.isFull]).toEqual([5, 0, false])
})

it("the tree of the streams has a share and a left_out for each tenant", async () => {
  const node = await start((settings) =>
    withHistory({ ...settings, http: { ...settings.http, topicTreeMemory: 65_536 } })
  )
  const treeOf = async (tenant?: string) => {
    for (;;) {
      const tree = await ok(node, "GET /topics/tree", undefined, tenant)
      if (!tree.streams_unread) return tree
    }
  }
  for (const [tenant, count] of [["large", 400], ["small", 5]] as const) {
    await addCustomer(node, tenant)
    const client = await device(node, tenant, "meter")
    for (let at = 1; at <= count; at++) await client.publish(`${at}`, "1", { qos: at === count ? 1 : 0 })
  }
  const { branches, left_out } = await treeOf("small")
  expect([branches.map(({ preview }) => preview).join(""), left_out]).toEqual(["11111", 0])
  const { topics } = node.broker.services.streams
  const missing = 400 - topics.root.child("tenants").child("large").childCount
  expect(missing).toBeGreaterThan(0)
  expect([(await treeOf("large")).left_out, (await treeOf()).left_out]).toEqual([missing, missing])
  await ok(node, "DELETE /streams/history/messages")
  await treeOf()
  expect(topics.root.childCount).toBe(0)
})
