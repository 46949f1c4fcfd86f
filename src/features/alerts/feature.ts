// Alerts for the operator: their history, and the channels that tell of them. The core raises the alerts.
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as ofChannels from "./channels/alerts.ts"
import { NotifierService } from "./channels/NotifierService.ts"
import { management } from "./management.ts"
import { settings } from "./settings/index.ts"

export const alerts: Feature = {
  name: "alerts",
  settings,
  management,
  alerts: ofChannels,
  extensions: [
    { noun: "history of alerts", phase: "store", inRecovery: true, load: () => import("./layer.ts") },
    {
      noun: "history of alerts",
      phase: "cluster",
      inRecovery: true,
      isNeeded: isInCluster,
      load: () => import("./clusterLayer.ts")
    },
    {
      noun: "channel",
      phase: "joined",
      inRecovery: true,
      isNeeded: ({ channels }) => channels.length > 0,
      provides: NotifierService,
      load: () => import("./channels/layer.ts")
    },
    {
      noun: "channel",
      phase: "ready",
      isNeeded: isInCluster,
      load: () => import("./channels/clusterLayer.ts")
    },
    {
      noun: "heartbeat",
      phase: "listening",
      // Only the first worker sends it, so the others cannot hide its silence.
      isNeeded: ({ alerts, node }) => alerts.heartbeatUrl !== "" && node.worker <= 1,
      whileOff: { ends: [ofChannels.heartbeatFailing] },
      load: () => import("./channels/heartbeatLayer.ts")
    }
  ]
}
