// Adds the page of all that waits, whose code loads on demand.
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("queues", onDemand(async () => (await import("./Queues.tsx")).Queues), {
  title: texts.parts.queues,
  place: ["traffic", 2.5],
  icon: "M4 6h10M4 12h10M4 18h10M18 8l3 4-3 4",
  manual: "docs/guides/dashboard.md#see-what-waits",
  reads: "sessions"
})
