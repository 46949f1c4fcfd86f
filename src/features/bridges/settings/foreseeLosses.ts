// Says which queued messages of bridges other settings would delete.
import { bridgeZone } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import { lineOf, queuedIn, removedQueue } from "../../../manage/config/stored/foreseeEffects.ts"
import type { SettingsHost } from "../../../manage/config/stored/SettingsHost.ts"
import type { BridgeTopic } from "./bridges.ts"

/** A new filter may take over the messages of any former one. */
const lowersMaxAge = (before: ReadonlyArray<BridgeTopic>, after: BridgeTopic): boolean => {
  const outgoing = before.filter(({ direction }) => direction !== "in")
  const same = outgoing.filter(({ filter, localPrefix }) =>
    filter === after.filter && localPrefix === after.localPrefix
  )
  return after.direction !== "in" &&
    (same.length > 0 ? same : outgoing).some(({ maxAgeMillis }) => after.maxAgeMillis < maxAgeMillis)
}

export function* foreseeLosses(host: SettingsHost, next: Settings) {
  for (const { name, topics } of host.currentSettings.bridges) {
    const after = next.bridges.find((one) => one.name === name)
    if (after === undefined) yield* removedQueue(host, bridgeZone(name), `bridge ${name}`)
    else if (after.topics.some((one) => lowersMaxAge(topics, one))) {
      yield* lineOf(
        queuedIn(host, bridgeZone(name)),
        (amount) => `deletes up to ${amount} in the queue of bridge ${name}, if they exceed the max_age of their topic`
      )
    }
  }
}
