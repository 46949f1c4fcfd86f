// Adds the page of message rules, whose code loads on demand.
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("rules", onDemand(async () => (await import("./MessageRules.tsx")).MessageRules), {
  title: texts.parts.rules,
  place: ["setUp", 4],
  icon: "M4 5h16l-6 8v7l-4-2v-5z",
  manual: "docs/concepts/message-rules.md"
})
