// The endpoints that try a bridge, a message rule, a sink or a channel before it is stored. Each takes a draft: the name of the
// table, and a change as for PATCH /api/v1/config. Without a change they try the table as it is.
// `token` tries the token of a client.
// A dry run stores nothing, and has the same limits as a stored change. Only `createTable` changes something, and
// `channel` sends a test.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { typesWithTables } from "../../features/messageRules/settings/sinks.ts"
import { type All, alone, merged } from "../combining.ts"
import { ConfigChange } from "../config/api.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"

const draft = { name: Schema.String, set: ConfigChange.fields.set, unset: ConfigChange.fields.unset }

export const DryRunStep = Schema.Struct({
  /**
   * For a bridge: settings, name, tcp, tls, websocket, connack, suback, publish. For a sink: settings, connect, template.
   * For a Kafka source: settings, connect, group, record.
   * For a channel: settings, send. For single sign-on: settings, discovery, login, role, recheck.
   */
  step: Schema.String,
  ok: Schema.Boolean,
  /** The finding, or the reason for the failure. */
  text: Schema.String,
  advice: Schema.optional(Schema.String)
})

export const BridgeDraft = Schema.Struct({
  ...draft,
  /** A topic at the remote broker, to which the dry run sends one message. */
  publish: Schema.optional(Schema.String)
})

export const BridgeDryRun = Schema.Struct({
  ok: Schema.Boolean,
  /** The steps of an address end with the first that fails. */
  addresses: Schema.Array(
    Schema.Struct({ address: Schema.String, ok: Schema.Boolean, steps: Schema.Array(DryRunStep) })
  )
})

export const SinkDraft = Schema.Struct({
  ...draft,
  /** The template of a message rule. A database then checks its statement, but does not run it. */
  template: Schema.optional(Schema.String)
})

export const ChannelDraft = Schema.Struct(draft)

export const SinkDryRun = Schema.Struct({ ok: Schema.Boolean, steps: Schema.Array(DryRunStep) })

export const SsoDraft = Schema.Struct({
  set: draft.set,
  unset: draft.unset,
  redirect_uri: Schema.String.annotate({ examples: ["https://broker.example.com/sso/callback"] }),
  /** For the second request: the verifier of the first one, and the query with which the provider has called back. */
  verifier: Schema.optional(Schema.String),
  response: Schema.optional(Schema.String)
})

export const SsoDryRun = Schema.Struct({
  ...SinkDryRun.fields,
  login: Schema.optional(Schema.Struct({ url: Schema.String, verifier: Schema.String })),
  /** By their source: id_token, access_token or userinfo. */
  claims: Schema.optional(Schema.Record(Schema.String, Schema.Unknown))
})

const Example = Schema.Struct({ topic: Schema.String, payload: Schema.String })

export const RuleDraft = Schema.Struct({
  sql: Schema.String.annotate({ examples: [`SELECT payload.temp AS temp FROM "sensors/#"`] }),
  template: Schema.optional(Schema.String),
  /** Messages to try before the recent ones. */
  messages: Schema.optional(Schema.Array(Example))
})

export const RuleRemark = Schema.Struct({
  key: Schema.Literals(["sql", "template"]),
  message: Schema.String,
  line: Schema.optional(Schema.Int),
  column: Schema.optional(Schema.Int)
})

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

export const RuleDryRun = Schema.Struct({
  /** The rule cannot start with these. Then there are no messages. */
  faults: Schema.Array(RuleRemark),
  warnings: Schema.Array(RuleRemark),
  topic_filters: Schema.Array(Schema.String),
  messages: Schema.Array(TriedMessage)
})

export const TableDraft = Schema.Struct({
  sql: RuleDraft.fields.sql,
  messages: RuleDraft.fields.messages,
  type: Schema.Literals(typesWithTables),
  /** The name of the table, with or without a schema. */
  table: Schema.String,
  /** If the rule selects the payload, each JSON field of the messages gets a column too. */
  split_payload: Schema.optional(Schema.Boolean)
})

