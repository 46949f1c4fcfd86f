// Does what the gates of the other members demand of this node (StoreGate.ts).
import { Deferred, Effect } from "effect"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import { ClusterFailed } from "../../../cluster/ClusterFailed.ts"
import type { HostProgram } from "../../../manage/feature/HostProgram.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { goodNews } from "../../../metrics/generalAlerts.ts"
import { nextEpoch } from "../nextEpoch.ts"
import type { StoreGate } from "./StoreGate.ts"

const loadMarks = Effect.promise(() => import("../../../store/sqlite/adoptedStores.ts"))

/** Waits for an expulsion, and prepares the next start. Fails if the program cannot restart the node. */
export const obeyGate = Effect.fnUntraced(
  function* (gate: StoreGate, dataDir: string, log: EventLog, { restart }: HostProgram) {
    const { epoch, reason, store } = yield* Deferred.await(gate.expulsion)
    const prepared = Effect.gen(function* () {
      yield* nextEpoch(dataDir, epoch)
      if (store === undefined) return
      const { markAdopted, readAdoptedMark } = yield* loadMarks
      if ((yield* readAdoptedMark(dataDir))?.store !== store) yield* markAdopted(dataDir, { store, copy: "" })
    })
    yield* Effect.mapError(prepared, ({ message }) => new ClusterFailed({ message, exitCode: 74 }))
    if (restart === undefined) {
      return yield* new ClusterFailed({ message: `cluster: ${reason}; start this node again`, exitCode: 69 })
    }
    log.warning("cluster: this node restarts", { reason }, store === undefined ? goodNews : clusterTrouble)
    restart()
    return yield* Effect.never
  }
)
