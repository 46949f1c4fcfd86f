// Alerts in the store: crashes, restarts, wrong clocks, a store that fails, and the number of writes.
import { Effect, Logger } from "effect"
import { mkdirSync, renameSync } from "node:fs"
import { join } from "node:path"
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest"
import { regroupStores } from "../../../src/app/regroupStores.ts"
import { activeRows, alertRow } from "../../../src/manage/health/alertRows.ts"
import { StoredAlerts } from "../../../src/features/alerts/StoredAlerts.ts"
import { Alerts, maxEnded } from "../../../src/metrics/Alerts.ts"
import { defect } from "../../../src/metrics/generalAlerts.ts"
import { queueFull } from "../../../src/broker/session/alerts.ts"
import { storeFailing } from "../../../src/store/alerts.ts"
import { storeFailure } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { alertRecordKind } from "../../../src/store/StoredState.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { alertKinds } from "../../../src/app/alertKinds.ts"

it("a regrouping keeps a loss that no member has taken", async () => {
  const first = await startInnerBroker()
  onTestFinished(first.stop)
  const settings = first.broker.currentSettings
  const { dataDir, name } = settings.node
  first.broker.services.log.alerts.report(queueFull, "untaken", "full", 3)
  await Effect.runPromise(first.broker.shutdown)
  await first.end()
  mkdirSync(join(dataDir, "worker-2"))
  renameSync(join(dataDir, "store.sqlite"), join(dataDir, "worker-2", "store.sqlite"))
  const { take } = Alerts.prototype
  const takers: Array<Alerts> = []
  const refusing = vi.spyOn(Alerts.prototype, "take").mockImplementation(function (alert) {
    if (alert.subject === "untaken") takers.push(this)
    if (alert.subject === "untaken" && takers[0] !== this) throw new Error("the hand-over fails")
    take.call(this, alert)
  })
  const regrouping = {
    leaving: [{ worker: 2, name, nextName: name }],
    staying: [{ worker: 1, name: "first@test", nextName: "first@test" }]
  }
  await Effect.runPromise(Effect.provide(regroupStores(settings, regrouping), Logger.layer([])))
    .finally(() => refusing.mockRestore())
  const second = await startInnerBroker(() => ({ ...settings, node: { ...settings.node, name: "first@test" } }))
  onTestFinished(second.stop)
  expect(activeRows(second.broker).filter(({ subject }) => subject === "untaken")).toMatchObject([{ count: 3 }])
})

