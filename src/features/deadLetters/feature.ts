// Dead letters: keeps the stored deliveries that the broker gives up, so that an operator can send them again.
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as alerts from "./alerts.ts"
import { management } from "./management.ts"
import { settings } from "./settings.ts"

export const deadLetters: Feature = {
  name: "deadLetters",
  settings,
  management,
  alerts,
  costs: { isNeeded: () => true, load: () => import("./costs.ts") },
  extensions: [
    { noun: "dead letter", phase: "core", inRecovery: true, load: () => import("./layer.ts") },
    {
      noun: "dead letter",
      phase: "cluster",
      inRecovery: true,
      isNeeded: isInCluster,
      load: () => import("./clusterLayer.ts")
    }
  ]
}
