// Each count is the number of messages that are really missing.
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { onTestFinished } from "vitest"
import { bridgeDropped, bridgeLimited } from "../../../../src/features/bridges/alerts.ts"
import type { Settings } from "../../../../src/config/Settings.ts"
import { resultsLost } from "../../../../src/features/messageRules/alerts.ts"
import { lostByFailure, qos0Dropped } from "../../../../src/metrics/generalAlerts.ts"
import { Message } from "../../../../src/mqtt/Message.ts"
import { pluginDropped, pluginFailing } from "../../../../src/features/plugins/alerts.ts"
import { delayedLockedOut, keepingLimit, notRetained, refusedUntold } from "../../../../src/broker/publish/alerts.ts"
import { brokerSource } from "../../../../src/broker/publish/Source.ts"
import {
  abandonedSessions,
  messageRejected,
  messageTooLarge,
  messageWithControl,
  queueEvicted,
  queueFull,
  sessionLost
} from "../../../../src/broker/session/alerts.ts"
import { burstCapacity } from "../../../../src/broker/session/outgoing/queueCapacity.ts"
import { storeDamaged, storeLocked, storeRescued, storeTrouble } from "../../../../src/store/alerts.ts"
import { storeFailure } from "../../../../src/store/Engine.ts"
import { openMemory } from "../../../../src/store/MemoryEngine.ts"
import { historyDamaged, historyShortened, historyTrimmed, readerBehind } from "../../../../src/broker/stream/alerts.ts"
import { readAll, withStream } from "../../../broker/stream/reading.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { bridgeSettings } from "../../../support/bridgedBrokers.ts"
import { engineWith } from "../../../support/engineWith.ts"
import { eventually } from "../../../support/eventually.ts"
import type { InnerBroker } from "../../../support/innerBroker.ts"
import { publishUnchecked } from "../../../support/publishUnchecked.ts"
import type { Cause, Scene } from "../Cause.ts"
import { countMissing, dayMillis, leave, publish, resume, withToml } from "../losing.ts"

const group = "$share/g/t"

const ofQueues: ReadonlyArray<Cause> = ["t", group].flatMap((filter): ReadonlyArray<Cause> => {
  const subject = filter === group ? group : "reader"
  return [{
    kind: queueFull,
    name: subject,
    cause: async ({ start }) => {
      const node = await start(withToml(`queue = { capacity = 10, when_full = "drop_oldest" }`))
      await leave(node, filter)
      await publish(node, 25)
      return { subject, count: await countMissing(await resume(node), 25), message: /15 messages.*queue\.capacity/ }
    }
  }, {
    kind: sessionLost,
    name: `expiry of ${subject}`,
    cause: async ({ pass, start }) => {
      const node = await start(withToml(`session.persistent_expiry = "1h"`))
      await leave(node, filter)
      await publish(node, 3)
      await (await node.connect(4)).publish("t", "was never acknowledged")
      await pass(3_600_000)
      return { subject, count: 3, message: /session\.persistent_expiry/ }
    }
  }]
})

/** Stops the broker, changes its store, and starts another one with it. */
const restart = async ({ start }: Scene, former: InnerBroker, change: (database: DatabaseSync) => void) => {
  const { node, streams } = former.broker.currentSettings
  await Effect.runPromise(former.broker.shutdown)
  await former.end()
  const database = new DatabaseSync(join(node.dataDir, "store.sqlite"))
  change(database)
  database.close()
  return start((settings) => ({ ...settings, node, streams }))
}

const damage = (table: string, text: string) => (database: DatabaseSync) => {
  for (const { body, id } of database.prepare(`SELECT rowid AS id, body FROM ${table}`).all()) {
    const bytes = Buffer.from(body as Uint8Array)
    const at = bytes.indexOf(text)
    if (at >= 0) {
      database.prepare(`UPDATE ${table} SET body = ? WHERE rowid = ?`).run(bytes.fill(0, at, at + 1), id ?? 0)
    }
  }
}

