// Receipts tell a publisher whether its message has arrived. Requests wait for a reply, and subscribers can learn the
// verified sender of a message.
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as alerts from "./alerts.ts"
import { management } from "./management.ts"
import { settings, verifiesSenders } from "./settings.ts"

export const receipts: Feature = {
  name: "receipts",
  settings,
  management,
  alerts,
  extensions: [
    {
      noun: "verified sender",
      phase: "core",
      inRecovery: true,
      isNeeded: verifiesSenders,
      load: () => import("./sender/layer.ts")
    },
    { noun: "receipt", phase: "core", inRecovery: true, load: () => import("./layer.ts") },
    {
      noun: "receipt",
      phase: "cluster",
      inRecovery: true,
      isNeeded: isInCluster,
      load: () => import("./clusterLayer.ts")
    }
  ]
}
