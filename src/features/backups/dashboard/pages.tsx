// Shows the age of the last scheduled backup on the overview.
import { spanText } from "../../../dashboard/format/numbers.ts"
import { overviewCards } from "../../../dashboard/slots.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import type { JointStatus } from "../../../manage/node/api.ts"
import { backupText } from "../../../manage/node/backupText.ts"

const LastBackup = () => {
  const backup = useLive<JointStatus>("status").value?.backup
  if (!backup) return null
  return <p class={`note ${backup.state === "ok" ? "idle" : "warn"}`}>Last backup: {backupText(backup, spanText)}</p>
}

overviewCards.add(LastBackup, 45)
