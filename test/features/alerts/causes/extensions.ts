import { Effect } from "effect"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { bridgeDown, bridgeQueueNearlyFull, bridgeStalled } from "../../../../src/features/bridges/alerts.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../../src/features/bridges/settings/bridges.ts"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../../src/features/messageRules/settings/messageRules.ts"
import {
  deadLetters,
  messageRuleFaulty,
  messageRuleNotice,
  sinkFailing
} from "../../../../src/features/messageRules/alerts.ts"
import { pluginDown } from "../../../../src/features/plugins/alerts.ts"
import { sinkDefaults } from "../../../support/sinkDefaults.ts"
import { openInbox } from "../channels/Inbox.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { freePort } from "../../../support/freePort.ts"
import { eventually } from "../../../support/eventually.ts"
import { Relay } from "../../../support/Relay.ts"
import type { Cause, Scene } from "../Cause.ts"

/** The remote broker starts when the row ends. */
const startBridge = async ({ start, startOther }: Scene) => {
  const port = await freePort()
  const inner = await start((settings) => ({
    ...settings,
    bridges: [{
      ...bridgeDefaults,
      name: "cloud",
      addresses: [`mqtt://127.0.0.1:${port}`],
      queueMessages: 10,
      topics: [{ ...bridgeTopicDefaults, filter: "up" }]
    }]
  }))
  const end = async () => {
    await startOther((settings) => ({ ...settings, listeners: settings.listeners.map((one) => ({ ...one, port })) }))
    for (const order of ["stop", "start"]) await adminCall(inner, "POST", `/api/v1/bridges/cloud/${order}`)
  }
  return { inner, end }
}

/** The rule's sink responds with `status`, and gets one result. */
const startRule = async ({ start }: Scene, status: number, more: Partial<MessageRuleSettings> = {}) => {
  const sink = await openInbox()
  sink.status = status
  const rule = { ...messageRuleDefaults, name: "r", sql: `SELECT payload.n AS n FROM "t"`, sink: "s" }
  const inner = await start((settings) => ({
    ...settings,
    message_rules: [{ ...rule, ...more }],
    sinks: [{ ...sinkDefaults, name: "s", type: "http", url: sink.url }]
  }))
  await (await inner.connect(5)).publish("t", `{"n":1}`, { qos: 1 })
  const correct = () =>
    Effect.runPromise(inner.broker.reload({ ...inner.broker.currentSettings, message_rules: [rule] }))
  return { inner, sink, correct }
}

export const causes: ReadonlyArray<Cause> = [{
  kind: bridgeDown,
  cause: async (scene) => ({ subject: "cloud", message: /^It is not connected: /, end: (await startBridge(scene)).end })
}, {
  kind: bridgeStalled,
  cause: async ({ start, startOther }) => {
    let breaks = true
    const link = await Relay.start((await startOther()).broker.addresses[0]?.port ?? 0, {
      watch: (chunk) => breaks && chunk.includes("picture") && link.cut()
    })
    onTestFinished(() => link.close())
    const topics = [{ ...bridgeTopicDefaults, filter: "up" }]
    const bridge = { ...bridgeDefaults, name: "cloud", addresses: [`mqtt://${link.host}`], topics }
    const times = { answerTimeoutMillis: 1_000, retryMinMillis: 100, retryMaxMillis: 100 }
    const inner = await start((settings) => ({ ...settings, bridges: [{ ...bridge, ...times }] }))
    await (await inner.connect(5)).publish("up", "picture", { qos: 1 })
    await eventually("the bridge has tried twice", () => link.connections > 2)
    return { subject: "cloud", message: /^It makes no progress: \d connections in a row/, end: () => breaks = false }
  }
}, {
  kind: bridgeQueueNearlyFull,
  cause: async (scene) => {
    const { end, inner } = await startBridge(scene)
    const publisher = await inner.connect(5)
    for (let sent = 0; sent < 9; sent++) await publisher.publish("up", "x", { qos: 1 })
    return { subject: "cloud", end }
  }
}, {
  kind: sinkFailing,
  cause: async (scene) => {
    const { sink } = await startRule(scene, 503)
    return { subject: "r", message: /503/, end: () => sink.status = 200 }
  }
}, {
  kind: deadLetters,
  cause: async (scene) => {
    const { inner } = await startRule(scene, 400)
    const end = () => adminCall(inner, "DELETE", "/api/v1/message-rules/r/set-aside")
    return { subject: "r", count: 1, message: /^Its sink has refused 1 result/, end }
  }
}, {
  kind: messageRuleNotice,
  cause: async (scene) => {
    const { correct } = await startRule(scene, 200, { sql: `SELECT payload.l[0] AS n FROM "t"` })
    return { subject: "r", message: /lists count from 1/, end: correct }
  }
}, {
  kind: messageRuleFaulty,
  cause: async (scene) => {
    const { correct, inner: { broker } } = await startRule(scene, 200)
    const added = {
      ...messageRuleDefaults,
      name: "added",
      sql: `SELECT * FROM "t"`,
      sink: "s",
      template: "${a[}"
    }
    await Effect.runPromise(broker.reload({ ...broker.currentSettings, message_rules: [added] }))
    return { subject: "added", end: correct }
  }
}, {
  kind: pluginDown,
  cause: async ({ start }) => {
    let file = ""
    const inner = await start((settings) => {
      const directory = join(settings.node.dataDir, "plugins")
      mkdirSync(directory)
      writeFileSync(file = join(directory, "broken.js"), `throw new Error("the key SESAME is wrong")`)
      return { ...settings, plugins: { ...settings.plugins, directory } }
    })
    const end = () => {
      writeFileSync(file, `export default { api: 1, topics: ["p"], hooks: { onMessage() {} } }`)
      return adminCall(inner, "POST", "/api/v1/plugins/broken/load")
    }
    return {
      subject: "broken",
      message: /^It does not load\. Until it does, the broker refuses new connections, .* all messages\.$/,
      end
    }
  }
}]
