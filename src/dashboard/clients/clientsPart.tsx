// Adds the page of clients, whose code loads on demand.
import { clientsAdditions } from "../slots.ts"
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("clients", onDemand(async () => (await import("./Clients.tsx")).Page, clientsAdditions), {
  title: texts.parts.clients,
  place: ["traffic", 1],
  icon: "M7 7h10v10H7zM10 3v4M14 3v4M10 17v4M14 17v4M3 10h4M3 14h4M17 10h4M17 14h4",
  manual: "docs/guides/dashboard.md",
  reads: "clients",
  filters: ["view", "search", "of"]
})
