// Says which queued messages of bridges other settings would delete, or leave as a kept queue.
import { Effect } from "effect"
import { bridgeZone } from "../../config/sessionIds.ts"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import { keptQueueCost, queueCost } from "../../manage/preview/losses.ts"
import type { BridgeTopic } from "./settings/bridges.ts"

/** An entry with another filter may take topics that had no limit. */
const lowersMaxAge = ({ filter, localPrefix, maxAgeMillis }: BridgeTopic, former: ReadonlyArray<BridgeTopic>) =>
  maxAgeMillis !== Infinity &&
  !former.some((one) => one.filter === filter && one.localPrefix === localPrefix && one.maxAgeMillis <= maxAgeMillis)

export const costsOf: FeatureCosts["costsOf"] = (node, next) =>
  Effect.sync(() =>
    node.currentSettings.bridges.flatMap(({ name, topics }) => {
      const [zone, after] = [bridgeZone(name), next.bridges.find((one) => one.name === name)]
      if (after === undefined) return [keptQueueCost(node, zone, `bridge ${name}`)]
      return after.topics.some((one) => lowersMaxAge(one, topics))
        ? [queueCost(node, "may_delete", zone, `in the queue of bridge ${name}, if they exceed the new max_age`)]
        : []
    })
  )
