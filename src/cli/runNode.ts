// Runs the node of this process: a broker, one worker, or the parent of workers. It starts the node a second time if
// `emqttd ctl cluster invite` has to open the cluster port, or after the adoption of its store. If that second start
// fails, the node goes back to the settings that it had.
import { Effect } from "effect"
import { rmSync } from "node:fs"
import { claimDataDirectory } from "../base/terminal/dataDirectory.ts"
import { ExitCode, exitWith } from "../base/terminal/Exit.ts"
import { keepMembership, membershipFile } from "../config/KeptMembership.ts"
import { isJoining, type LoadedSettings, type SettingsInvalid } from "../config/loadSettings.ts"
import { workerSettings } from "../config/workerSettings.ts"
import { startWriterEarly } from "../store/sqlite/startWriter.ts"
import { checkRuntime } from "./checkRuntime.ts"
import { logLayer } from "./logLayer.ts"
import { continueMove, requireRightStore } from "./store/prepareStore.ts"

interface Command<R> {
  /** Reads the settings. A reload passes those of the start, whose kept peers stay in force. */
  readonly load: (atStart?: LoadedSettings) => Effect.Effect<LoadedSettings, SettingsInvalid, R>
  /** Waits for a SIGHUP. */
  readonly hangUp: Effect.Effect<void>
  readonly version: string
}

export const runNode = Effect.fnUntraced(function* <R>(first: LoadedSettings, command: Command<R>) {
  yield* checkRuntime(first)
  let loaded = yield* prepare(yield* withStore(first, command))
  yield* runUntilRestart(loaded, command)
  while (true) {
    const former = loaded
    const restarted = Effect.flatMap(
      Effect.flatMap(Effect.catch(command.load(), exit), prepare),
      (next) => runUntilRestart(next, command, () => loaded = next)
    )
    yield* Effect.catchIf(restarted, () => loaded === former, () => {
      const { membership, settings: { node: { dataDir } } } = former
      console.error("emqttd: the node cannot start with its cluster port, so it starts as before")
      if (membership?.kept === undefined) rmSync(membershipFile(dataDir, "member.json"), { force: true })
      else keepMembership(dataDir, membership.kept)
      return runUntilRestart(former, command)
    })
  }
})

const exit = ({ exitCode = ExitCode.InputOutput, message }: { readonly exitCode?: number; readonly message: string }) =>
  exitWith(exitCode, message.split("\n").map((line) => `emqttd: ${line}`))

/** Returns the settings that apply after a move of the store. */
const withStore = Effect.fnUntraced(function* <R>(first: LoadedSettings, { load }: Command<R>) {
  if (first.settings.node.worker > 0) return first
  const hasChanged = yield* Effect.provide(continueMove(first), logLayer(first.settings.log))
  const loaded = hasChanged ? yield* load() : first
  yield* requireRightStore(loaded.settings)
  return loaded
}, Effect.catchIf((error) => error._tag !== "ExitWith", exit))

const prepare = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  if (!isJoining(loaded)) return loaded
  const { log, node } = loaded.settings
  const { prepareMembership } = yield* Effect.promise(() => import("./prepareMembership.ts"))
  return yield* claimDataDirectory(node.dataDir).pipe(
    Effect.andThen(Effect.catch(prepareMembership(loaded), exit)),
    Effect.provide(logLayer(log))
  )
})

const ofWorker = (loaded: LoadedSettings): LoadedSettings => ({ ...loaded, settings: workerSettings(loaded.settings) })

const runUntilRestart = Effect.fnUntraced(
  function* <R>(loaded: LoadedSettings, { hangUp, load, version }: Command<R>, onReady: () => void = () => {}) {
    const { worker, workers } = loaded.settings.node
    if (workers > 1 && worker === 0) {
      const { runWorkers } = yield* Effect.promise(() => import("./workers/runWorkers.ts"))
      return yield* runWorkers(loaded, process.argv.slice(2), hangUp, onReady)
    }
    const { durability, engine } = loaded.settings.store
    if (engine === "sqlite" && durability !== "memory") yield* startWriterEarly
    const { start } = yield* Effect.promise(() => import("./start.ts"))
    const { startNode } = yield* Effect.promise(() => import("../app/startNode.ts"))
    const { paceCompiler } = yield* Effect.promise(() => import("../app/paceCompiler.ts"))
    const startPaced: typeof startNode = (...given) => paceCompiler(startNode(...given))
    const again = Effect.map(load(loaded), ofWorker)
    return yield* start(startPaced, { loaded: ofWorker(loaded), again, hangUp, onReady, version })
  },
  Effect.scoped
)
