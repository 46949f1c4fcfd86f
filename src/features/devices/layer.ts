// Restores the devices of a node, and follows their connections.
import { Context, Effect, Latch, Layer } from "effect"
import { inSlices } from "../../base/otp/inSlices.ts"
import { KnownDevices } from "../../manage/clients/KnownDevices.ts"
import { addHooks } from "../../manage/feature/Extension.ts"
import { observe } from "../../manage/feature/observe.ts"
import { parts } from "../../manage/feature/parts.ts"
import { recordState, watchedTopicsKind, watchStateKind } from "../../store/StoredState.ts"
import { deviceLabelKind } from "./DeviceLabel.ts"
import { Devices } from "./Devices.ts"
import { DevicesService } from "./DevicesService.ts"
import { maintenanceSince } from "./state/maintenance.ts"
import { StoredDevices } from "./StoredDevices.ts"
import { followStates } from "./timeline/followStates.ts"
import { DeviceTraffic } from "./traffic/DeviceTraffic.ts"
import { TrafficService } from "./traffic/TrafficService.ts"

const sweepCode = Effect.promise(() => import("./removal/sweepDevices.ts"))

export const layer = Layer.effectContext(Effect.gen(function* () {
  const node = yield* parts(
    "builtIn",
    "counters",
    "engine",
    "journal",
    "live",
    "log",
    "losses",
    "scheduler",
    "sessions",
    "stoppedAt",
    "tenants"
  )
  const devices = new Devices(node, node.builtIn.records.of(deviceLabelKind))
  const traffic = new DeviceTraffic(node, devices)
  yield* observe({
    connectionAccepted: (connection) => devices.connected(connection),
    connectionEnded: (connection, because, reason) => {
      // Afterwards the list no longer knows the login of the connection.
      traffic.book(connection)
      devices.disconnected(connection, because, reason)
    }
  })
  devices.maintenance.set((clientId) => maintenanceSince(node, clientId))
  const stored = new StoredDevices(devices, node, node, node.stoppedAt)
  yield* stored.state.restore
  // A label or a watch can come while its device is connected. One scan covers all changes of a second.
  const changed = yield* Latch.make()
  devices.labels.keysChange.listen(() => changed.openUnsafe())
  yield* changed.await.pipe(
    Effect.andThen(changed.close),
    Effect.andThen(inSlices(node.scheduler, () => devices.recognizeAll())),
    Effect.andThen(Effect.sleep("1 second")),
    Effect.forever,
    Effect.forkScoped
  )
  const rounds = [yield* followStates(devices, node), yield* stored.start, yield* traffic.start]
  yield* addHooks({
    apply: () => devices.labels.size === 0 ? Effect.void : Effect.asVoid(changed.open),
    state: {
      devices: stored.state,
      // The watcher reads these records when it is loaded.
      watches: recordState(node, { [watchStateKind]: () => true, [watchedTopicsKind]: () => true })
    },
    beforeSweep: (sweep) => Effect.flatMap(sweepCode, ({ noteClientIds }) => noteClientIds(devices, sweep)),
    sweep: (sweep) => Effect.flatMap(sweepCode, ({ sweepDevices }) => sweepDevices(devices, traffic, sweep)),
    afterChecks: () => rounds.forEach((startIfDue) => startIfDue()),
    onStop: () => [stored, traffic].forEach((one) => one.onStop())
  })
  return Context.make(DevicesService, devices).pipe(
    Context.add(KnownDevices, devices),
    Context.add(TrafficService, traffic)
  )
}))
