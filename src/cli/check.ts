// `emqttd check`: checks the settings and the files that they name, without starting anything.
// It prints the same messages as a start of the broker with these settings. Only a TLS set-up that locks out all
// clients is an error here, and just an alert at a start.
import { Console, Effect } from "effect"
import { missingGrants } from "../app/access/missingGrants.ts"
import { loadKeysFile } from "../app/http/loadKeysFile.ts"
import { spaceWarnings } from "../app/store/spaceWarnings.ts"
import { checkUpgrade } from "../app/upgrade/checkUpgrade.ts"
import { ExitCode, exitWith } from "../base/terminal/Exit.ts"
import { tlsFindings } from "../broker/listener/certificates/tlsFindings.ts"
import { clusterFileErrors } from "../cluster/readClusterFiles.ts"
import { formatError } from "../config/decodeSettings.ts"
import { filesOf, type LoadedSettings } from "../config/loadSettings.ts"
import {
  accessErrors,
  certificateErrors,
  checkFeatures,
  featureErrors,
  fileWarnings
} from "../manage/config/stored/fileErrors.ts"
import { runtimeErrors } from "./checkRuntime.ts"

/**
 * Checks the files of rules, authentication, certificates, API keys, the cluster and the features. Errors of the
 * settings themselves are printed before, when they are loaded.
 */
export const check = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  const { settings, warnings } = loaded
  // These come first, because they may be the cause of an error below.
  for (const warning of warnings) yield* Console.error(`warning: ${warning}`)
  const ofRules: Array<string> = []
  const errors = [
    ...runtimeErrors(loaded),
    ...(yield* accessErrors(settings, (warning) => ofRules.push(warning))).map(({ message }) => message),
    ...(yield* certificateErrors(settings)).map(({ message }) => `emqttd: ${message}`),
    ...(yield* tlsFindings(settings)).filter(({ level }) => level === "error")
      .map(({ message, setting }) => `emqttd: ${setting}: ${message}`),
    ...yield* Effect.match(loadKeysFile(settings), {
      onFailure: ({ message }) => [`emqttd: ${message}`],
      onSuccess: () => []
    }),
    ...yield* clusterFileErrors(settings.cluster),
    ...(yield* featureErrors(settings, "report")).map(({ key, line, message }) =>
      `emqttd: ${line ?? formatError({ origin: loaded.originOf(key.split(".")), path: key, message })}`
    )
  ]
  if (errors.length > 0) return yield* exitWith(ExitCode.Configuration, errors)
  yield* checkUpgrade(loaded)
  const ofFeatures = yield* checkFeatures(settings, ({ advice }) => advice?.(settings, loaded.originOf))
  const ofFiles = [
    ...yield* fileWarnings(settings),
    ...ofFeatures,
    ...spaceWarnings(settings),
    ...yield* missingGrants(settings)
  ]
  for (const warning of [...webSocketWarnings(loaded), ...ofRules, ...ofFiles]) {
    yield* Console.error(`warning: ${warning}`)
  }
  return yield* Console.log(`ok: ${filesOf(loaded).join(", ") || "no file, defaults"}`)
}, Effect.scoped)

/** Settings that do not mention `tcp` rely on the default listeners. Their author may not know that `ws` is gone. */
const webSocketWarnings = ({ originOf, settings: { listeners } }: LoadedSettings): ReadonlyArray<string> =>
  originOf(["listeners", "tcp"]) !== undefined || listeners.some(({ name, type }) => name === "ws" || type === "ws")
    ? []
    : [
      "these settings name a listener, so the default WebSocket listener on port 8083 is closed. " +
      "Add the table [listeners.ws] with enabled = true to keep it, or with enabled = false to end this warning."
    ]
