// Says which queued messages of bridges other settings would delete, or leave as a kept queue.
import { Effect } from "effect"
import { bridgeZone } from "../../config/sessionIds.ts"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import { keptQueueCost, queueCost } from "../../manage/preview/losses.ts"
import type { BridgeTopic } from "./settings/bridges.ts"

/** A new filter may take over the messages of any former one. */
const lowersMaxAge = (before: ReadonlyArray<BridgeTopic>, after: BridgeTopic): boolean => {
  const outgoing = before.filter(({ direction }) => direction !== "in")
  const same = outgoing.filter(({ filter, localPrefix }) =>
    filter === after.filter && localPrefix === after.localPrefix
  )
  return after.direction !== "in" &&
    (same.length > 0 ? same : outgoing).some(({ maxAgeMillis }) => after.maxAgeMillis < maxAgeMillis)
}

export const costsOf: FeatureCosts["costsOf"] = (node, next) =>
  Effect.sync(() =>
    node.currentSettings.bridges.flatMap(({ name, topics }) => {
      const [zone, after] = [bridgeZone(name), next.bridges.find((one) => one.name === name)]
      if (after === undefined) return [keptQueueCost(node, zone, `bridge ${name}`)]
      return after.topics.some((one) => lowersMaxAge(topics, one))
        ? [queueCost(node, "may_delete", zone, `in the queue of bridge ${name}, if they exceed the new max_age`)]
        : []
    })
  )
