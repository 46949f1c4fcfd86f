// All kinds of alerts, and all reasons why a warning or a counter raises none. A part's file `alerts.ts` exports only
// such declarations, so a new kind needs no line here.
import * as ofAccess from "../access/alerts.ts"
import * as ofConnections from "../broker/connection/alerts.ts"
import * as ofListeners from "../broker/listener/alerts.ts"
import * as ofPublishing from "../broker/publish/alerts.ts"
import * as ofSessions from "../broker/session/alerts.ts"
import * as ofStreams from "../broker/stream/alerts.ts"
import * as ofCluster from "../cluster/alerts.ts"
import * as ofSettings from "../manage/config/alerts.ts"
import * as ofNode from "../manage/node/alerts.ts"
import * as ofUpgrades from "../manage/upgrade/alerts.ts"
import { type Alerting, type AlertKind, isAlertKind } from "../metrics/AlertKind.ts"
import * as general from "../metrics/generalAlerts.ts"
import * as ofStore from "../store/alerts.ts"
import { features } from "./features.ts"

const parts: ReadonlyArray<Readonly<Record<string, Alerting>>> = [
  ofStore,
  ofSessions,
  ofPublishing,
  ofStreams,
  ofListeners,
  ofAccess,
  ofConnections,
  ofCluster,
  ...features.map(({ alerts = {} }) => alerts),
  ofSettings,
  ofUpgrades,
  ofNode,
  general
]

export const alertDeclarations: ReadonlyArray<Alerting> = parts.flatMap((part) => Object.values(part))

/** By their names. */
export const alertKinds: ReadonlyMap<string, AlertKind> = new Map(
  alertDeclarations.filter(isAlertKind).map((kind) => [kind.name, kind])
)
