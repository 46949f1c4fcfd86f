// `emqttd check`: checks the settings and the files that they name, without starting anything.
// It prints the same messages as a start of the broker with these settings.
import { Console, Effect } from "effect"
import { loadKeysFile } from "../app/http/loadKeysFile.ts"
import { spaceWarnings } from "../app/store/spaceWarnings.ts"
import { clusterFileErrors } from "../cluster/readClusterFiles.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import type { Settings } from "../config/Settings.ts"
import { accessErrors, certificateErrors, fileWarnings, messageRuleErrors } from "../manage/config/stored/fileErrors.ts"
import { ExitCode, exitWith } from "../terminal/Exit.ts"

/**
 * Checks the files of rules, authentication, certificates, API keys, cluster, message rules and bridges. Errors of the
 * settings themselves are printed before, when they are loaded.
 */
export const check = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  const { file, settings, warnings } = loaded
  const ofRules: Array<string> = []
  const errors = [
    ...(yield* accessErrors(settings, (warning) => ofRules.push(warning))).map(({ message }) => message),
    ...(yield* certificateErrors(settings)).map(({ message }) => `emqttd: ${message}`),
    ...yield* Effect.match(loadKeysFile(settings), {
      onFailure: ({ message }) => [`emqttd: ${message}`],
      onSuccess: () => []
    }),
    ...yield* clusterFileErrors(settings.cluster),
    ...(yield* messageRuleErrors(settings)).map((error) => `emqttd: ${error}`)
  ]
  if (errors.length > 0) return yield* exitWith(ExitCode.Configuration, errors)
  const ofFiles = [...yield* fileWarnings(settings), ...yield* pluginWarnings(settings), ...spaceWarnings(settings)]
  for (const warning of [...warnings, ...webSocketWarnings(loaded), ...ofRules, ...ofFiles]) {
    yield* Console.error(`warning: ${warning}`)
  }
  return yield* Console.log(`ok: ${file ?? "no file, defaults"}`)
}, Effect.scoped)

/** Settings that do not mention `tcp` rely on the default listeners. Their author may not know that `ws` is gone. */
const webSocketWarnings = ({ originOf, settings: { listeners } }: LoadedSettings): ReadonlyArray<string> =>
  originOf(["listeners", "tcp"]) !== undefined || listeners.some(({ name, type }) => name === "ws" || type === "ws")
    ? []
    : [
      "these settings name a listener, so the default WebSocket listener on port 8083 is closed. " +
      "Add the table [listeners.ws] with enabled = true to keep it, or with enabled = false to end this warning."
    ]

const pluginWarnings = (settings: Settings): Effect.Effect<ReadonlyArray<string>> =>
  settings.plugins.directory === ""
    ? Effect.succeed([])
    : Effect.flatMap(Effect.promise(() => import("../plugin/checkPlugins.ts")), (code) => code.checkPlugins(settings))