const acceptLosses = (node: InnerBroker) => () => node.broker.losses.acceptAll()

/** A store whose queues cannot be read. */
const failingReads = (isFailing: (after: number) => boolean, kind: "corrupt" | "locked") =>
  Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      readDeliveries: (session, after, limit) =>
        isFailing(after)
          ? Effect.fail(storeFailure(kind, "a read fails"))
          : engine.readDeliveries(session, after, limit)
    }))

const withPlugin = (policy: "drop" | "pass" | "refuse") => (settings: Settings): Settings => {
  const directory = mkdtempSync(join(tmpdir(), "emqttd-plugins-"))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  writeFileSync(
    join(directory, "broken.js"),
    `export default { api: 1, topics: ["t"], hooks: { onMessage() { throw new Error("oops") } } }`
  )
  const plugins = { ...settings.plugins, directory, onFailure: policy, timeLimitMillis: 30_000 }
  return { ...settings, plugins, plugin_settings: [{ name: "broken", inProcess: true, values: {} }] }
}

const startBridge = async ({ start, startOther }: Scene, remoteToml: string, remotePrefix = "") => {
  const remote = await startOther(withToml(remoteToml))
  const address = `mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`
  const bridges = [bridgeSettings("cloud", address, [{ filter: "t", direction: "out", qos: 1, remotePrefix }])]
  const node = await start((settings) => ({ ...settings, bridges }))
  await eventually("the bridge is connected", () => node.broker.sessions.get("bridge:cloud")?.connected === true)
  return node
}

