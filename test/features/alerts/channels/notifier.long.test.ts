// The notifier of a single broker, with a real webhook. The tests move the broker's clock.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Latch } from "effect"
import { renameSync } from "node:fs"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import type { Settings } from "../../../../src/config/Settings.ts"
import type { ChannelSettings } from "../../../../src/features/alerts/settings/channels.ts"
import { defect } from "../../../../src/metrics/generalAlerts.ts"
import { queueFull } from "../../../../src/broker/session/alerts.ts"
import { eventually } from "../../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { hurryUntil, openInbox, skip } from "./Inbox.ts"
import { NotifierService } from "../../../../src/features/alerts/channels/NotifierService.ts"

const start = async (channels: ReadonlyArray<ChannelSettings>, change = (same: Settings) => same) => {
  const inner = await startInnerBroker((settings) => change({ ...settings, channels }))
  onTestFinished(inner.stop)
  return inner
}

const alertsOf = ({ broker }: InnerBroker) => broker.services.log.alerts
const statusOf = ({ broker }: InnerBroker, name = "ops") =>
  broker.extensions.get(NotifierService)?.list().find((one) => one.name === name)

const restart = async (inner: InnerBroker, channels: ReadonlyArray<ChannelSettings>) => {
  await Effect.runPromise(inner.broker.shutdown)
  await inner.end()
  return start(channels, (settings) => ({ ...settings, node: inner.broker.currentSettings.node }))
}

