// Runs a subcommand of `emqttd store`. Its code is loaded only then.
import { Effect } from "effect"
import type { ExitWith } from "../../base/terminal/Exit.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ReadSettings } from "../feature/Commands.ts"

/** The settings name the engine and its location. */
export const jobRunner = <Jobs>(readSettings: ReadSettings, loadJobs: () => Promise<Jobs>) =>
  Effect.fnUntraced(
    function* (job: (jobs: Jobs, settings: Settings, loaded: LoadedSettings) => Effect.Effect<void, ExitWith>) {
      const jobs = yield* Effect.promise(loadJobs)
      const { requireStore } = yield* Effect.promise(() => import("./storeJob.ts"))
      const loaded = yield* readSettings
      yield* requireStore(loaded.settings)
      yield* job(jobs, loaded.settings, loaded)
    }
  )
