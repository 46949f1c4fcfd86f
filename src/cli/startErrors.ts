// Finds what would end a start with these settings, for `emqttd check`. Each check calls the code with which the start
// reads that file or setting. test/cli/checkAndStart.long.test.ts compares both for each way in which a start can fail.
// It changes nothing and takes no port of the settings, because the broker may be running. So it cannot know whether
// a port is free, or whether another server responds.
import { Effect } from "effect"
import { existsSync } from "node:fs"
import { requireInviter } from "../app/cluster/invitations/redeemToken.ts"
import { tryTransport } from "../app/cluster/makeClusterTransport.ts"
import { loadKeysFile } from "../app/http/loadKeysFile.ts"
import { inspectDataDirectory } from "../base/terminal/dataDirectory.ts"
import { tlsFindings } from "../broker/listener/certificates/tlsFindings.ts"
import { clusterFileErrors } from "../cluster/readClusterFiles.ts"
import { databaseFiles } from "../config/database/databasesIn.ts"
import { formatError } from "../config/decodeSettings.ts"
import type { LoadedSettings } from "../config/loadSettings.ts"
import { hasSecret, hasToken } from "../config/nodeAddresses.ts"
import { isClustered } from "../config/sections/cluster.ts"
import type { Settings } from "../config/Settings.ts"
import type { FileError } from "../config/SettingsDeclaration.ts"
import { firstMember } from "../config/workerSettings.ts"
import { accessErrors, certificateErrors, checkFeatures, featureErrors } from "../manage/config/stored/fileErrors.ts"
import { addressErrors } from "../manage/config/stored/nodeErrors.ts"
import { inspectAdminSocket } from "../manage/server/socket.ts"
import { mayPass } from "../store/Engine.ts"
import { gossipWarning, ownershipOf } from "../store/openEngine.ts"
import { keepsNothing, openIfStored } from "../store/workers/workerStores.ts"
import { runtimeErrors } from "./checkRuntime.ts"
import { requireRightStore } from "./store/prepareStore.ts"

const linesOf = <A, R>(checked: Effect.Effect<A, { readonly message: string }, R>) =>
  Effect.match(checked, { onFailure: ({ message }) => [`emqttd: ${message}`], onSuccess: () => [] })

/** The broker repairs a damaged store, and a database that does not respond now may do so at the start. */
const storeErrors = Effect.fnUntraced(function* (settings: Settings, onWarning: (line: string) => void) {
  const { ca, engine } = settings.store
  if (keepsNothing(settings)) return []
  const ofMove = yield* linesOf(Effect.catchIf(requireRightStore(settings), mayPass, () => Effect.void))
  if (ofMove.length > 0) return ofMove
  if (engine === "sqlite") {
    const opened = Effect.scoped(openIfStored(settings))
    return yield* linesOf(Effect.catchIf(opened, ({ kind }) => kind === "locked" || kind === "full", () => Effect.void))
  }
  const files = [{ key: "store.ca", file: ca }, ...databaseFiles(settings).filter(({ key }) => key === "store.url")]
  const missing = files.filter(({ file }) => file !== "" && !existsSync(file))
  if (missing.length > 0) return missing.map(({ file, key }) => `emqttd: ${key}: ${file} does not exist`)
  // checkUpgrade.ts warns of a database that cannot be read.
  const choice = yield* Effect.orElseSucceed(ownershipOf(firstMember(settings)), () => undefined)
  if (choice?._tag === "Apart" && choice.reason !== undefined) onWarning(gossipWarning(choice.reason))
  return choice?._tag === "Refused" ? [`emqttd: store.url: ${choice.reason}`] : []
})

const clusterErrors = Effect.fnUntraced(function* ({ membership, settings: { cluster } }: LoadedSettings) {
  const isInvited = hasToken(cluster) && !hasSecret(cluster) && membership?.kept === undefined
  const ofFiles = yield* clusterFileErrors(cluster)
  if (ofFiles.length > 0) return ofFiles
  return [
    ...isInvited ? yield* linesOf(requireInviter(cluster)) : [],
    ...isClustered(cluster) ? yield* linesOf(tryTransport(cluster)) : []
  ]
})

/** `onWarning` gets the warnings that the checks find on their way. */
export const startErrors = Effect.fnUntraced(function* (loaded: LoadedSettings, onWarning: (line: string) => void) {
  const { originOf, settings } = loaded
  const lineOf = ({ key, line, message }: FileError): string =>
    `emqttd: ${line ?? formatError({ origin: originOf(key.split(".")), path: key, message })}`
  const ofDirectory = yield* linesOf(inspectDataDirectory(settings.node.dataDir))
  const trials = yield* checkFeatures(settings, ({ trial }) => trial && Effect.map(trial(settings), (one) => [one]))
  for (const { warnings } of trials) warnings.forEach((warning) => onWarning(warning))
  return [
    ...runtimeErrors(loaded),
    ...ofDirectory,
    ...ofDirectory.length > 0
      ? []
      : [...yield* linesOf(inspectAdminSocket(settings)), ...yield* storeErrors(settings, onWarning)],
    ...(yield* accessErrors(settings, onWarning)).map(({ message }) => message),
    ...(yield* certificateErrors(settings)).map(({ message }) => `emqttd: ${message}`),
    ...(yield* tlsFindings(settings)).filter(({ level }) => level === "error")
      .map(({ message, setting }) => `emqttd: ${setting}: ${message}`),
    ...yield* linesOf(loadKeysFile(settings)),
    ...yield* clusterErrors(loaded),
    ...(yield* addressErrors(settings)).map(lineOf),
    ...[...yield* featureErrors(settings, "report"), ...trials.flatMap(({ errors }) => errors)].map(lineOf)
  ]
}, Effect.scoped)
