// Bridges: connections to other MQTT brokers.
import { bridgeZone } from "../../config/sessionIds.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as alerts from "./alerts.ts"
import { BridgesService } from "./BridgesService.ts"
import { management } from "./management.ts"
import { settings } from "./settings/index.ts"

export const bridges: Feature = {
  name: "bridges",
  settings,
  management,
  costs: { isNeeded: ({ bridges }) => bridges.length > 0, load: () => import("./costs.ts") },
  alerts,
  upgradeSteps: async () => (await import("./upgradeSteps.ts")).upgradeSteps,
  extensions: [{
    noun: "bridge",
    phase: "joined",
    inRecovery: true,
    isNeeded: ({ bridges }, { losses, sessions: { bridges: register } }) =>
      !losses.isLocked && (bridges.length > 0 || register.made.length > 0 || register.named().length > 0),
    follow: ({ losses, sessions: { bridges: register, kept } }, renew) => {
      // Another node of the cluster may make or remove a bridge.
      let made: string | undefined
      register.follow(() => {
        const before = made
        made = JSON.stringify(register.made)
        if (made !== before) renew()
      })
      kept.follow(bridgeZone(""), renew)
      if (losses.isLocked) losses.whenUnlocked(renew)
    },
    provides: BridgesService,
    whileOff: { ends: [alerts.bridgeDown, alerts.bridgeStalled, alerts.bridgeQueueNearlyFull] },
    load: () => import("./layer.ts")
  }]
}
