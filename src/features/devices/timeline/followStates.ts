// Records the changes of state that no connection reports, such as the start of a silence. It has no timer.
import { Effect, FiberSet, type Scope } from "effect"
import { inSlices } from "../../../base/otp/inSlices.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { defect } from "../../../metrics/generalAlerts.ts"
import type { Devices } from "../Devices.ts"

/** A long list is read less often. */
const pauseMillisPerDevice = 1

/** Returns the function that starts a round if one is due. Call it about once a minute. */
export const followStates = (
  devices: Devices,
  { log, scheduler }: Parts<"log" | "scheduler">
): Effect.Effect<() => void, never, Scope.Scope> =>
  Effect.map(FiberSet.makeRuntime(), (fork) => {
    let dueAt = 0
    const round = function* () {
      let pause = 0
      try {
        for (const device of devices.all()) {
          if (device !== undefined) devices.recordState(device)
          pause += pauseMillisPerDevice
          yield 4
        }
      } catch (error) {
        log.error("states of devices not recorded", { defect: errorMessage(error) }, defect)
      }
      dueAt = scheduler.now + pause
    }
    return () => {
      if (scheduler.now < dueAt || (devices.labels.size === 0 && devices.watcher.value === undefined)) return
      dueAt = Infinity
      fork(inSlices(scheduler, round))
    }
  })