export const NewTable = Schema.Struct({
  ...draft,
  table: TableDraft.fields.table,
  /** As in the proposal. Only the types that a proposal can have are allowed. */
  columns: Schema.Array(Schema.Struct({ name: Schema.String, type: Schema.String }))
})

export const ProposedTable = Schema.Struct({
  create_table: Schema.String,
  /** The INSERT statement, for the setting `template` of the rule. */
  template: Schema.String,
  /** `guessed` is true if no message had a value for the column. */
  columns: Schema.Array(Schema.Struct({ name: Schema.String, type: Schema.String, guessed: Schema.Boolean }))
})

export const TokenDraft = Schema.Struct({
  set: draft.set,
  unset: draft.unset,
  token: Schema.String,
  /** Without it, the client takes the id that the token names. */
  client_id: Schema.optional(Schema.String),
  listener: Schema.optional(Schema.String),
  /** A topic or a filter, for `decisions`. The default is "#". */
  topic: Schema.optional(Schema.String)
})

export const TokenDryRun = Schema.Struct({
  ok: Schema.Boolean,
  /** Why the token is refused. */
  reason: Schema.optional(Schema.String),
  warnings: Schema.Array(Schema.String),
  kind: Schema.optional(Schema.Literals(["access", "id", "refresh", "logout"])),
  /** Those of a refused token may be forged. */
  claims: Schema.optional(Schema.Record(Schema.String, Schema.Json)),
  login: Schema.optional(Schema.Struct({
    user_name: Schema.NullOr(Schema.String),
    /** Null if the token allows any. */
    client_id: Schema.NullOr(Schema.String),
    superuser: Schema.Boolean,
    expires_at: Schema.NullOr(Schema.Finite),
    /** The first access rules of the token, and the built-in ones that concern its client. */
    rules: Schema.Array(Schema.String),
    /** What all sources of access rules decide about `topic`. */
    decisions: Schema.Array(Schema.Struct({
      action: Schema.Literals(["publish", "subscribe"]),
      topic: Schema.String,
      allowed: Schema.Boolean,
      by: Schema.String
    }))
  }))
})

export type TokenDraft = typeof TokenDraft.Type
export type TokenDryRun = typeof TokenDryRun.Type
export type DryRunStep = typeof DryRunStep.Type
export type BridgeDraft = typeof BridgeDraft.Type
export type BridgeDryRun = typeof BridgeDryRun.Type
export type SinkDraft = typeof SinkDraft.Type
export type ChannelDraft = typeof ChannelDraft.Type
export type SinkDryRun = typeof SinkDryRun.Type
export type SsoDraft = typeof SsoDraft.Type
export type SsoDryRun = typeof SsoDryRun.Type
export type RuleDraft = typeof RuleDraft.Type
export type RuleRemark = typeof RuleRemark.Type
export type TriedMessage = typeof TriedMessage.Type
export type RuleDryRun = typeof RuleDryRun.Type
export type TableDraft = typeof TableDraft.Type
export type NewTable = typeof NewTable.Type
export type ProposedTable = typeof ProposedTable.Type

export const maxTriedMessages = 10

/** Keeps the first of the messages with the same topic and payload, and at most `maxTriedMessages`. */
export const distinctMessages = <A>(
  messages: ReadonlyArray<A>,
  contentOf: (message: A) => readonly [topic: string, payload: string]
): ReadonlyArray<A> => {
  const byContent = new Map<string, A>()
  for (const message of messages) {
    if (byContent.size === maxTriedMessages) break
    const content = contentOf(message).join("\0")
    if (!byContent.has(content)) byContent.set(content, message)
  }
  return [...byContent.values()]
}

