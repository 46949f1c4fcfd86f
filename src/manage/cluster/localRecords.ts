// Counts the records that no hand-over moves, so that a leave or an adoption can name them. They do not prevent it.
import { Effect } from "effect"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Parts } from "../server/NodeParts.ts"

export const localRecords = Effect.fnUntraced(function* ({ engine, extensions }: Parts<"engine" | "extensions">) {
  const found: Array<{ readonly kind: string; readonly count: number; readonly reason: string }> = []
  for (const { kind, reason, record } of extensions.hooks.flatMap((hooks) => hooks.leftBehind?.() ?? [])) {
    let count = 0
    yield* eachRecord(engine, record, () => count++)
    if (count > 0) found.push({ kind, count, reason })
  }
  return found
})
