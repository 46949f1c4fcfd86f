// Opens the store of a node for `emqttd init`, and reads what it has already. It fails for a node that runs or has
// stored settings, because `emqttd ctl` changes those.
import { Effect } from "effect"
import { accountKind } from "../../access/accounts/Account.ts"
import { ruleKind } from "../../access/rules/RuleDatabase.ts"
import { type Upload, uploadKind, uploadOf } from "../../access/uploads/Upload.ts"
import { userKind } from "../../access/users/User.ts"
import { openKeepingFormat } from "../../app/upgrade/formerRows.ts"
import { hints, installationOf } from "../../base/platform/installation.ts"
import { probeSocket } from "../../base/platform/unixSocket.ts"
import { prepareDataDirectory } from "../../base/terminal/dataDirectory.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { fixedAt } from "../../config/stored/withStored.ts"
import { settingsOfWorker } from "../../config/workerSettings.ts"
import { revisionKindName } from "../../manage/config/stored/Revisions.ts"
import { adminSocketPath } from "../../manage/server/socket.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { keepsNothing } from "../../store/workers/workerStores.ts"

const refuse = (reason: string, hint?: string) =>
  exitWith(ExitCode.Refused, [
    `emqttd: ${reason} Nothing was changed.${hint === undefined ? "" : ` ${hint}`}`,
    "To change a broker while it runs, use the dashboard, or emqttd ctl with users add, certificates create and config set."
  ])

/** Returns the key that keeps the node from using stored settings after a restart. */
const keyAgainstStoring = ({ settings }: LoadedSettings): string | undefined => {
  if (keepsNothing(settings)) return settings.store.engine === "memory" ? "store.engine" : "store.durability"
  return settings.admin.storedSettings === "on" ? undefined : "admin.stored_settings"
}

export const isBrokerRunning = Effect.fnUntraced(function* (settings: LoadedSettings["settings"]) {
  const socket = adminSocketPath(settings)
  return socket !== undefined && (yield* Effect.orElseSucceed(probeSocket(socket), () => "nothing")) === "alive"
})

export const openIdleStore = Effect.fnUntraced(function* (base: LoadedSettings) {
  const { settings } = base
  const key = keyAgainstStoring(base)
  if (key !== undefined) {
    return yield* exitWith(ExitCode.Configuration, [
      `${fixedAt(base, key)}: ${key}: emqttd init needs stored settings, and with this value the broker has none`
    ])
  }
  if (yield* isBrokerRunning(settings)) {
    const { dataDir } = settings.node
    return yield* refuse(`a broker runs with the data directory ${dataDir}.`, hints[installationOf(dataDir)].stop)
  }
  yield* prepareDataDirectory(settings.node.dataDir)
  const ofFirstWorker = settings.node.workers > 1 ? settingsOfWorker(settings, 1) : settings
  const engine = yield* openKeepingFormat(
    ofFirstWorker,
    (level, message) => void (level === "info" || printNotice(message))
  )
  if ((yield* engine.readRecords(revisionKindName, "", 1)).length > 0) {
    return yield* refuse(`the broker in ${settings.node.dataDir} is set up already: it has stored settings.`)
  }
  const userNames: Array<string> = []
  const accountNames: Array<string> = []
  const uploads: Array<Upload> = []
  let ruleCount = 0
  yield* eachRecord(engine, userKind.name, ({ key }) => userNames.push(key))
  yield* eachRecord(engine, accountKind.name, ({ key }) => accountNames.push(key))
  yield* eachRecord(engine, ruleKind.name, () => ruleCount++)
  yield* eachRecord(engine, uploadKind.name, ({ key, value }) => {
    const upload = uploadOf(key, value)
    if (upload !== undefined) uploads.push(upload)
  })
  return { engine, userNames, accountNames, uploads, ruleCount }
})
