// Starts the plugins before clients can connect. Their code is loaded only if the settings name a directory.
import { Effect, type Scope } from "effect"
import type { Settings } from "../config/Settings.ts"
import type { Plugins } from "../plugin/Plugins.ts"
import { eachRecord } from "../store/eachRecord.ts"
import type { StoreFailure } from "../store/Engine.ts"
import type { Core } from "./startCore.ts"
import type { DurableStore } from "./store/openStore.ts"

export interface RunningPlugins {
  /** Undefined as long as the settings had no directory. */
  readonly current: Plugins | undefined
  /** Loads all plugins again. Returns the faults, one line each. */
  readonly apply: (settings: Settings) => Effect.Effect<ReadonlyArray<string>>
}

export const preparePlugins = Effect.fn("preparePlugins")(function* (
  { services }: Core,
  { engine }: DurableStore
): Effect.fn.Return<RunningPlugins, never, Scope.Scope> {
  let current: Plugins | undefined
  yield* Effect.addFinalizer(() => Effect.sync(() => current?.end()))
  const load = Effect.gen(function* () {
    const [{ Plugins }, { stateKind, unloadedKind }] = yield* Effect.promise(() =>
      Promise.all([import("../plugin/Plugins.ts"), import("../plugin/PluginStates.ts")])
    )
    const made = new Plugins({ services })
    if (engine !== undefined) {
      yield* eachRecord(engine, stateKind, ({ key, value }) => made.states.restoreState(key, value))
      yield* eachRecord(engine, unloadedKind, ({ key }) => made.states.restoreUnloaded(key))
    }
    return made
  })
  return {
    get current() {
      return current
    },
    apply: (next) =>
      Effect.gen(function* () {
        if (current === undefined && next.plugins.directory === "") return []
        const plugins = current ??= yield* load
        return yield* Effect.promise(() => plugins.apply(next))
      }).pipe(Effect.catch(({ message }: StoreFailure) => Effect.succeed([message])))
  }
})