describe("a broker", () => {
  let node: DurableBroker
  afterEach(() => node.stop())
  const start = async (openEngine?) => {
    const settings = { "http.enabled": "false", "listeners.ws.enabled": "false" }
    node = await new DurableBroker(fromToml("queue.capacity = 2", settings), openEngine).start()
  }
  const losses = () => activeRows(node.broker).filter((row) => row.needs_acknowledgement)
  const committed = () => {
    const { journal } = node.broker.services
    return Effect.runPromise(awaitBatch(journal, journal.barrier()))
  }
  const overflow = async (messages: number) => {
    const meter = await node.durable(5, "meter")
    await meter.subscribe("t", 1)
    await meter.disconnect()
    const publisher = await node.connect(5, { clientId: "publisher" })
    for (let count = 0; count < messages; count++) await publisher.publish("t", "x", { qos: 1 })
  }

  it("has a loss on disk with the drop, and keeps it until it is acknowledged", async () => {
    await start()
    await overflow(3)
    // The drop can follow the PUBACK by one commit. Until then, the store has all three messages.
    await committed()
    const [before] = losses()
    await node.crash()
    expect(losses()).toEqual([before])
    expect(before).toMatchObject({ kind: "queue_full", subject: "meter", client_id: "meter", count: 1 })

    node.broker.services.log.alerts.report(queueFull, "meter", "more", 4)
    await node.restart()
    expect(losses()).toMatchObject([{ id: before.id, started_at: before.started_at, count: 5 }])

    await adminCall(node, "POST", "/api/v1/alerts/acknowledge", { alerts: [{ id: before.id, count: 3 }] })
    await node.crash()
    expect(losses()).toMatchObject([{ subject: "meter", count: 2 }])
    const { alerts } = (await adminCall(node, "GET", "/api/v1/alerts/history?kind=queue_full")).body
    expect(alerts).toMatchObject([{ id: before.id, count: 3, acknowledged_by: "ctl" }])

    await adminCall(node, "DELETE", "/api/v1/alerts/history")
    await node.crash()
    expect([node.broker.services.log.alerts.ended.length, losses().length]).toEqual([0, 1])
  })

  it("names each lost message after a crash, not only the first ones", async () => {
    await start()
    // Neither the age of this alert nor the size of the further loss makes its count due.
    node.broker.services.log.alerts.report(queueFull, "meter", "earlier", 1_000).startedAt -= 86_400_000
    await committed()
    await overflow(22)
    await committed()
    expect(losses()).toMatchObject([{ count: 1_020 }])
    await node.crash()
    expect(losses()).toMatchObject([{ count: 1_020 }])
  })

  it("stores a loss when its store takes changes again, and while it is full", async () => {
    const memory = await Effect.runPromise(Effect.scoped(openMemory))
    let isBroken = false
    const commit = (...given) => isBroken ? Effect.fail(storeFailure("other", "broken")) : memory.commit(...given)
    await start(Effect.succeed(engineWith(memory, { commit })))
    const { counters, journal, log } = node.broker.services
    isBroken = true
    log.alerts.report(queueFull, "meter", "first")
    await eventually("a commit fails", () => counters.store_failures_total > 0)
    journal.admission.isOverQuota = true
    log.alerts.report(queueFull, "valve", "second")
    expect(losses()).toHaveLength(2)
    const last = journal.batch
    isBroken = false
    await eventually("both are committed", () => journal.committed >= last)
    await node.crash()
    expect(losses().map(({ subject }) => subject).sort()).toEqual(["meter", "valve"])
  })

  it("shows the kinds of a later release, and reports a record that it cannot read", async () => {
    await start()
    const times = { started_at: 1e12, last_at: 1e12 + 5, ended_at: null }
    const later = { id: "a1", kind: "later", subject: "s", ...times, count: 7, detail: "d", severity: "error" }
    const { journal } = node.broker.services
    journal.putRecord(alertRecordKind, "a1", Buffer.from(JSON.stringify({ ...later, title: "Later", is_loss: true })))
    journal.putRecord(alertRecordKind, "a2", Buffer.from("{"))
    await committed()
    await node.restart()
    await node.restart()
    expect(losses()).toMatchObject([{ kind: "later", title: "Later", count: 7, ...times }])
    expect(node.broker.losses).toMatchObject({ isLocked: false, all: [{ key: [alertRecordKind, "a2"] }] })
    const { body } = await adminCall(node, "POST", "/api/v1/alerts/acknowledge", { kind: "later" })
    expect(body.acknowledged).toHaveLength(1)
    expect(alertRow(node.broker, node.broker.services.log.alerts.ended.find(({ id }) => id === "a1"))).toMatchObject({
      started_at: times.started_at
    })
  })
})