/** The topic tree of a node has only the messages that were published there. */
const combinedDryRun = (all: All<RuleDryRun>): RuleDryRun => {
  const given = all[0].messages.filter(({ source }) => source === "given")
  const recent = all.flatMap(({ messages }) => messages).toSorted((one, other) => other.at - one.at)
  return { ...all[0], messages: distinctMessages([...given, ...recent], ({ payload, topic }) => [topic, payload]) }
}

const knownColumns = ({ columns }: ProposedTable): number => columns.filter(({ guessed }) => !guessed).length

const bestTable = (all: All<ProposedTable>): ProposedTable =>
  all.reduce((best, one) => knownColumns(one) > knownColumns(best) ? one : best)

const error = [Invalid, NotFound, Refused] as const

export const TrialsApi = group("trials", {
  prefix: "/api/v1/trials",
  summary: "Dry runs",
  description:
    "Tests of bridges, message rules, sinks, Kafka sources, channels and single sign-on that need not be stored yet, and of tokens."
}, [
  HttpApiEndpoint.post("bridge", "/bridge", { payload: BridgeDraft, success: BridgeDryRun, error }).pipe(declared({
    summary: "Connect to the remote broker of a bridge step by step",
    description:
      "Does the same as emqttd bridge test, from this node. set and unset change the settings for this dry run only. A running bridge stays connected.",
    combining: alone
  })),
  HttpApiEndpoint.post("sink", "/sink", { payload: SinkDraft, success: SinkDryRun, error }).pipe(declared({
    summary: "Connect to the target of a sink",
    description: "Writes no result. set and unset change the settings for this dry run only.",
    combining: alone
  })),
  HttpApiEndpoint.post("kafkaSource", "/kafka-source", { payload: ChannelDraft, success: SinkDryRun, error }).pipe(
    declared({
      summary: "Connect to the topic of a Kafka source",
      description:
        "Tries its templates on a recent record. It publishes and commits nothing. set and unset change the settings for this dry run only.",
      combining: alone
    })
  ),
  HttpApiEndpoint.post("channel", "/channel", { payload: ChannelDraft, success: SinkDryRun, error }).pipe(declared({
    summary: "Send a test to the draft of a channel",
    description: "The test is really sent. set and unset change the settings for this test only.",
    combining: alone
  })),
  HttpApiEndpoint.post("token", "/token", { payload: TokenDraft, success: TokenDryRun, error }).pipe(declared({
    summary: "Test the token of a client",
    description:
      "Checks a JWT as a login would, and returns its user, rights and claims. A refusal is part of the response. set and unset change the settings of tokens for this dry run only.",
    combining: alone
  })),
  HttpApiEndpoint.post("sso", "/sso", { payload: SsoDraft, success: SsoDryRun, error }).pipe(declared({
    summary: "Test a login by single sign-on",
    description:
      "The first request returns the URL of the provider. The second one takes the provider's response, and returns the claims and the role. set and unset change the settings for this test only.",
    combining: alone
  })),
  HttpApiEndpoint.post("rule", "/rule", { payload: RuleDraft, success: RuleDryRun, error }).pipe(declared({
    summary: "Run a message rule on recent messages",
    description:
      "Takes the messages from streams, the topic tree and the retained messages. Nothing is published or written. An error in the SQL is part of the response.",
    unaudited: "it changes nothing",
    combining: merged("members", combinedDryRun, { addsMissing: false })
  })),
  HttpApiEndpoint.post("table", "/table", { payload: TableDraft, success: ProposedTable, error }).pipe(declared({
    summary: "Propose a table for the results of a message rule",
    description: "Returns CREATE TABLE and the matching INSERT. The types follow from recent messages.",
    unaudited: "it changes nothing",
    combining: merged("members", bestTable, { addsMissing: false })
  })),
  HttpApiEndpoint.post("createTable", "/create-table", { payload: NewTable, error }).pipe(declared({
    summary: "Create a proposed table in the database of a sink",
    description:
      "This is no dry run: the table stays. set and unset describe a sink that is not stored yet. The status is 409 if the table exists, or the database refuses.",
    combining: alone
  }))
])
