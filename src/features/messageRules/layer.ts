// Runs the message rules of a node.
import { Effect, Layer } from "effect"
import { addHooks } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { NotifierService } from "../alerts/channels/index.ts"
import { checks } from "./checks.ts"
import { MessageRules } from "./MessageRules.ts"
import { MessageRulesService } from "./MessageRulesService.ts"
import { messageRuleFamilies, messageRuleSample } from "./metrics.ts"

export const layer = Layer.effect(MessageRulesService)(Effect.gen(function* () {
  const node = yield* parts(
    "counters",
    "currentSettings",
    "engine",
    "extensions",
    "journal",
    "log",
    "monitor",
    "observers",
    "publish",
    "router",
    "ruleSessions",
    "scheduler",
    "sessions",
    "supervise",
    "zoneDrops",
    "zoneOf"
  )
  const rules = yield* MessageRules.prepare(node, () => node.extensions.get(NotifierService))
  node.monitor.add(rules, checks)
  yield* addHooks({
    apply: (settings) => rules.apply(settings),
    readsAlerts: (subject) => rules.readsAlarms(subject),
    beforeMetrics: Effect.suspend(() => rules.readWaiting),
    setAside: () => rules.setAside(),
    samples: () => rules.list().map(messageRuleSample),
    metrics: () => messageRuleFamilies(rules.list())
  })
  return rules
}))