describe("the notifier", () => {
  it("is not loaded without a channel, and gives a new channel the active alerts", async () => {
    const [inbox, inner] = [await openInbox(), await start([])]
    alertsOf(inner).report(queueFull, "meter", "a limit")
    assert.isUndefined(inner.broker.extensions.get(NotifierService))
    await Effect.runPromise(inner.broker.reload({ ...inner.broker.currentSettings, channels: [inbox.channel()] }))
    await hurryUntil("a notification", () => inbox.received.length > 0, inner)
    assert.deepStrictEqual(inbox.lines(), ["+queue_full meter"])
  })

  it("makes one notification of 5,000 devices that fail together", async () => {
    const inbox = await openInbox()
    const inner = await start([inbox.channel()])
    for (let device = 0; device < 5_000; device++) alertsOf(inner).report(queueFull, `meter-${device}`, "a limit")
    await hurryUntil("a notification", () => statusOf(inner)?.sent === 1, inner)
    assert.strictEqual(inbox.received[0]?.began.reduce((sum, { count }) => sum + count, 0), 5_000)
    assert.strictEqual(statusOf(inner)?.waiting, 0)
    assert.include(JSON.stringify(inner.broker.extensions.metrics()), `{"channel":"ops"},"value":1`)
  })

  it("tells of a store that cannot write, and of its repair", async () => {
    const inbox = await openInbox()
    const inner = await start([inbox.channel("ops", { kinds: ["store_failing"] })], (settings) => ({
      ...settings,
      node: { ...settings.node, name: "a" },
      store: { ...settings.store, retryIntervalMillis: 100, refuseAfterMillis: 1_000 }
    }))
    const file = join(inner.broker.currentSettings.node.dataDir, "store.sqlite")
    renameSync(file, `${file}.moved`)
    await hurryUntil("the begin", () => inbox.received.length === 1, inner)
    renameSync(`${file}.moved`, file)
    await hurryUntil("the end", () => inbox.received.length === 2, inner)
    assert.deepStrictEqual(inbox.lines(), ["+store_failing a", "-store_failing a"])
  })

  it("starts and sends while the store responds to nothing", async () => {
    const [inbox, inner] = [await openInbox(), await start([])]
    const engine = inner.broker.engine ?? assert.fail("no store")
    const { commit, readRecords } = engine
    const repaired = Latch.makeUnsafe()
    Object.assign(engine, {
      commit: (...given: Parameters<typeof commit>) =>
        repaired.whenOpen(Effect.suspend(() => commit.apply(engine, given))),
      readRecords: (...given: Parameters<typeof readRecords>) =>
        repaired.whenOpen(Effect.suspend(() => readRecords.apply(engine, given)))
    })
    await Effect.runPromise(inner.broker.reload({ ...inner.broker.currentSettings, channels: [inbox.channel()] }))
    assert.include(inner.lines.join(), "the store does not say what the channels were told")
    alertsOf(inner).report(queueFull, "meter", "a limit")
    await hurryUntil("a notification", () => inbox.received.length > 0, inner)
    repaired.openUnsafe()
    assert.deepStrictEqual(inbox.lines(), ["+queue_full meter"])
  })

  it("sends to the other channels while one hangs", async () => {
    const [hanging, inbox] = [await openInbox(), await openInbox()]
    hanging.status = "hang"
    const inner = await start([hanging.channel("first"), inbox.channel()], (settings) => ({
      ...settings,
      node: { ...settings.node, shutdownTimeoutMillis: 100 }
    }))
    alertsOf(inner).report(queueFull, "one", "a limit")
    await hurryUntil("the first", () => inbox.received.length === 1 && hanging.attempts > 0, inner)
    alertsOf(inner).report(queueFull, "two", "a limit")
    await hurryUntil("the second", () => inbox.received.length === 2, inner)
    assert.deepStrictEqual(inbox.lines(), ["+queue_full one", "+queue_full two"])
  })

  it("reports a failing channel on the others, and tells it later what it has missed", async () => {
    const [failing, inbox] = [await openInbox(), await openInbox()]
    failing.status = 503
    const inner = await start([failing.channel("chat"), inbox.channel("ops", { kinds: ["channel_failing"] })])
    alertsOf(inner).acknowledge(alertsOf(inner).report(queueFull, "meter", "a limit"), "test")
    await hurryUntil("the failure", () => inbox.received.length === 1, inner)
    assert.include(statusOf(inner, "chat")?.error, "503")
    failing.status = 200
    await hurryUntil("its end", () => inbox.received.length === 2, inner)
    assert.deepStrictEqual(inbox.lines(), ["+channel_failing chat", "-channel_failing chat"])
    assert.deepStrictEqual(failing.lines(), ["+queue_full meter -queue_full meter"])
  })

  it("sends what waits before a stop, and repeats no begin after the start", async () => {
    const inbox = await openInbox()
    const first = await start([inbox.channel()])
    alertsOf(first).report(defect, "part", "a crash")
    const second = await restart(first, [inbox.channel()])
    assert.deepStrictEqual(inbox.lines(), ["+defect part"])
    alertsOf(second).report(defect, "part", "a crash")
    skip(120_000, second)
    alertsOf(second).resolve(defect, "part")
    await hurryUntil("the end", () => inbox.received.length === 2, second)
    assert.deepStrictEqual(inbox.lines(), ["+defect part", "-defect part"])
    assert.strictEqual(inbox.received[1]?.ended[0]?.id, inbox.received[0]?.began[0]?.id)
  })

  it("loses neither begin nor end if the channel is down until a restart", async () => {
    const inbox = await openInbox()
    inbox.status = 503
    const first = await start([inbox.channel()])
    alertsOf(first).acknowledge(alertsOf(first).report(queueFull, "meter", "a limit"), "test")
    const second = await restart(first, [inbox.channel()])
    inbox.status = 200
    await hurryUntil("both", () => inbox.lines().join(" ").includes("-queue_full"), second)
    assert.strictEqual(inbox.lines().join(" "), "+queue_full meter -queue_full meter")
  })

  it("sends what waits when the broker ends without a shutdown", async () => {
    const inbox = await openInbox()
    const inner = await start([inbox.channel()])
    alertsOf(inner).report(defect, "part", "a crash")
    await inner.end()
    await eventually("the notification", () => inbox.received.length > 0)
    assert.deepStrictEqual(inbox.lines(), ["+defect part"])
  })
})
