// Says which queued messages of bridges other settings would delete.
import { Effect, Equal } from "effect"
import { bridgeZone } from "../../config/sessionIds.ts"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import { queueLoss } from "../../manage/preview/losses.ts"

export const costsOf: FeatureCosts["costsOf"] = (node, next) =>
  Effect.sync(() =>
    node.currentSettings.bridges.flatMap(({ name, topics }) => {
      const after = next.bridges.find((one) => one.name === name)
      const loss = (condition: string) => [
        queueLoss(node, bridgeZone(name), `in the queue of bridge ${name}${condition}`)
      ]
      if (after === undefined) return loss(" after 7 days, unless it returns")
      return topics.some((one) => one.direction !== "in" && !after.topics.some(Equal.equals(one)))
        ? loss(", if they match no topic or exceed its max_age")
        : []
    })
  )
