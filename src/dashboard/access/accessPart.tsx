// Adds the page of users and their access, whose code loads on demand.
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { lock } from "../widgets/Icon.tsx"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("access", onDemand(async () => (await import("./Access.tsx")).Access), {
  title: texts.parts.access,
  place: ["setUp", 2],
  icon: lock,
  manual: "docs/concepts/security.md#users-accounts-and-api-keys",
  reads: "users",
  filters: ["tab", "of"]
})
