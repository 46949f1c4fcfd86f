// Counts the records that no hand-over moves, so that a leave or an adoption can name them. They do not prevent it.
import { Effect } from "effect"
import { deadLetterKind } from "../../features/messageRules/DeadLetters.ts"
import { stateKind } from "../../features/plugins/PluginStates.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"

export const localRecords = Effect.fnUntraced(function* ({ engine, messageRules }: ManagedNode) {
  if (engine === undefined) return []
  const values = { kind: "plugin_state", count: 0, reason: "each node has its own" }
  const letters = { kind: "refused_results", count: 0, reason: "this node has no message rules any more" }
  yield* eachRecord(engine, stateKind, () => values.count++)
  if (messageRules.current === undefined) yield* eachRecord(engine, deadLetterKind, () => letters.count++)
  return [values, letters].filter(({ count }) => count > 0)
})
