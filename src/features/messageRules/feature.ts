// Message rules: SQL that selects messages and events, and brings the results to a sink.
import { ruleZone } from "../../config/sessionIds.ts"
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as alerts from "./alerts.ts"
import { management } from "./management.ts"
import { MessageRulesService } from "./MessageRulesService.ts"
import { VersionService } from "./VersionService.ts"
import { settings } from "./settings/index.ts"

export const messageRules: Feature = {
  name: "messageRules",
  settings,
  management,
  costs: { isNeeded: ({ message_rules }) => message_rules.length > 0, load: () => import("./costs.ts") },
  uses: ["alerts", "bridges", "payloads"],
  alerts,
  extensions: [{
    noun: "message rule",
    phase: "core",
    inRecovery: true,
    // The store may have sessions of message rules that are not in the settings any more.
    isNeeded: ({ message_rules }, { ruleSessions }) => message_rules.length > 0 || ruleSessions.all().length > 0,
    follow: ({ sessions }, renew) => sessions.kept.follow(ruleZone(""), renew),
    provides: MessageRulesService,
    whileOff: { ends: [alerts.messageRuleFaulty, alerts.sinkFailing, alerts.deadLetters, alerts.messageRuleNotice] },
    load: () => import("./layer.ts")
  }, {
    noun: "dead letter",
    phase: "cluster",
    inRecovery: true,
    isNeeded: isInCluster,
    provides: VersionService,
    load: () => import("./clusterLayer.ts")
  }]
}
