// Devices: the list of all clients that have connected, their onboarding, and the watches that tell when one fails.
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as ofDevices from "./alerts.ts"
import { deviceLabelKind } from "./DeviceLabel.ts"
import { management } from "./management.ts"
import { settings } from "./settings/index.ts"
import * as ofWatches from "./watches/alerts.ts"
import { WatcherService } from "./watches/WatcherService.ts"

export const devices: Feature = {
  name: "devices",
  settings,
  management,
  uses: ["alerts", "certificates", "messageRules"],
  records: [deviceLabelKind],
  alerts: { ...ofDevices, ...ofWatches },
  extensions: [
    { noun: "device", phase: "restored", inRecovery: true, load: () => import("./layer.ts") },
    {
      noun: "device",
      phase: "cluster",
      inRecovery: true,
      isNeeded: isInCluster,
      load: () => import("./clusterLayer.ts")
    },
    {
      noun: "watch",
      // A gateway announces itself as soon as a listener is open.
      phase: "joined",
      // A recovery broker runs no scans, but hands its topics over.
      inRecovery: true,
      isNeeded: ({ watches }) => watches.length > 0,
      provides: WatcherService,
      whileOff: {
        ends: [
          ofWatches.deviceMissing,
          ofWatches.devicesNotInstalled,
          ofWatches.topicSilent,
          ofWatches.valueAlarm,
          ofWatches.gatewayOptionOff,
          ofWatches.watchIncomplete
        ]
      },
      load: () => import("./watches/layer.ts")
    },
    {
      noun: "watch",
      phase: "listening",
      inRecovery: true,
      isNeeded: isInCluster,
      load: () => import("./watches/clusterLayer.ts")
    }
  ]
}
