// Home Assistant: the broker appears there as a device, by MQTT discovery.
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as alerts from "./alerts.ts"
import { announcedIn } from "./announced.ts"
import { EntitiesService } from "./EntitiesService.ts"
import { settings } from "./settings.ts"

export const homeAssistant: Feature = {
  name: "homeAssistant",
  settings,
  uses: ["alerts"],
  alerts,
  extensions: [{
    noun: "entity of Home Assistant",
    phase: "ready",
    // The entities of an earlier run have to be removed.
    isNeeded: ({ home_assistant }, { retainer }) => home_assistant.discovery || announcedIn(retainer).length > 0,
    provides: EntitiesService,
    whileOff: { ends: [alerts.sensorsLeftOut] },
    load: () => import("./layer.ts")
  }, {
    noun: "entity of Home Assistant",
    phase: "ready",
    isNeeded: isInCluster,
    load: () => import("./clusterLayer.ts")
  }]
}
