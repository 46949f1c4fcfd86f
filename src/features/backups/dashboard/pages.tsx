// Adds the page of backups, whose code loads on demand, and shows the age of the last scheduled backup on the overview.
import { spanText } from "../../../dashboard/format/numbers.ts"
import { overviewCards } from "../../../dashboard/slots.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"
import type { JointStatus } from "../../../manage/node/api.ts"
import { backupText } from "../../../manage/node/backupText.ts"

const LastBackup = () => {
  const backup = useLive<JointStatus>("status").value?.backup
  if (!backup) return null
  return <p class={`note ${backup.state === "ok" ? "idle" : "warn"}`}>Last backup: {backupText(backup, spanText)}</p>
}

overviewCards.add(LastBackup, 45)

addPart("backups", onDemand(async () => (await import("./Backups.tsx")).Backups), {
  title: "Backups",
  place: ["system", 2.5],
  icon: "M4 5h16v4H4zM6 9v10h12V9M10 13h4",
  manual: "docs/operate/backup.md",
  reads: "backups"
})
