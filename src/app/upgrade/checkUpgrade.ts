// Makes `emqttd check` fail while upgrade steps are open, so that a package keeps the old process running.
import { Console, Effect } from "effect"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { fetchOwnSocket } from "../../base/platform/outbound/fetchOwnSocket.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Status } from "../../manage/node/api.ts"
import { adminSocketPath } from "../../manage/server/socket.ts"
import { keepsNothing, openAllReaders, openIfStored } from "../../store/workers/workerStores.ts"
import { type OpenStep, openSteps } from "./openSteps.ts"
import { readStepNames, releaseOfSteps } from "./UpgradeRecord.ts"

const responseMillis = 5_000

/** A node without a store has no record, so only its running process shows that it has an earlier release. */
const runsEarlierRelease = (settings: Settings) =>
  Effect.tryPromise(async () => {
    const socket = adminSocketPath(settings)
    const response = socket === undefined ? undefined : await fetchOwnSocket(socket, "/api/v1/status", responseMillis)
    if (response?.ok !== true) return false
    const { version } = readRoundedJson(await response.text()) as Status
    return version.localeCompare(releaseOfSteps, "en", { numeric: true }) < 0
  }).pipe(Effect.orElseSucceed(() => false))

const findOnDisk = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  const { settings } = loaded
  if (keepsNothing(settings)) {
    return (yield* runsEarlierRelease(settings)) ? yield* openSteps("all", loaded, [undefined]) : []
  }
  const first = yield* openIfStored(settings)
  const names = (first && (yield* readStepNames(first))) ?? []
  if (names.length === 0) return []
  return yield* openSteps(names, loaded, (yield* openAllReaders(settings)).map(({ reader }) => reader))
}, Effect.scoped)

const linesOf = ({ choices, loss }: OpenStep): ReadonlyArray<string> => [
  `emqttd: upgrade to ${releaseOfSteps}: ${plain(loss)} Choose one:`,
  ...aligned(choices.map(({ effect, line }) => [plain(line), `# ${plain(effect)}`])).map((line) => `  ${line}`)
]

const whereLinesGo = "emqttd: in the config file, TABLE.KEY = VALUE is the line KEY = VALUE below [TABLE]. " +
  "Or store it: emqttd ctl config set TABLE.KEY=VALUE"

/** A store that cannot be read is only a warning, as it is for the stored settings. */
export const checkUpgrade = (loaded: LoadedSettings) =>
  Effect.matchEffect(findOnDisk(loaded), {
    onFailure: ({ message }) => Console.error(`warning: the steps of an upgrade are not checked: ${message}`),
    onSuccess: (open) =>
      open.length === 0 ? Effect.void : exitWith(ExitCode.Configuration, [...open.flatMap(linesOf), whereLinesGo])
  })
