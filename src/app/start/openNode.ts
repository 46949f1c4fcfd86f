// The first step of a start: claims the data directory, serves health checks, opens the store, and adds its settings.
import { Effect } from "effect"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { nodeNameOf } from "../../config/nodeAddresses.ts"
import { isClustered } from "../../config/sections/cluster.ts"
import type { Settings } from "../../config/Settings.ts"
import { RecoveryDetails } from "../../manage/cluster/ClusteredNode.ts"
import { hasHadStored, readDeferredHttp } from "../../manage/config/stored/appliedFile.ts"
import type { StoreParts } from "../../manage/server/NodeParts.ts"
import { adminSocketPath, claimAdminSocket } from "../../manage/server/socket.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import type { OpenEngine } from "../../store/Engine.ts"
import { readAccessRules } from "../access/startAccess.ts"
import { alertKinds } from "../alertKinds.ts"
import { features } from "../features.ts"
import { HttpListeners } from "../http/HttpListeners.ts"
import { loadKeysFile } from "../http/loadKeysFile.ts"
import { NodeHealth } from "../http/NodeHealth.ts"
import { recordKinds } from "../recordKinds.ts"
import { loadStoredSettings } from "../settings/loadStoredSettings.ts"
import { openStore } from "../store/openStore.ts"
import { type Foundation, makeFoundation, withSettings } from "./makeFoundation.ts"

/** If a cluster node has no name, its name is made from its address. */
export const withNodeName = (settings: Settings): Settings => ({
  ...settings,
  node: { ...settings.node, name: nodeNameOf(settings) }
})

export type Opened = Effect.Success<ReturnType<typeof addStoredSettings>>

export const openNode = Effect.fnUntraced(function* (base: LoadedSettings, openEngine: OpenEngine | undefined) {
  const ofFile = withNodeName(base.settings)
  // A second broker on the same data directory fails here.
  const adminSocket = adminSocketPath(ofFile)
  if (adminSocket !== undefined) yield* claimAdminSocket(adminSocket, ofFile.node.dataDir)
  const early = yield* makeFoundation(ofFile)
  // Errors in the files of access rules end the start before it touches the store. But a source of the file
  // may have its address among the stored settings.
  const earlyRules = (yield* hasHadStored(ofFile.node)) ? undefined : yield* readAccessRules(early)
  // Workers of one node share the ports of MQTT. The first one responds over HTTP for all.
  const hasHttp = ofFile.node.worker <= 1
  const keysInFile = hasHttp ? yield* loadKeysFile(ofFile) : []
  for (const { checkStart } of features) yield* checkStart?.(ofFile) ?? Effect.void
  // Health checks are served from here on, because the recovery can take minutes.
  const health = new NodeHealth(early.clock.now)
  const deferred = yield* readDeferredHttp(ofFile.node.dataDir)
  const http = hasHttp ? yield* HttpListeners.open(early, health, deferred) : undefined

  if (openEngine === undefined && ofFile.store.engine === "sqlite") yield* setAdoptedStoreAside(early)
  const store = yield* openStore(early, openEngine)
  const { clock, log } = early
  const { engine, journal, losses } = store
  const node: StoreParts = { alertKinds, clock, currentSettings: ofFile, engine, journal, log, losses, recordKinds }
  const isRecovery = (yield* RecoveryDetails) !== undefined
  return { isRecovery, adminSocket, base, deferred, early, earlyRules, health, http, keysInFile, node, store }
})

/** Without a cluster, the store can harm no other node. An operator may start it in order to look into it. */
const setAdoptedStoreAside = Effect.fnUntraced(function* ({ log, settings }: Foundation) {
  if (!isClustered(settings.cluster)) return
  const { setAsideIfAdopted } = yield* Effect.promise(() => import("../../store/sqlite/adoptedStores.ts"))
  const folder = yield* setAsideIfAdopted(settings.node.dataDir)
  if (folder === undefined) return
  log.warning("store: the cluster has adopted it, so the node begins with an empty one", { folder }, raisedBeside)
})

export const addStoredSettings = Effect.fnUntraced(function* (
  { base, deferred, early, earlyRules, ...opened }: Effect.Success<ReturnType<typeof openNode>>
) {
  const { health, http, store } = opened
  const stored = yield* loadStoredSettings(early, store, base, http)
  const hasStored = stored.usable.loaded !== base
  const foundation = hasStored ? withSettings(early, withNodeName(stored.usable.loaded.settings)) : early
  const { settings } = foundation
  const rules = earlyRules ?? (yield* readAccessRules(foundation))
  if (hasStored && rules === earlyRules) rules.inForce.authorization = yield* rules.read(settings)
  if ((hasStored || deferred.length > 0) && http !== undefined) yield* http.apply(settings)
  health.finished("store")
  return { ...opened, foundation, rules, stored }
})