export const causes: ReadonlyArray<Cause> = [
  ...ofQueues,
  {
    kind: queueFull,
    name: "a mailbox",
    cause: async ({ start }) => {
      const node = await start()
      const reader = await resume(node, 5, { properties: { maximumPacketSize: 100 } })
      await reader.subscribe("t", 1)
      const { publish, scheduler: { now } } = node.broker.services
      const common = { topic: "t", qos: 1, retain: false, publisher: "", properties: null, now } as const
      const send = (payload: number) => publish(Message.make({ ...common, payload: `${payload}` }), brokerSource)
      // The session gets no turn between these. The filler is too large for the reader, and has another kind of alert.
      const filler = Message.make({ ...common, qos: 0, payload: "x".repeat(100) })
      for (let number = 0; number < burstCapacity - 1_024; number++) publish(filler, brokerSource)
      for (let number = 0; number < 1_100; number++) send(number)
      await countMissing(reader, 1)
      send(1_100)
      return { subject: "reader", count: await countMissing(reader, 1_101) - 1, message: /could not keep up/ }
    }
  },
  {
    kind: queueEvicted,
    cause: async ({ start }) => {
      const node = await start(withToml(`store.max_size = "4MiB"`))
      await leave(node)
      await publish(node, 500, 10_000)
      return { subject: "reader", count: await countMissing(await resume(node), 500) }
    }
  },
  {
    kind: messageTooLarge,
    cause: async ({ start }) => {
      const node = await start()
      await (await resume(node, 5, { properties: { maximumPacketSize: 100 } })).subscribe("t", 1)
      await publish(node, 2, 200)
      return { subject: "reader", count: 2 }
    }
  },
  {
    kind: messageRejected,
    cause: async ({ start }) => {
      const node = await start()
      const reader = await resume(node, 5)
      await reader.subscribe("t", 1)
      await publish(node, 1)
      reader.send({ cmd: "puback", messageId: (await reader.receive("publish")).messageId, reasonCode: 0x83 })
      return { subject: "reader", count: 1 }
    }
  },
  {
    kind: messageWithControl,
    cause: async ({ start }) => {
      const node = await start()
      const strict = await resume(node, 4)
      await strict.subscribe("#", 1)
      publishUnchecked(node, { topic: "a\tb" })
      await strict.receive("publish")
      await resume(node, 4)
      return { subject: "reader", count: 1 }
    }
  },
  {
    kind: sessionLost,
    name: "the last member of a group unsubscribes",
    cause: async ({ start }) => {
      const node = await start()
      const member = await resume(node, 5, { properties: { receiveMaximum: 1, sessionExpiryInterval: 60 } })
      await member.subscribe(group, 1)
      await publish(node, 4)
      member.send({ cmd: "unsubscribe", messageId: 9, unsubscriptions: [group] })
      return { subject: group, count: 3, message: /lost its last member/ }
    }
  },
  {
    kind: abandonedSessions,
    cause: async ({ pass, start }) => {
      const node = await start()
      await leave(node)
      await publish(node, 2)
      await pass(90 * dayMillis)
      return { count: 2 }
    }
  },
  {
    kind: qos0Dropped,
    cause: async ({ start }) => {
      const node = await start()
      await (await resume(node, 5, { properties: { maximumPacketSize: 100 } })).subscribe("t", 0)
      await publish(node, 2, 200)
      return { subject: "reader", count: 2 }
    }
  },
  {
    kind: refusedUntold,
    cause: async ({ start }) => {
      const node = await start(withToml("delayed.enabled = true"))
      for (const version of [4, 5] as const) {
        await (await node.connect(version, { clientId: "meter" })).publish("$delayed/soon/t", "", { qos: 1 })
      }
      return { subject: "meter", count: 1 }
    }
  },
  ...[notRetained, keepingLimit].map((kind): Cause => ({
    kind,
    cause: async ({ start }) => {
      const node = await start(withToml("retain.max_messages = 1"))
      const client = await node.connect(4, { clientId: "meter" })
      for (const topic of ["a", "b"]) await client.publish(topic, "x", { qos: 1, retain: true })
      await client.publish("c", "x", { retain: true })
      return { subject: kind === notRetained ? "meter" : "retain.max_messages", count: 1 }
    }
  })),
  {
    kind: delayedLockedOut,
    cause: async ({ pass, start }) => {
      const node = await start()
      await (await node.connect(4, { clientId: "meter" })).publish("$delayed/600/door", "open", { qos: 1 })
      await adminCall(node, "POST", "/api/v1/bans/", {
        kind: "client_id",
        value: "meter",
        reason: "",
        milliseconds: null
      })
      await pass(600_000)
      return { subject: "meter", count: 1, message: /banned/ }
    }
  },
  {
    kind: bridgeDropped,
    cause: async (scene) => {
      await publish(await startBridge(scene, "delayed.enabled = true", "$delayed/soon/"), 2)
      return { subject: "cloud", count: 2 }
    }
  },
  {
    kind: bridgeLimited,
    cause: async (scene) => {
      await startBridge(scene, "connection.maximum_qos = 0")
      return { subject: "cloud", message: /lower QoS/ }
    }
  },
  {
    kind: resultsLost,
    cause: async ({ start }) => {
      const server = createServer((_, response) => void response.writeHead(400).end())
      await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
      onTestFinished(() => void server.close())
      const address = server.address()
      const node = await start(withToml(`
      message_rules.r = { sql = 'SELECT payload FROM "t"', sink = "s", set_aside_messages = 1 }
      sinks.s = { type = "http", url = "http://127.0.0.1:${typeof address === "object" && address?.port}/" }`))
      await publish(node, 3)
      return { subject: "r", count: 2, message: /dead letter queue was full/ }
    }
  },
  {
    kind: pluginDropped,
    cause: async ({ start }) => {
      await publish(await start(withPlugin("drop")), 2)
      return { subject: "broken", count: 2 }
    }
  },
  {
    kind: pluginDropped,
    name: "a refusal that only MQTT 5 tells",
    cause: async ({ start }) => {
      const node = await start(withPlugin("refuse"))
      for (const version of [5, 5, 4] as const) await (await node.connect(version)).publish("t", "", { qos: 1 })
      return { subject: "broken", count: 1 }
    }
  },
  {
    kind: pluginFailing,
    cause: async ({ start }) => {
      await publish(await start(withPlugin("pass")), 1)
      return { subject: "broken", message: /^Its hook onMessage has failed\. The log has the error\.$/ }
    }
  },
  {
    kind: historyTrimmed,
    cause: async ({ start }) => {
      const node = await start((settings) =>
        withStream({ filters: ["t"] })(withToml(`store.max_size = "4MiB"`)(settings))
      )
      await publish(node, 500, 10_000)
      const { streams } = node.broker.services
      await eventually("the stream gives way", () => (streams.find("s")?.totals.deletedForSpace ?? 0) > 0)
      // The budget could delete more at any time, which would change the count.
      streams.freeSpace(Infinity, 0)
      return { subject: "s", count: 500 - (await readAll(node.broker, "t")).messages.length }
    }
  },
  {
    kind: historyShortened,
    cause: async ({ pass, start }) => {
      const node = await start(withStream({ filters: ["t"] }))
      await publish(node, 3)
      await pass(4 * dayMillis)
      node.broker.services.streams.freeSpace(Infinity, 0)
      return { subject: "s", count: 3 }
    }
  },
  {
    kind: storeRescued,
    cause: async (scene) => {
      const former = await scene.startOther()
      const { dataDir } = former.broker.currentSettings.node
      await (await former.connect(5)).publish("t", "precious", { qos: 1, retain: true })
      rmSync(join(dataDir, "store.sqlite"))
      await adminCall(former, "GET", "/api/v1/alerts")
      await former.end()
      for (const ending of ["", "-wal", "-shm"]) rmSync(join(dataDir, `store.sqlite${ending}`), { force: true })
      await scene.start((settings) => ({ ...settings, node: { ...settings.node, dataDir } }))
      return { message: /emqttd store restore/ }
    }
  },
  {
    kind: readerBehind,
    cause: async ({ pass, start }) => {
      const node = await start(withStream({ filters: ["t"] }))
      await leave(node, "$stream/s")
      await publish(node, 1)
      await pass(8 * dayMillis)
      await eventually(
        "the message has expired",
        () => node.broker.services.streams.find("s")?.totals.deletedByAge === 1
      )
      await resume(node)
      return { subject: "reader", count: 1 }
    }
  },
  {
    kind: historyDamaged,
    cause: async (scene) => {
      const former = await scene.startOther(withStream({ filters: ["t"] }))
      await (await former.connect(5)).publish("t", "precious", { qos: 1 })
      await restart(scene, former, damage("record", "precious"))
      return { subject: "s" }
    }
  },
  {
    kind: storeDamaged,
    cause: async (scene) => {
      const former = await scene.startOther()
      await (await former.connect(5)).publish("t", "precious", { qos: 1, retain: true })
      const node = await restart(scene, former, damage("retained", "precious"))
      return { count: 1, end: acceptLosses(node) }
    }
  },
  {
    kind: storeLocked,
    cause: async (scene) => {
      const former = await scene.startOther()
      const ban = await adminCall(former, "POST", "/api/v1/bans", {
        kind: "client_id",
        value: "intruder",
        reason: "",
        milliseconds: null
      })
      assert.isBelow(ban.status, 300)
      return { end: acceptLosses(await restart(scene, former, damage("record", "intruder"))) }
    }
  },
  ...[lostByFailure, storeTrouble].map((kind): Cause => ({
    kind,
    cause: async ({ start }) => {
      let isOver = false
      const engine = failingReads((after) => after === 0 && !isOver, kind === storeTrouble ? "locked" : "corrupt")
      const node = await start(
        (settings) => ({ ...settings, store: { ...settings.store, retryIntervalMillis: 100 } }),
        engine
      )
      await leave(node)
      // A long queue waits in the store.
      await publish(node, 1_100)
      const reader = await resume(node)
      return kind === storeTrouble ? { end: () => isOver = true } : { count: await countMissing(reader, 1_100) }
    }
  }))
]