describe("the records", () => {
  const [minute, day] = [60_000, 86_400_000]
  const abandonedSessions = { ...defect, severity: "info", ends: day } as const
  const epoch = Date.UTC(2030, 0, 1)

  /** One run of a node on `records`. `behind` is the lead of the system clock. */
  const run = async (
    records: Map<string, Uint8Array>,
    { behind = 0, early = () => {} }: { behind?: number; early?: (alerts: Alerts) => void } = {}
  ) => {
    const state = { now: epoch, behind, writes: 0, commits: new Set<number>() }
    const clock = {
      now: () => state.now,
      toSystemTime: (time) => time + state.behind,
      fromSystemTime: (time) => time - state.behind,
      get isSystemSet() {
        return state.now + state.behind > epoch / 2
      }
    }
    let beforeBatch
    let isAnnounced = false
    const change = (key, value?) => {
      state.writes++
      state.commits.add(state.now)
      if (value === undefined) records.delete(key)
      else records.set(key, value)
    }
    const journal = {
      enabled: true,
      admission: { storesLazyRecords: true },
      announce: () => isAnnounced = true,
      beforeBatch: (listener) => beforeBatch = listener,
      putRecordLazily: (_kind, key, value) => change(key, value),
      deleteRecordLazily: (_kind, key) => change(key)
    }
    const readRecords = (kind, after) =>
      Effect.succeed(after === "" ? Array.from(records, ([key, value]) => ({ kind, key, value })) : [])
    const alerts = new Alerts(clock.now)
    early(alerts)
    const stored = await Effect.runPromise(
      StoredAlerts.restore(alerts, { engine: { readRecords }, journal }, clock, alertKinds)
    )
    const commit = () => {
      isAnnounced = false
      beforeBatch(false)
    }
    /** Nothing else uses the store meanwhile. */
    const pass = (millis: number) => {
      if (isAnnounced) commit()
      state.now += millis
      alerts.settle()
      stored.saveDue()
    }
    return { alerts, state, commit, pass, stop: () => beforeBatch(true) }
  }
  const contentOf = (records: Map<string, Uint8Array>) =>
    Array.from(records.values(), (value) => JSON.parse(Buffer.from(value).toString()))

  it("cost a lasting alert next to nothing", async () => {
    const commitsOnSecondDay = async (cause: (alerts: Alerts, minutes: number) => void) => {
      const { alerts, pass, state } = await run(new Map())
      for (let minutes = 0; minutes < 2 * 24 * 60; minutes++) {
        if (minutes === 24 * 60) state.commits.clear()
        cause(alerts, minutes)
        pass(minute)
      }
      return state.commits.size
    }
    const found = (count) => [{ kind: storeFailing, subject: "", message: `${count}`, count }]
    expect(await commitsOnSecondDay((alerts, at) => alerts.update([storeFailing], found(at)))).toBe(0)
    expect(await commitsOnSecondDay((alerts) => alerts.report(abandonedSessions, "", "full"))).toBeLessThanOrEqual(2)
    const stranger = { ...abandonedSessions, ends: minute }
    expect(await commitsOnSecondDay((alerts, at) => alerts.report(stranger, `${at}`, "wrong"))).toBeLessThanOrEqual(2)
    const flapping = (alerts, at) => alerts.update([storeFailing], at % 2 === 0 ? found(1) : [])
    expect(await commitsOnSecondDay(flapping)).toBeLessThanOrEqual(25)
    const losing = (alerts, at) => alerts.report(queueFull, `meter-${at % 20}`, "full")
    expect(await commitsOnSecondDay(losing)).toBeLessThanOrEqual(24 * 20)
  })

  it("have the count of a burst within seconds", async () => {
    const records = new Map()
    const { alerts, pass } = await run(records)
    for (let round = 0; round < 5; round++) {
      alerts.report(queueFull, "meter", "full", 1_000)
      pass(10_000)
    }
    pass(10_000)
    expect(contentOf(records)).toMatchObject([{ count: 5_000 }])
  })

  it("have the count of a later burst after the next round", async () => {
    const records = new Map()
    const { alerts, pass } = await run(records)
    alerts.report(queueFull, "meter", "full", 100_000)
    pass(day)
    alerts.report(queueFull, "meter", "full")
    pass(10_000)
    alerts.report(queueFull, "meter", "full", 100)
    pass(10_000)
    expect(contentOf(records)).toMatchObject([{ count: 100_101 }])
  })

  it("add a bounded number of counts to the commits of a flood, and leave no alert behind", async () => {
    const records = new Map()
    const { alerts, commit, state } = await run(records)
    for (let millis = 0; millis < 2_000; millis++) {
      for (let meter = 0; meter < 100; meter++) alerts.report(queueFull, `meter-${meter}`, "full")
      state.now++
      commit()
    }
    expect(state.writes).toBeLessThanOrEqual(100 + 3 * 500)
    expect(Math.min(...contentOf(records).map(({ count }) => count))).toBeGreaterThan(1_750)
  })

  it("add few counts to the commits of queues that stay full, and none is 100 behind", async () => {
    const records = new Map()
    const { alerts, commit, state } = await run(records)
    const [queues, messages] = [30, 2_000]
    for (let sent = 1; sent <= messages; sent++) {
      for (let app = 0; app < queues; app++) alerts.report(queueFull, `app-${app}`, "full")
      state.now += 3_000
      commit()
      expect(Math.min(...contentOf(records).map(({ count }) => count))).toBeGreaterThan(sent - 100)
    }
    expect(state.writes).toBeLessThan(queues * messages / 50)
  })

  it("have the count of each rare loss with its commit, also after frequent ones", async () => {
    const records = new Map()
    const { alerts, commit, state } = await run(records)
    const lose = (afterMillis: number) => {
      state.now += afterMillis
      const { count } = alerts.report(queueFull, "meter", "full")
      commit()
      return count
    }
    for (let sent = 0; sent < 1_000; sent++) lose(10)
    for (let sent = 0; sent < 200; sent++) expect(lose(minute)).toBe(contentOf(records)[0].count)
  })

  it("do not bring back an alert that another member has taken", async () => {
    const records = new Map()
    const { alerts, commit } = await run(records)
    alerts.report(queueFull, "meter", "full")
    commit()
    alerts.remove(alerts.report(queueFull, "meter", "full"))
    commit()
    commit()
    expect(contentOf(records)).toEqual([])
  })

  it.for([["is not set", -epoch], ["is a year ahead", 365 * day], ["is a day behind", -day]] as const)(
    "keep their times if the clock %s at the next start",
    async ([, behind]) => {
      const records = new Map()
      const first = await run(records)
      first.alerts.report(queueFull, "meter", "full")
      first.pass(minute)
      first.alerts.acknowledge(first.alerts.report(queueFull, "valve", "full"), "ctl")
      first.stop()
      const before = contentOf(records)
      const second = await run(records, { behind })
      second.pass(minute)
      second.alerts.report(queueFull, "meter", "full")
      second.pass(minute)
      // The clock is set. The broker was down for a week.
      second.state.behind = 7 * day
      second.stop()
      expect(contentOf(records)).toEqual([{ ...before[0], count: 2, last_at: epoch + 7 * day + minute }, before[1]])
    }
  )

  it("merge with the alerts of the start, and end if no check finds them again", async () => {
    const records = new Map()
    const first = await run(records)
    const { id } = first.alerts.report(queueFull, "meter", "before", 3)
    first.alerts.update([storeFailing], [{ kind: storeFailing, subject: "", message: "m" }])
    first.stop()
    const second = await run(records, { early: (alerts) => alerts.report(queueFull, "meter", "at the start", 2) })
    expect(second.alerts.active).toHaveLength(2)
    second.pass(5 * minute)
    expect(second.alerts.active).toMatchObject([{ id, count: 5, detail: "at the start" }])
    expect(contentOf(records)).toMatchObject([{ id, count: 5 }, { ended_at: epoch + 5 * minute }])
  })

  it("are bounded, and a frequent kind displaces no other", async () => {
    const records = new Map()
    const { alerts, pass, stop } = await run(records)
    alerts.acknowledge(alerts.report(queueFull, "meter", "full"), "ctl")
    for (let count = 0; count < 3 * maxEnded; count++) {
      alerts.resolve(defect, alerts.report(defect, `${count}`, "").subject)
      if (count % 250 === 0) pass(day)
      expect(records.size).toBeLessThanOrEqual(maxEnded + 100)
    }
    stop()
    expect(records.size).toBe(maxEnded)
    expect((await run(records)).alerts.ended[0]).toMatchObject({ kind: queueFull })
  })
})
