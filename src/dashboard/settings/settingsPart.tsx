// Adds the page of settings, whose code loads on demand.
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { circle } from "../widgets/Icon.tsx"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("settings", onDemand(async () => (await import("./Settings.tsx")).Settings), {
  title: texts.parts.settings,
  place: ["system", 2],
  icon: `M4 7h8M18 7h2M4 17h2M12 17h8${circle(15, 7, 3)}${circle(9, 17, 3)}`,
  manual: "docs/operate/configure.md"
})
