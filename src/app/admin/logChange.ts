// Writes the log line of a change that the management API was asked for.
// Invariant: each change has its own line, which names its author. The limit of equal lines does not apply.
import { Effect } from "effect"
import { Author } from "../../manage/Caller.ts"
import type { EventLog, LogFields } from "../../metrics/EventLog.ts"

export const logChange = (log: EventLog, message: string, fields: LogFields): Effect.Effect<void> =>
  Effect.gen(function* () {
    log.answer("info", message, { ...fields, by: yield* Author })
  })
