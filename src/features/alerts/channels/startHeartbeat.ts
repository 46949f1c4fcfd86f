// Runs the heartbeat while the settings have one. Without it, no code is loaded and no timer runs.
// Only the first worker of a node sends it, so the others cannot hide its silence.
import { Context, Effect, FiberHandle } from "effect"
import { isDeepStrictEqual } from "node:util"
import type { ConnectionServices } from "../../../broker/connection/ConnectionServices.ts"
import { heartbeatFailing } from "./alerts.ts"
import type { LiveSettings } from "../../../manage/config/LiveSettings.ts"

/** A broker that crashes soon after each start must not look alive. */
const provingMillis = 30_000

/** The parent of the workers knows this. */
export const IsWorkerFailing = Context.Reference<() => boolean>("emqttd/IsWorkerFailing", {
  defaultValue: () => () => false
})

export const startHeartbeat = Effect.fnUntraced(function* (services: ConnectionServices, live: LiveSettings) {
  if (services.settings.node.worker > 1) return
  const isWorkerFailing = yield* IsWorkerFailing
  const running = yield* FiberHandle.make<void, never>()
  const apply = Effect.fnUntraced(function* (delayMillis: number) {
    const { alerts } = live.current
    yield* FiberHandle.clear(running)
    if (alerts.heartbeatUrl === "") return services.log.alerts.update([heartbeatFailing], [])
    const { runHeartbeat } = yield* Effect.promise(() => import("./types/heartbeat.ts"))
    yield* FiberHandle.run(running, Effect.delay(runHeartbeat(alerts, services, isWorkerFailing), delayMillis))
  })
  yield* apply(Math.min(live.current.alerts.heartbeatMillis / 2, provingMillis))
  live.afterChange(({ former }) => isDeepStrictEqual(former.alerts, live.current.alerts) ? Effect.void : apply(0))
})
