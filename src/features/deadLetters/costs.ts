// Says which dead letters other settings would delete.
import { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import type { Cost } from "../../manage/preview/schemas.ts"
import { lowWatermark } from "./DeadLetters.ts"
import { DeadLettersService } from "./DeadLettersService.ts"

export const costsOf: FeatureCosts["costsOf"] = (node, { dead_letters: next }) =>
  Effect.sync((): ReadonlyArray<Cost> => {
    const letters = node.extensions.get(DeadLettersService)?.letters
    if (letters === undefined) return []
    const costs: Array<Cost> = []
    if (next.retentionMillis < node.currentSettings.dead_letters.retentionMillis) {
      const count = sumOf(letters.expiredUnder(next), ({ storedMessages }) => storedMessages)
      costs.push({ effect: "deletes", of: "dead_letters", count, detail: "that are older than the new retention" })
    }
    const { bytes, messages } = letters
    const limit = letters.maxBytes(next)
    if (limit < letters.maxBytes()) {
      const count = bytes > limit ? Math.ceil(messages * (1 - lowWatermark * limit / bytes)) : 0
      costs.push({ effect: "may_delete", of: "dead_letters", count, detail: "that exceed dead_letters.max_size" })
    }
    return costs
  })
