// Gives the value of a record the shape of store format 4. Pure, idempotent, and the same on all nodes.
// The writer's thread loads this folder, so it must not load all of Effect.
// A replicated record keeps its timestamp. Nodes compare only timestamps, so a conversion causes no traffic.
import { currentDelayed, currentOutboxJob } from "../format3/messageRecords.ts"
import { currentBan, currentRole, currentRule, currentTimestamp, currentUser } from "./access.ts"
import { currentClock, currentConnection, currentMember, currentOutbox, currentTaken } from "./cluster.ts"
import { currentReceipt } from "./receipts.ts"
import type { RecordMigration } from "./RecordMigration.ts"
import { currentRevision } from "./settings.ts"
import { currentLog, currentSegment } from "./streams.ts"
import { currentUsage } from "./usage.ts"
import { currentWatchedTopics, currentWatchState } from "./watches.ts"

const byKind = new Map<string, RecordMigration>([
  ["account", currentRole],
  ["api_key", currentRole],
  ["ban", currentBan],
  ["clock", currentClock],
  // The version of the cluster has replaced these.
  ["cluster_capabilities", () => null],
  ["cluster_client", currentConnection],
  ["cluster_outbox", (row) => currentOutboxJob(currentOutbox(row))],
  ["cluster_record", currentTimestamp],
  ["cluster_self", currentMember],
  ["delayed", currentDelayed],
  ["receipt", currentReceipt],
  ["rule", currentRule],
  ["session_taken", currentTaken],
  ["settings_revision", currentRevision],
  ["stream_log", currentLog],
  ["stream_segment", currentSegment],
  ["usage", currentUsage],
  ["user", currentUser],
  ["watch_state", currentWatchState],
  ["watched_topics", currentWatchedTopics]
])

export const migratedKinds: ReadonlyArray<string> = [...byKind.keys()]

export const currentRecord: RecordMigration = (row) => {
  const migrate = byKind.get(row.kind)
  return migrate === undefined ? row : migrate(row)
}
