// All kinds of alerts, and all reasons why a warning or a counter raises none. A part's file `alerts.ts` exports only
// such declarations, so a new kind needs no line here.
import * as ofBackups from "../../features/backups/alerts.ts"
import * as ofHome from "../../features/homeAssistant/alerts.ts"
import * as ofAccess from "../../access/alerts.ts"
import * as ofBridges from "../../features/bridges/alerts.ts"
import * as ofKafkaSources from "../../features/kafka/source/alerts.ts"
import * as ofCluster from "../../cluster/alerts.ts"
import * as ofConnections from "../../broker/connection/alerts.ts"
import * as ofListeners from "../../broker/listener/alerts.ts"
import * as ofMessageRules from "../../features/messageRules/alerts.ts"
import { type Alerting, type AlertKind, isAlertKind } from "../../metrics/AlertKind.ts"
import * as general from "../../metrics/generalAlerts.ts"
import * as ofChannels from "../../features/alerts/channels/alerts.ts"
import * as ofPlugins from "../../features/plugins/alerts.ts"
import * as ofPublishing from "../../broker/publish/alerts.ts"
import * as ofSessions from "../../broker/session/alerts.ts"
import * as ofStore from "../../store/alerts.ts"
import * as ofStreams from "../../broker/stream/alerts.ts"
import * as ofSettings from "../config/alerts.ts"
import * as ofDevices from "../../features/devices/alerts.ts"
import * as ofNode from "../node/alerts.ts"
import * as ofWatches from "../../features/devices/watches/alerts.ts"

const parts: ReadonlyArray<Readonly<Record<string, Alerting>>> = [
  ofStore,
  ofBackups,
  ofSessions,
  ofPublishing,
  ofStreams,
  ofListeners,
  ofAccess,
  ofConnections,
  ofDevices,
  ofCluster,
  ofBridges,
  ofKafkaSources,
  ofMessageRules,
  ofPlugins,
  ofSettings,
  ofNode,
  ofWatches,
  ofHome,
  ofChannels,
  general
]

export const alertDeclarations: ReadonlyArray<Alerting> = parts.flatMap((part) => Object.values(part))

/** By their names. */
export const alertKinds: ReadonlyMap<string, AlertKind> = new Map(
  alertDeclarations.filter(isAlertKind).map((kind) => [kind.name, kind])
)
