// When the monitor runs which check. It has a real wheel and a real log here, and a clock that the test moves.
import { assert, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { onTestFinished } from "vitest"
import type { AlertCheck } from "../../../src/manage/health/AlertCheck.ts"
import { AlertMonitor } from "../../../src/manage/health/AlertMonitor.ts"
import type { AlertKind, Severity } from "../../../src/metrics/AlertKind.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { defect } from "../../../src/metrics/generalAlerts.ts"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { type Timed, TimerWheel } from "../../../src/base/otp/TimerWheel.ts"

const kindOf = (name: string, severity: Severity = "warning"): AlertKind => ({
  ...defect,
  name,
  severity,
  ends: "check"
})

/** A plain check that counts its runs. */
const counting = (kind: AlertKind) => {
  const check = {
    kinds: [kind],
    runs: 0,
    isFound: false,
    find: () => {
      check.runs++
      return check.isFound ? [{ kind, subject: "s", message: "found" }] : []
    }
  }
  return check
}

const startMonitor = async (...checks: ReadonlyArray<AlertCheck>) => {
  let now = 0
  const scheduler = new Scheduler(() => now)
  const wheel = new TimerWheel<Timed>(100, 4096, now)
  const [log, counters] = [new EventLog(() => {}, () => now, 0), new Counters()]
  const node = { isClosing: false, extensions: { uncheckedKinds: [] }, services: { counters, log, scheduler, wheel } }
  const monitor = new AlertMonitor(node)
  monitor.add(node, checks)
  const scope = Scope.makeUnsafe()
  onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  await Effect.runPromise(Scope.provide(monitor.start(), scope))
  /** Lets the seconds pass, and waits for the scans that they begin. */
  const pass = async (seconds: number, eachSecond = () => {}) => {
    for (let left = seconds; left > 0; left--) {
      do await new Promise((resume) => setImmediate(resume))
      while (scheduler.busy)
      now += 1_000
      eachSecond()
      scheduler.refresh()
      wheel.advance(now, (timed) => timed.onTimer())
    }
  }
  const wakesWithin = (millis: number) => wheel.sleep(now + millis, ({ neededAt = 0 }) => neededAt) < now + millis
  const active = () => log.alerts.active.map(({ kind }) => kind.name)
  return { monitor, node, log, counters, pass, wakesWithin, active }
}

it("an idle node does not wake for it, and runs a critical check on each quiet beat and the others once a minute", async () => {
  const [critical, other] = [counting(kindOf("a", "critical")), counting(kindOf("b"))]
  const { active, pass, wakesWithin } = await startMonitor(critical, other)
  await pass(600, () => assert.isFalse(wakesWithin(60_000)))
  assert.deepStrictEqual([critical.runs, other.runs], [121, 11])
  critical.isFound = true
  await pass(5)
  assert.deepStrictEqual(active(), ["a"])
})

it("runs the checks every ten seconds with traffic, or with an alert that is not informational", async () => {
  const [warning, info] = [counting(kindOf("a")), counting(kindOf("b", "info"))]
  const { counters, pass } = await startMonitor(warning, info)
  const runsInTwoMinutes = async (eachSecond?: () => void) => {
    await pass(120, eachSecond)
    const before = warning.runs
    await pass(120, eachSecond)
    return warning.runs - before
  }
  assert.strictEqual(await runsInTwoMinutes(() => void counters.messages_received_qos0_total++), 12)
  info.isFound = true
  assert.strictEqual(await runsInTwoMinutes(), 2)
  warning.isFound = true
  assert.strictEqual(await runsInTwoMinutes(), 12)
})

it("a warning in the log brings the next round forward, and a flood of them to one a second", async () => {
  const kind = kindOf("a")
  const check = counting(kind)
  const { active, log, pass, wakesWithin } = await startMonitor(check)
  await pass(2)
  check.isFound = true
  log.warning("something", {}, kind)
  assert.isTrue(wakesWithin(1_000))
  await pass(1)
  assert.deepStrictEqual(active(), ["a"])
  const before = check.runs
  await pass(10, () => {
    for (let line = 0; line < 1_000; line++) log.warning("something", {}, kind)
  })
  assert.strictEqual(check.runs - before, 10)
})

it("scans less often the more there is to scan, also for requests", async () => {
  const scanOf = (steps: number) => {
    const check = {
      kinds: [],
      runs: 0,
      *scan() {
        check.runs++
        for (let left = steps; left > 0; left -= 100) yield 100
        return []
      }
    }
    return check
  }
  const [small, large] = [scanOf(1_000), scanOf(1_000_000)]
  const { monitor, pass } = await startMonitor(small, large)
  await pass(1_210)
  assert.deepStrictEqual([small.runs, large.runs], [21, 3])
  for (let request = 0; request < 3; request++) await Effect.runPromise(monitor.look)
  assert.deepStrictEqual([small.runs, large.runs], [24, 3])
})

it("a check that throws or hangs is a defect, keeps its alerts, and stops no other", async () => {
  const [broken, last] = [counting(kindOf("broken")), counting(kindOf("last"))]
  let probes = 0
  const hanging = { kinds: [kindOf("hanging")], probe: () => Effect.andThen(Effect.sync(() => probes++), Effect.never) }
  broken.isFound = true
  const { active, log, monitor, pass } = await startMonitor(hanging, broken, last)
  broken.find = () => assert.fail("a bug")
  monitor.afterRound.listen(() => assert.fail("another bug"))
  last.isFound = true
  await Effect.runPromise(monitor.look)
  assert.sameMembers(active(), ["broken", "defect", "last"])
  await pass(310)
  assert.strictEqual(probes, 1)
  assert.includeMembers(log.lastLines.all.map(({ fields }) => fields["kinds"]), ["broken", "hanging"])
})

it("finds nothing while the broker stops, because that closes its own links", async () => {
  const check = counting(kindOf("a", "critical"))
  const { active, monitor, node, pass } = await startMonitor(check)
  node.isClosing = check.isFound = true
  await pass(60)
  await Effect.runPromise(monitor.look)
  assert.deepStrictEqual(active(), [])
})

it("runs a probe on each quiet beat on which it is due, and does not wake for it", async () => {
  let [runs, isDue] = [0, false]
  const probe = () => Effect.sync(() => void runs++).pipe(Effect.as([]))
  const { pass, wakesWithin } = await startMonitor({ kinds: [kindOf("a")], probe, isDue: () => isDue })
  await pass(21)
  assert.strictEqual(runs, 1)
  isDue = true
  await pass(21, () => assert.isFalse(wakesWithin(60_000)))
  assert.strictEqual(runs, 5)
})
