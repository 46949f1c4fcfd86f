// `emqttd check`: checks the settings and the files that they name, without starting anything.
// startErrors.ts finds the errors. A TLS set-up or a plugin that locks out clients is an error here too, although the
// broker starts with it and raises an alert.
import { Console, Effect } from "effect"
import { missingGrants } from "../app/access/missingGrants.ts"
import { spaceWarnings } from "../app/store/spaceWarnings.ts"
import { checkUpgrade } from "../app/upgrade/checkUpgrade.ts"
import { ExitCode, exitWith } from "../base/terminal/Exit.ts"
import { filesOf, type LoadedSettings } from "../config/loadSettings.ts"
import { fileWarnings } from "../manage/config/stored/fileErrors.ts"
import { startErrors } from "./startErrors.ts"

/** Errors of the settings themselves are printed before, when they are loaded. */
export const check = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  const { settings, warnings } = loaded
  // These come first, because they may be the cause of an error below.
  for (const warning of warnings) yield* Console.error(`warning: ${warning}`)
  const ofChecks: Array<string> = []
  const errors = yield* startErrors(loaded, (warning) => ofChecks.push(warning))
  if (errors.length > 0) return yield* exitWith(ExitCode.Configuration, errors)
  yield* checkUpgrade(loaded)
  const ofFiles = [
    ...yield* fileWarnings(settings),
    ...spaceWarnings(settings),
    ...yield* missingGrants(settings)
  ]
  for (const warning of [...webSocketWarnings(loaded), ...ofChecks, ...ofFiles]) {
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
