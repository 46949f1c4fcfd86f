// All kinds of alerts, and all reasons why a warning or a counter raises none. A part's file `alerts.ts` exports only
// such declarations, so a new kind needs no line here.
import * as ofAccess from "../../access/alerts.ts"
import * as ofBridges from "../../bridge/alerts.ts"
import * as ofKafkaSources from "../../bridge/kafka/alerts.ts"
import * as ofCluster from "../../cluster/alerts.ts"
import * as ofConnections from "../../connection/alerts.ts"
import * as ofListeners from "../../listener/alerts.ts"
import * as ofMessageRules from "../../messageRules/alerts.ts"
import { type Alerting, type AlertKind, isAlertKind } from "../../metrics/AlertKind.ts"
import * as general from "../../metrics/generalAlerts.ts"
import * as ofChannels from "../../notify/alerts.ts"
import * as ofPlugins from "../../plugin/alerts.ts"
import * as ofPublishing from "../../publish/alerts.ts"
import * as ofSessions from "../../session/alerts.ts"
import * as ofStore from "../../store/alerts.ts"
import * as ofStreams from "../../stream/alerts.ts"
import * as ofSettings from "../config/alerts.ts"
import * as ofDevices from "../devices/alerts.ts"
import * as ofNode from "../node/alerts.ts"
import * as ofWatches from "../watches/alerts.ts"

const parts: ReadonlyArray<Readonly<Record<string, Alerting>>> = [
  ofStore,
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
  ofChannels,
  general
]

export const alertDeclarations: ReadonlyArray<Alerting> = parts.flatMap((part) => Object.values(part))

/** By their names. */
export const alertKinds: ReadonlyMap<string, AlertKind> = new Map(
  alertDeclarations.filter(isAlertKind).map((kind) => [kind.name, kind])
)
