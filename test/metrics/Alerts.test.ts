// The active alerts of a node and their history: bounds, flapping and acknowledgements.
import { assert, it } from "@effect/vitest"
import type { AlertKind } from "../../src/metrics/AlertKind.ts"
import { Alerts, flappingMillis, maxEnded } from "../../src/metrics/Alerts.ts"
import { maxSubjects, otherSubjects } from "../../src/metrics/AlertSlots.ts"
import { defect } from "../../src/metrics/generalAlerts.ts"
import { sessionIdOf, shownClient } from "../../src/config/sessionIds.ts"
import type { TenantKey } from "../../src/config/tenantNames.ts"
import { sumOf } from "../../src/base/std/collections.ts"

const event: AlertKind = { ...defect, name: "event", ends: 1_000 }
const loss: AlertKind = { ...defect, name: "loss", ends: "acknowledgement" }
const condition: AlertKind = { ...defect, name: "condition", ends: "check" }

const newAlerts = () => {
  let now = 0
  const alerts = new Alerts(() => now)
  const changes: Array<string> = []
  alerts.changed.listen(({ endedAt, subject }) => changes.push(`${endedAt === undefined ? "+" : "-"}${subject}`))
  const pass = (millis: number) => {
    now += millis
    alerts.settle()
  }
  const find = (...subjects: ReadonlyArray<string>) =>
    alerts.update([condition], subjects.map((subject) => ({ kind: condition, subject, message: "found", count: 7 })))
  return { alerts, changes, pass, find }
}

it("events of one subject are one alert, which ends when they have stopped", () => {
  const { alerts, changes, pass } = newAlerts()
  alerts.report(event, "a", "first")
  pass(999)
  alerts.report(event, "a", "last", 4)
  pass(999)
  assert.deepStrictEqual(changes, ["+a"])
  pass(1)
  assert.deepStrictEqual(changes, ["+a", "-a"])
  assert.deepInclude(alerts.ended[0], { count: 5, detail: "last", startedAt: 0, lastAt: 999, endedAt: 1_999 })
})

it("a check replaces its count, and ends only what it no longer finds of its own kinds", () => {
  const { alerts, changes, find } = newAlerts()
  alerts.report(loss, "lost", "")
  find("a", "b")
  find("b")
  assert.deepStrictEqual(changes, ["+lost", "+a", "+b", "-a"])
  assert.deepStrictEqual(alerts.active.map(({ count }) => count), [1, 7])
})

it("a flapping alert is one entry of the history, and a later one is new", () => {
  const { alerts, find, pass } = newAlerts()
  for (let round = 0; round < 50; round++) {
    find("a")
    find()
    pass(flappingMillis)
  }
  assert.deepStrictEqual(alerts.ended.map(({ startedAt }) => startedAt), [0])
  pass(1)
  find("a")
  assert.notStrictEqual(alerts.active[0]?.id, alerts.ended[0]?.id)
})

it("a loss stays until it is acknowledged, and then the next one is new", () => {
  const { alerts, pass } = newAlerts()
  const first = alerts.report(loss, "a", "", 10)
  pass(365 * 86_400_000)
  assert.deepStrictEqual(alerts.active, [first])
  alerts.acknowledge(first, "ann")
  const next = alerts.report(loss, "a", "")
  assert.deepStrictEqual([next.count, first.count, first.acknowledgedBy, alerts.ended], [1, 10, "ann", [first]])
})

it("an acknowledgement covers only the losses that the operator has seen", () => {
  const { alerts } = newAlerts()
  alerts.acknowledge(alerts.report(loss, "a", "", 10), "ann", 4)
  assert.deepStrictEqual([alerts.ended, alerts.active].map(([one]) => one?.count), [4, 6])
})

it("subjects above the limit share one alert, so no event is uncounted, and other kinds keep their room", () => {
  const { alerts, find } = newAlerts()
  const subjects = Array.from({ length: 5_000 }, (_, index) => `device-${index}`)
  for (const subject of subjects) alerts.report(loss, subject, "", 2)
  for (let round = 0; round < 2; round++) find(...subjects)
  for (const [kind, each] of [[loss, 2], [condition, 7]] as const) {
    const ofKind = alerts.active.filter((one) => one.kind === kind)
    assert.deepStrictEqual([ofKind.length, ofKind.at(-1)?.subject], [maxSubjects + 1, otherSubjects])
    assert.strictEqual(sumOf(ofKind, ({ count }) => count), each * subjects.length)
  }
})

it.each([7, 250, 256, 300])(
  "a client id of %i characters has one alert in each tenant, which nobody imitates",
  (length) => {
    const { alerts } = newAlerts()
    const id = "x".repeat(length)
    const clients = [
      sessionIdOf(id, "acme@1" as TenantKey),
      sessionIdOf(id, "b c@1" as TenantKey),
      `${id} (tenant b c)`
    ]
    for (const client of [...clients, ...clients]) alerts.reportOfClient(loss, client, "")
    assert.deepStrictEqual(alerts.active.map(({ count }) => count), [2, 2, 2])
    // A tenant sees an alert only if these two agree.
    for (const { clientId = "", subject } of alerts.active.slice(0, 2)) {
      assert.strictEqual(
        subject,
        shownClient(clientId)
      )
    }
  }
)

it("a long client id is cut off wherever an alert keeps it", () => {
  const { alerts } = newAlerts()
  const clientId = `x${"😀".repeat(10_000)}`
  for (let round = 0; round < 2; round++) {
    alerts.reportOfClient(loss, clientId, "")
    alerts.update([condition], [{ kind: condition, subject: clientId, clientId, message: "" }])
  }
  assert.lengthOf(alerts.active, 2)
  for (const text of alerts.active.flatMap((one) => [one.subject, one.clientId ?? ""])) {
    assert.isTrue(text.length > 256 && text.length < 300 && text.isWellFormed(), String(text.length))
  }
})

it("the history is bounded, and a flood of one kind displaces no acknowledged loss", () => {
  const { alerts, pass } = newAlerts()
  for (let index = 0; index < 20; index++) alerts.acknowledge(alerts.report(loss, `client-${index}`, ""), "ann")
  for (let index = 0; index < 3 * maxEnded; index++) {
    alerts.report(event, `stranger-${index}`, "")
    pass(1_000)
  }
  assert.lengthOf(alerts.ended, maxEnded)
  assert.lengthOf(alerts.ended.filter(({ kind }) => kind === loss), 20)
  assert.strictEqual(alerts.ended.at(-1)?.subject, `stranger-${3 * maxEnded - 1}`)
})
