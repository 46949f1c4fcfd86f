// The dry run of a client's token, and the schemas of the dry runs that features add to the group "trials".
// Most take a draft: the name of a table, and a change as for PATCH /api/v1/config. Without a change they try the table
// as it is. A dry run stores nothing, and has the same limits as a stored change.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../combining.ts"
import { ConfigChange } from "../config/api.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { dryRunWait } from "../timeLimits.ts"

export const draft = { name: Schema.String, set: ConfigChange.fields.set, unset: ConfigChange.fields.unset }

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
  advice: Schema.optional(Schema.String),
  /** True if the step has neither failed nor shown that all is well. `advice` then says what to check. */
  is_doubtful: Schema.optional(Schema.Boolean)
})

export const ChannelDraft = Schema.Struct(draft)

export const SinkDryRun = Schema.Struct({ ok: Schema.Boolean, steps: Schema.Array(DryRunStep) })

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
export type ChannelDraft = typeof ChannelDraft.Type
export type SinkDryRun = typeof SinkDryRun.Type

export const error = [Invalid, NotFound, Refused] as const

export const aboutTrials = {
  prefix: "/api/v1/trials",
  summary: "Dry runs",
  description:
    "Tests of bridges, message rules, sinks, Kafka sources, channels and single sign-on that need not be stored yet, and of tokens."
} as const

export const TrialsApi = group("trials", aboutTrials, [
  HttpApiEndpoint.post("token", "/token", { payload: TokenDraft, success: TokenDryRun, error }).pipe(declared({
    summary: "Test the token of a client",
    description:
      "Checks a JWT as a login would, and returns its user, rights and claims. A refusal is part of the response. set and unset change the settings of tokens for this dry run only.",
    waits: dryRunWait,
    combining: alone
  }))
])
