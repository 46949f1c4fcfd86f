// The broker. `Broker.start` goes through the phases of a start in their order, and the features join in each. When the
// scope of the start ends, all parts end, the last one first. If one part crashes, the others go on.
import { Data, Effect } from "effect"
import { type LoadedSettings, withoutSources } from "../config/loadSettings.ts"
import type { Settings } from "../config/Settings.ts"
import { Extensions } from "../manage/feature/Extensions.ts"
import { type HostProgram, noProgram } from "../manage/feature/HostProgram.ts"
import { streamsExtension } from "../manage/streams/streamsExtension.ts"
import type { OpenEngine } from "../store/Engine.ts"
import { features } from "./features.ts"
import { joinCluster, prepareToJoin } from "./start/joinCluster.ts"
import { makeCore } from "./start/makeCore.ts"
import { makeRunningNode, type RunningNode } from "./start/makeRunningNode.ts"
import { openListeners, openManagement, startMonitor } from "./start/openListeners.ts"
import { addStoredSettings, openNode } from "./start/openNode.ts"
import { finishMigration } from "./store/finishMigration.ts"
import { restoreFromStore } from "./store/restoreFromStore.ts"
import { followUpgrade, noteInstallation } from "./upgrade/followUpgrade.ts"

/**
 * `message` is one line for the operator. The process ends with `exitCode`: 69 for an address, 74 for a file or a disk,
 * 78 for a setting.
 */
export class BrokerStartFailed extends Data.TaggedError("BrokerStartFailed")<{
  readonly message: string
  readonly exitCode: number
}> {}

/** Failures without an exit code are failures of files in the data directory. */
const startFailed = ({ exitCode = 74, message }: { readonly message: string; readonly exitCode?: number }) =>
  new BrokerStartFailed({ message, exitCode })

const allExtensions = [streamsExtension, ...features.flatMap(({ extensions = [] }) => extensions)]

export interface StartOptions {
  /** A caller that interrupts the start has to run the effect that this has got, before it closes the scope. */
  readonly offerShutdown?: (shutdown: Effect.Effect<void>) => void
  readonly program?: HostProgram
}

export type Broker = RunningNode

export const Broker = {
  /**
   * The broker listens when this returns. `openEngine` replaces the engine of `[store]`. Stored settings apply only if
   * `given` has its sources.
   */
  start: Effect.fn("Broker.start")(
    function* (given: LoadedSettings | Settings, openEngine?: OpenEngine, options: StartOptions = {}) {
      const opened = yield* openNode("settings" in given ? given : withoutSources(given), openEngine)
      const upgradeSteps = opened.isRecovery ? [] : yield* noteInstallation(opened.node)
      const extensions = new Extensions(allExtensions, opened.isRecovery)
      yield* extensions.enter("store", opened.node)

      const made = yield* makeCore(yield* addStoredSettings(opened), extensions, options.program ?? noProgram)
      yield* extensions.enter("core", made.node)

      const recovery = yield* restoreFromStore(made.core, made.store)
      yield* extensions.enter("restored", made.node)

      const prepared = yield* prepareToJoin(made, recovery)
      yield* extensions.enter("cluster", prepared.node)

      const joined = yield* joinCluster(prepared, options.offerShutdown)
      yield* extensions.enter("joined", joined.node)

      const broker = yield* makeRunningNode(joined)
      if (!made.isRecovery) yield* finishMigration(broker)
      yield* openListeners(joined, broker)
      yield* extensions.enter("listening", broker)

      followUpgrade(broker, upgradeSteps)
      if (!made.isRecovery) yield* startMonitor(broker)
      yield* extensions.enter("ready", broker)

      yield* openManagement(joined, broker)
      return broker
    },
    Effect.mapError(startFailed)
  )
}
