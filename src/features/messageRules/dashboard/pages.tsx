// Adds the page of message rules, whose code loads on demand. The overview and each topic link to it.
import { lineOfNames } from "../../../dashboard/overview/SetUp.tsx"
import { setUpLines, topicActions, waitingLines } from "../../../dashboard/slots.ts"
import { isOpen } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { goToNew } from "../../../dashboard/state/route.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"
import type { MessageRulesList } from "../api.ts"
import { pageTexts as t } from "./pageTexts.ts"

declare module "../../../dashboard/state/parts.ts" {
  interface PartNames {
    readonly rules: true
  }
}

addPart("rules", onDemand(async () => (await import("./MessageRules.tsx")).MessageRules), {
  title: t.title,
  place: ["setUp", 4],
  icon: "M4 5h16l-6 8v7l-4-2v-5z",
  concern: "message_rule",
  manual: "docs/concepts/message-rules.md"
})

setUpLines.add(() => lineOfNames("rules", useLive<MessageRulesList>("message-rules").value?.rules, t), 40)

waitingLines.add(() =>
  useLive<MessageRulesList>("message-rules").value?.rules
    .map(({ name, stored: messages }) => ({ part: "rules", name, messages })) ?? []
)

topicActions.add(({ topic }) =>
  isOpen("message-rules") ? <button onClick={() => goToNew("rules", topic)}>{t.toDatabase}</button> : null
)
