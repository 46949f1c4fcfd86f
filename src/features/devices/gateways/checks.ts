// Finds the gateways whose settings keep a watch from seeing dead sensors.
import type { AlertCheck } from "../../../manage/health/AlertCheck.ts"
import { gatewayOptionOff } from "../watches/alerts.ts"
import type { Watcher } from "../watches/Watcher.ts"
import { neededOptions } from "./zigbee2mqtt.ts"

export const checks: ReadonlyArray<AlertCheck<Watcher>> = [{
  kinds: [gatewayOptionOff],
  *find({ sensors, topics }) {
    for (const { settings: watch } of sensors.isListing ? topics.watches : []) {
      const sentences = (watch.preset === "zigbee2mqtt" ? watch.topics : []).flatMap((filter) => {
        const base = filter.slice(0, -"/#".length)
        const needed = neededOptions(watch, sensors.get(`${base}/bridge`)?.lacks ?? [])
        return needed.length === 0 ? [] : `In the Zigbee2MQTT with the base topic ${base}, set ${needed.join(" and ")}.`
      })
      const message = `The watch ${watch.name} can miss dead sensors. ${sentences.join(" ")}`
      if (sentences.length > 0) yield { kind: gatewayOptionOff, subject: watch.name, message }
    }
  }
}]
