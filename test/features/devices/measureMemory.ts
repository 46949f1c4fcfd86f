// Prints the bytes of RSS for each offline device. scripts/bench/devices.ts runs it with a count and a data directory.
import { Effect } from "effect"
import { join } from "node:path"
import { Broker } from "../../../src/app/Broker.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { neverSeen } from "../../../src/features/devices/DeviceRecord.ts"
import { collectAll } from "../../../src/base/platform/collectGarbage.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"

const [count, dataDir] = [Number(process.argv[2]), process.argv[3] ?? ""]

/** A client id from a packet is a flat string. */
const idOf = (number: number): string => Buffer.from(`meter-${String(number).padStart(8, "0")}`).toString()

/** The allocator returns free pages some seconds after a collection. */
const settledRss = Effect.gen(function* () {
  for (const seconds of [8, 2]) {
    collectAll()
    yield* Effect.sleep(seconds * 1_000)
  }
  return process.memoryUsage.rss()
})

/** Each device of one worker has its own user, address and topic. */
const bytesPerDevice = Effect.gen(function* () {
  const broker = yield* Broker.start({
    ...defaultSettings,
    node: { ...defaultSettings.node, dataDir: join(dataDir, "memory") },
    admin: { ...defaultSettings.admin, socket: "" },
    log: { ...defaultSettings.log, level: "error" },
    http: { ...defaultSettings.http, enabled: false },
    store: { ...defaultSettings.store, durability: "memory" },
    listeners: []
  })
  const [devices, { now }] = [devicesOn(broker), broker.services.scheduler]
  const before = yield* settledRss
  for (let number = 0; number < count; number++) {
    const clientId = idOf(number)
    devices.restore(clientId, {
      ...neverSeen,
      connected_at: now,
      protocol: 4,
      user_name: clientId,
      address: `10.${number >> 16}.${number >> 8 & 255}.${number & 255}`,
      topic: `plant/${clientId}/reading`,
      reason: "the client or the network closed the connection",
      is_established: true
    })
  }
  return ((yield* settledRss) - before) / devices.size
}).pipe(Effect.scoped)

process.stdout.write(String(await Effect.runPromise(bytesPerDevice)))
