// Says which queued messages of bridges other settings would delete.
import { Equal } from "effect"
import { bridgeZone } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import { lineOf, queuedIn, removedQueue } from "../../../manage/config/stored/foreseeEffects.ts"
import type { SettingsHost } from "../../../manage/config/stored/SettingsHost.ts"

export function* foreseeLosses(host: SettingsHost, next: Settings) {
  for (const { name, topics } of host.currentSettings.bridges) {
    const after = next.bridges.find((one) => one.name === name)
    if (after === undefined) yield* removedQueue(host, bridgeZone(name), `bridge ${name}`)
    else if (topics.some((one) => one.direction !== "in" && !after.topics.some(Equal.equals(one)))) {
      yield* lineOf(
        queuedIn(host, bridgeZone(name)),
        (amount) =>
          `deletes up to ${amount} in the queue of bridge ${name}, if they match no topic or exceed its max_age`
      )
    }
  }
}
