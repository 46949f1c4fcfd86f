// Adds the page of listeners, whose code loads on demand.
import { listenersAdditions } from "../slots.ts"
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("listeners", onDemand(async () => (await import("./Listeners.tsx")).Listeners, listenersAdditions), {
  title: texts.parts.listeners,
  place: ["setUp", 1],
  icon: "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4",
  concern: "certificate",
  manual: "docs/reference/listeners.md"
})
