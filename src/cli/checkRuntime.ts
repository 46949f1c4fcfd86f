// Finds the settings that this runtime cannot follow, for the start and for `emqttd check`. The decoder of the settings
// does not check them, so that `ctl` and the clients work on a runtime that cannot run the broker.
// These settings change only with a restart. A file that the runtime cannot read, such as a plugin in TypeScript, is
// refused by the code that reads it. docs/reference/node.md lists all differences.
import { Effect } from "effect"
import { whyNotBun } from "../base/platform/nodeFallback.ts"
import { runtime, runtimeName } from "../base/platform/runtimeName.ts"
import { missingSqlite } from "../base/platform/sqlite.ts"
import { ExitCode, exitWith } from "../base/terminal/Exit.ts"
import { formatError } from "../config/decodeSettings.ts"
import { processEnvironment, serviceEnvironment } from "../config/environment.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import type { Settings } from "../config/Settings.ts"
import { workersError } from "../config/workerSettings.ts"
import { logLayer } from "./logLayer.ts"

const storeError = ({ store }: Settings): string | undefined => {
  const missing = store.engine === "sqlite" && store.durability !== "memory" ? missingSqlite() : undefined
  return missing === undefined ? undefined : `${missing}. Upgrade it, or use PostgreSQL`
}

/** Workers share their ports by SO_REUSEPORT. Windows has its own error, on all runtimes. */
const sharingError = ({ node }: Settings): string | undefined => {
  if (runtime !== "node" || node.workers === 1) return undefined
  if (process.platform === "darwin") return "on macOS, several workers need Bun. Use one worker"
  return process.versions.node.localeCompare("22.12", "en", { numeric: true }) < 0
    ? `several workers need Node.js 22.12 or later, but this is ${runtimeName}. Upgrade it, or use one worker`
    : undefined
}

/** One line for each error, with the place of its setting. */
export const runtimeErrors = ({ originOf, settings }: LoadedSettings): ReadonlyArray<string> => [
  ...[settings.node.workers > 1 ? workersError(settings) : undefined].flatMap((error) =>
    error ? `emqttd: ${error}` : []
  ),
  ...Object.entries({ "store.engine": storeError(settings), "node.workers": sharingError(settings) })
    .flatMap(([path, message]) =>
      message === undefined ? [] : `emqttd: ${formatError({ origin: originOf(path.split(".")), path, message })}`
    )
]

/** A broker may inherit these variables without needing them, so they are no errors. */
const ignoredVariables = (): ReadonlyArray<string> => [
  ...serviceEnvironment().notifySocket === undefined
    ? []
    : ["Node.js cannot notify systemd. Give the service Type=exec, and remove WatchdogSec"],
  ...["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"].some((name) => processEnvironment()[name])
    ? ["on Node.js, the broker ignores HTTP_PROXY and HTTPS_PROXY, and sends its HTTP requests directly"]
    : []
]

/** Logs why the broker runs on Node.js, and ends the start if the runtime cannot follow the settings. */
export const checkRuntime = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  const { log, node } = loaded.settings
  if (node.worker > 0) return
  if (whyNotBun !== undefined) {
    yield* Effect.logWarning("the broker uses Node.js instead of Bun", { runtime: runtimeName, reason: whyNotBun })
      .pipe(
        Effect.andThen(Effect.forEach(ignoredVariables(), (warning) => Effect.logWarning(warning))),
        Effect.provide(logLayer(log))
      )
  }
  const errors = runtimeErrors(loaded)
  if (errors.length > 0) return yield* exitWith(ExitCode.Configuration, errors)
})
