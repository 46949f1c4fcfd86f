// Adds the page of bridges, and their line on the overview.
import { lineOfNames } from "../../../dashboard/overview/SetUp.tsx"
import { setUpLines, waitingLines } from "../../../dashboard/slots.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import type { BridgesList } from "../api.ts"
import { Bridges } from "./Bridges.tsx"
import { bridgeTexts as t } from "./texts.ts"

declare module "../../../dashboard/state/parts.ts" {
  interface PartNames {
    readonly bridges: true
  }
}

addPart("bridges", Bridges, {
  title: t.title,
  place: ["setUp", 3],
  icon: "M4 8h16l-4-4M20 16H4l4 4",
  concern: "bridge",
  manual: "docs/concepts/bridges.md"
})

setUpLines.add(() => lineOfNames("bridges", useLive<BridgesList>("bridges").value?.bridges, t), 30)

waitingLines.add(() =>
  useLive<BridgesList>("bridges").value?.bridges
    .map(({ name, queued_messages: messages }) => ({ part: "bridges", name, messages })) ?? []
)
