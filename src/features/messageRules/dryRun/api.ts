// The endpoints that try a message rule before it is stored, and propose its table. Only `createTable` changes
// something.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { type All, alone, merged } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { distinctMessages } from "../../../manage/messages/distinctMessages.ts"
import { dryRunWait } from "../../../manage/timeLimits.ts"
import { aboutTrials, draft, error } from "../../../manage/trials/api.ts"
import { typesWithTables } from "../settings/sinks.ts"

const Example = Schema.Struct({ topic: Schema.String, payload: Schema.String })

export const RuleDraft = Schema.Struct({
  sql: Schema.String.annotate({ examples: [`SELECT payload.temp AS temp FROM "sensors/#"`] }),
  template: Schema.optional(Schema.String),
  /** Messages to try before the recent ones. */
  messages: Schema.optional(Schema.Array(Example))
})
export type RuleDraft = typeof RuleDraft.Type

export const RuleRemark = Schema.Struct({
  key: Schema.Literals(["sql", "template"]),
  message: Schema.String,
  line: Schema.optional(Schema.Int),
  column: Schema.optional(Schema.Int)
})
export type RuleRemark = typeof RuleRemark.Type

export const TriedMessage = Schema.Struct({
  source: Schema.Literals(["given", "stream", "latest", "retained"]),
  at: Schema.Finite,
  topic: Schema.String,
  /** The beginning of the payload. Bytes that are not UTF-8 are in base64. */
  payload: Schema.String,
  /** The first results. Each has its fields as a text in JSON, and the filled template if the draft has one. */
  results: Schema.Array(Schema.Struct({ json: Schema.String, filled: Schema.optional(Schema.String) })),
  total_results: Schema.Int,
  /** True if the payload, a result or the list of results is shortened. */
  shortened: Schema.Boolean,
  /** Why the rule drops the message, or cannot read it as JSON. */
  problem: Schema.optional(Schema.String)
})
export type TriedMessage = typeof TriedMessage.Type

export const RuleDryRun = Schema.Struct({
  /** The rule cannot start with these. Then there are no messages. */
  faults: Schema.Array(RuleRemark),
  warnings: Schema.Array(RuleRemark),
  topic_filters: Schema.Array(Schema.String),
  messages: Schema.Array(TriedMessage)
})
export type RuleDryRun = typeof RuleDryRun.Type

export const TableDraft = Schema.Struct({
  sql: RuleDraft.fields.sql,
  messages: RuleDraft.fields.messages,
  type: Schema.Literals(typesWithTables),
  /** The name of the table, with or without a schema. */
  table: Schema.String,
  /** If the rule selects the payload, each JSON field of the messages gets a column too. */
  split_payload: Schema.optional(Schema.Boolean)
})
export type TableDraft = typeof TableDraft.Type

export const NewTable = Schema.Struct({
  ...draft,
  table: TableDraft.fields.table,
  /** As in the proposal. Only the types that a proposal can have are allowed. */
  columns: Schema.Array(Schema.Struct({ name: Schema.String, type: Schema.String }))
})
export type NewTable = typeof NewTable.Type

export const ProposedTable = Schema.Struct({
  create_table: Schema.String,
  /** The INSERT statement, for the setting `template` of the rule. */
  template: Schema.String,
  /** `guessed` is true if no message had a value for the column. */
  columns: Schema.Array(Schema.Struct({ name: Schema.String, type: Schema.String, guessed: Schema.Boolean }))
})
export type ProposedTable = typeof ProposedTable.Type

/** The topic tree of a node has only the messages that were published there. */
const combinedDryRun = (all: All<RuleDryRun>): RuleDryRun => {
  const given = all[0].messages.filter(({ source }) => source === "given")
  const recent = all.flatMap(({ messages }) => messages).toSorted((one, other) => other.at - one.at)
  return { ...all[0], messages: distinctMessages([...given, ...recent], ({ payload, topic }) => [topic, payload]) }
}

const knownColumns = ({ columns }: ProposedTable): number => columns.filter(({ guessed }) => !guessed).length

const bestTable = (all: All<ProposedTable>): ProposedTable =>
  all.reduce((best, one) => knownColumns(one) > knownColumns(best) ? one : best)

export const RuleTrialApi = group("trials", aboutTrials, [
  HttpApiEndpoint.post("rule", "/rule", { payload: RuleDraft, success: RuleDryRun, error }).pipe(declared({
    summary: "Run a message rule on recent messages",
    description:
      "Takes the messages from streams, the topic tree and the retained messages. Nothing is published or written. An error in the SQL is part of the response.",
    unaudited: "it changes nothing",
    waits: dryRunWait,
    combining: merged("members", combinedDryRun, { addsMissing: false })
  })),
  HttpApiEndpoint.post("table", "/table", { payload: TableDraft, success: ProposedTable, error }).pipe(declared({
    summary: "Propose a table for the results of a message rule",
    description: "Returns CREATE TABLE and the matching INSERT. The types follow from recent messages.",
    unaudited: "it changes nothing",
    waits: dryRunWait,
    combining: merged("members", bestTable, { addsMissing: false })
  })),
  HttpApiEndpoint.post("createTable", "/create-table", { payload: NewTable, error }).pipe(declared({
    summary: "Create a proposed table in the database of a sink",
    description:
      "This is no dry run: the table stays. set and unset describe a sink that is not stored yet. The status is 409 if the table exists, or the database refuses.",
    waits: { seconds: dryRunWait.seconds, for: "the database" },
    combining: alone
  }))
])
