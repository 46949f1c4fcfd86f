// Says which queued results, dead letters and files of message rules other settings would delete.
import { Effect } from "effect"
import { ruleZone } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import type { Cost } from "../../manage/preview/schemas.ts"
import { keptQueueCost, queueCost } from "../../manage/preview/losses.ts"
import { MessageRulesService } from "./MessageRulesService.ts"

export const costsOf: FeatureCosts["costsOf"] = Effect.fnUntraced(function* (node, next) {
  const ofRules = node.currentSettings.message_rules.flatMap((before): ReadonlyArray<Cost> => {
    const { name } = before
    const after = next.message_rules.find((one) => one.name === name)
    if (after === undefined) {
      const [zone, owner] = [ruleZone(name), `message rule ${name}`]
      return [
        before.keep
          ? keptQueueCost(node, zone, owner)
          : queueCost(node, "may_delete", zone, `that ${owner} has not sent yet`)
      ]
    }
    if (after.setAsideMessages >= before.setAsideMessages && after.setAsideBytes >= before.setAsideBytes) return []
    const count = node.extensions.get(MessageRulesService)?.deadLetters.excessOver(after) ?? 0
    return [{
      effect: "may_delete",
      of: "dead_letters",
      count,
      detail: `of message rule ${name} when the next one comes`
    }]
  })
  return [...ofRules, ...yield* ofFiles(node.currentSettings, next)]
})

const ofFiles = Effect.fnUntraced(function* (former: Settings, next: Settings) {
  const costs: Array<Cost> = []
  for (const sink of next.sinks) {
    const before = former.sinks.find(({ name }) => name === sink.name)
    if (sink.maxFiles === 0 || before === undefined || before.maxFiles === sink.maxFiles) continue
    const count = yield* Effect.promise(async () =>
      (await import("./sinks/file/sink.ts")).countExcessFiles(sink, former.node.dataDir)
    )
    if (count === 0) continue
    costs.push({ effect: "may_delete", of: "files", count, detail: `of sink ${sink.name} when its next file begins` })
  }
  return costs
})
