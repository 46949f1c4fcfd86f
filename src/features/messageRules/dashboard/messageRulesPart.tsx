// Adds the page of message rules, whose code loads on demand.
import { addPart } from "../../../dashboard/state/parts.ts"
import { texts } from "../../../dashboard/texts.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"

addPart("rules", onDemand(async () => (await import("./MessageRules.tsx")).MessageRules), {
  title: texts.parts.rules,
  place: ["setUp", 4],
  icon: "M4 5h16l-6 8v7l-4-2v-5z",
  manual: "docs/concepts/message-rules.md"
})
