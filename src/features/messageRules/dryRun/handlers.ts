// Tries the draft of a message rule, and creates the table for its results.
import { Effect } from "effect"
import { readOnlyBecause } from "../../../manage/config/draftChange.ts"
import { Invalid, Refused } from "../../../manage/errors.ts"
import { type Handlers, logChange } from "../../../manage/server/Handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { bounded, limited, named, settingsOf } from "../../../manage/trials/dryRun.ts"
import { openSink } from "../openSink.ts"
import { fullReason } from "../Sink.ts"
import { columnsError, createTableSql } from "../sinks/sql/proposeTable.ts"
import { proposeDraftTable, requireTableName, tableDialectOf, tryDraftRule } from "../tryDraftRule.ts"
import type { NewTable, RuleTrialApi } from "./api.ts"

type Needs = Parts<
  | "api"
  | "auditLog"
  | "counters"
  | "currentSettings"
  | "log"
  | "nodeSettings"
  | "publish"
  | "requestLimits"
  | "retainer"
  | "scheduler"
  | "streams"
  | "trafficWatch"
>

const createTable = Effect.fnUntraced(function* (node: Needs, draft: NewTable) {
  const message = readOnlyBecause(node)
  if (message !== undefined) return yield* new Refused({ message, code: "switched_off" })
  yield* requireTableName(draft.table)
  const settings = yield* settingsOf(node, draft)
  const sink = yield* named("sinks", settings.sinks, draft.name)
  const dialect = yield* tableDialectOf(sink.type)
  const wrong = columnsError(dialect, draft.columns)
  if (wrong !== undefined) return yield* new Invalid({ message: `columns: ${wrong}` })
  yield* openSink(limited(sink, settings), settings.node).pipe(
    Effect.flatMap(({ execute }) => execute?.(createTableSql(dialect, draft.table, draft.columns)) ?? Effect.void),
    Effect.scoped,
    Effect.mapError((failure) => new Refused({ message: fullReason(failure) }))
  )
  yield* logChange(node, "table created", { sink: sink.name, table: draft.table })
})

export const handlers: Handlers<typeof RuleTrialApi, Needs> = (node) => ({
  rule: ({ payload }) => bounded(node, tryDraftRule(node, payload)),
  table: ({ payload }) => bounded(node, proposeDraftTable(node, payload)),
  createTable: ({ payload }) => bounded(node, createTable(node, payload))
})
