// Prints the cost of a watch when a tenth of its devices fail at once. scripts/bench/devices.ts runs it with a count and
// a data directory. The devices have no sockets: the healthy ones sleep, and have just been seen.
import { Effect } from "effect"
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import { Broker } from "../../../src/app/Broker.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { collectAll } from "../../../src/base/platform/collectGarbage.ts"
import { neverSeen } from "../../../src/features/devices/DeviceRecord.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"
import { watchDefaults } from "../../../src/features/devices/settings/watches.ts"
import { WatcherService } from "../../../src/features/devices/watches/WatcherService.ts"
import { jumpClock } from "../../support/jumpClock.ts"

const [count, dataDir] = [Number(process.argv[2]), process.argv[3] ?? ""]
const minute = 60_000

const heapBytes = (): number => {
  collectAll()
  return process.memoryUsage().heapUsed
}

const measure = Effect.gen(function* () {
  const broker = yield* Broker.start({
    ...defaultSettings,
    node: { ...defaultSettings.node, dataDir: mkdtempSync(join(dataDir, "watched-")) },
    admin: { ...defaultSettings.admin, socket: "" },
    log: { ...defaultSettings.log, level: "error" },
    http: { ...defaultSettings.http, enabled: false },
    listeners: [],
    watches: [{ ...watchDefaults, name: "fleet", devices: ["meter-*"], offlineMillis: 2.9 * minute }]
  })
  const watcher = yield* broker.extensions.load(WatcherService)
  const seeAllFrom = (first: number) => {
    const now = broker.services.scheduler.refresh()
    const times = { first_seen_at: now, connected_at: now, disconnected_at: now }
    const record = { ...neverSeen, ...times, protocol: 4, address: "10.0.0.1", cause: "keep_alive_missed" }
    for (let at = first; at < count; at++) devicesOn(broker).restore(`meter-${at}`, { ...record, is_established: true })
  }
  const scan = Effect.gen(function* () {
    jumpClock(broker, minute)
    broker.services.scheduler.refresh()
    const began = performance.now()
    const findings = yield* watcher.findings
    return { findings, millis: performance.now() - began }
  })
  const before = heapBytes()
  seeAllFrom(0)
  yield* scan
  const quiet = yield* scan
  seeAllFrom(count / 10)
  const { findings, millis } = yield* scan
  const failed = findings.map((one) => one.count)
  return { quietMillis: quiet.millis, outageMillis: millis, failed, bytes: heapBytes() - before }
}).pipe(Effect.scoped)

process.stdout.write(JSON.stringify(await Effect.runPromise(measure)))
