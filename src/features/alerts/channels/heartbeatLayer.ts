// Runs the heartbeat while the settings have one.
import { Effect, FiberHandle, Layer } from "effect"
import { isDeepStrictEqual } from "node:util"
import { addHooks } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import { heartbeatFailing } from "./alerts.ts"
import { runHeartbeat } from "./types/heartbeat.ts"

/** A broker that crashes soon after each start must not look alive. */
const provingMillis = 30_000

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const node = yield* parts("currentSettings", "log", "program", "scheduler")
  const { log, program } = node
  const running = yield* FiberHandle.make<void, never>()
  yield* addHooks({
    apply: Effect.fnUntraced(function* ({ alerts }, change) {
      if (isDeepStrictEqual(change?.former.alerts, alerts)) return
      yield* FiberHandle.clear(running)
      if (alerts.heartbeatUrl === "") return log.alerts.update([heartbeatFailing], [])
      const delayMillis = change === undefined ? Math.min(alerts.heartbeatMillis / 2, provingMillis) : 0
      yield* FiberHandle.run(
        running,
        Effect.delay(runHeartbeat(alerts, node, program.isWorkerFailing), delayMillis)
      )
    })
  })
}))
