// The endpoints for the access rules in the node's store. All nodes of a cluster have the same ones.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone, everyone, merged } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { aboutPreview, DryRun, preview, previewedChange, previewQuery } from "../preview/schemas.ts"
import { jointPreview } from "../preview/Preview.ts"
import { dryRunWait } from "../timeLimits.ts"

/** A rule with the same keys as `[[rules]]` in a rule file. */
export const RuleTable = Schema.Record(Schema.String, Schema.Json)

export const KeptRule = Schema.Struct({
  number: Schema.Int,
  rule: RuleTable,
  /** If it is there, the rule never applies, because these earlier rules decide all its cases. */
  covered_by: Schema.optional(Schema.Array(Schema.Int))
})
export const RulesPage = Schema.Struct({ total: Schema.Int, rules: Schema.Array(KeptRule) })
export const NewRule = Schema.Struct({
  rule: RuleTable,
  /** Inserts the rule before the rule with this number. Without it, the rule becomes the last one. */
  before: Schema.optional(Schema.Int)
})
/** `asked` is false if authorization.sources has no "built_in". Then the rule has no effect. */
export const RuleAdded = Schema.Struct({ number: Schema.Int, asked: Schema.Boolean, preview })

export const RuleChange = Schema.Struct({
  /** The new content. Null deletes the rule. */
  rule: Schema.optional(Schema.NullOr(RuleTable)),
  /** Moves the rule before the rule with this number. Null moves it to the end. */
  before: Schema.optional(Schema.NullOr(Schema.Int)),
  /** The content that the caller has seen. If the rule has another one, nothing changes. */
  expected: Schema.optional(RuleTable)
})
/** `was_before` is the rule that followed it until now, or null if it was the last one. */
export const RuleChanged = Schema.Struct({ number: Schema.Int, was_before: Schema.NullOr(Schema.Int), preview })

export const AccessQuestion = Schema.Struct({
  action: Schema.Literals(["publish", "subscribe"]),
  topic: Schema.String,
  user_name: Schema.optional(Schema.String),
  client_id: Schema.optional(Schema.String),
  /** With a tenant, `user_name` and `topic` are those within it. */
  tenant: Schema.optional(Schema.String),
  address: Schema.optional(Schema.String),
  listener: Schema.optional(Schema.String),
  /** The claims of the client's token, as a JSON object. */
  claims: Schema.optional(Schema.String),
  qos: Schema.optional(Schema.Literals(["0", "1", "2"])),
  retain: Schema.optional(Schema.Literals(["true", "false"]))
})
/** `by` names the rule or the setting that decides. `by_text` is the text of a built-in rule. */
export const AccessResult = Schema.Struct({
  allowed: Schema.Boolean,
  by: Schema.String,
  by_text: Schema.optional(Schema.String)
})

export type AccessQuestion = typeof AccessQuestion.Type
export type AccessResult = typeof AccessResult.Type
export type KeptRule = typeof KeptRule.Type
export type RulesPage = typeof RulesPage.Type
export type RuleChange = typeof RuleChange.Type
export type RuleChanged = typeof RuleChanged.Type
export type NewRule = typeof NewRule.Type

export const RulesApi = group("rules", {
  prefix: "/api/v1/rules",
  summary: "Rules",
  description: "The access rules in the store of the node."
}, [
  HttpApiEndpoint.get("list", "/", { success: Schema.Array(KeptRule) }).pipe(declared({
    summary: "List the access rules",
    description:
      "The first rule that matches decides. A rule keeps its number as long as it exists. A rule with covered_by never applies, because these earlier rules decide all its cases.",
    combining: alone
  })),
  HttpApiEndpoint.get("page", "/page", {
    query: { skip: Schema.optional(Schema.FiniteFromString) },
    success: RulesPage
  }).pipe(declared({
    summary: "List 100 access rules",
    description: "skip is the number of rules before the first one of the response.",
    combining: alone
  })),
  HttpApiEndpoint.get("test", "/test", { query: AccessQuestion.fields, success: AccessResult, error: Invalid }).pipe(
    declared({
      summary: "Ask whether a client may publish or subscribe",
      description:
        "Asks all sources of rules, and names the rule that decides. Rewrites, $delayed, tenants, bans and disabled users count as for a real client. By default the client is called client, has no user name, and comes from 127.0.0.1 to the listener tcp. claims is a JSON object with the claims of its token. Rules that come with a login, as in a JWT, are not known here.",
      waits: dryRunWait,
      combining: alone
    })
  ),
  HttpApiEndpoint.post("add", "/", {
    query: previewQuery,
    payload: NewRule,
    success: [RuleAdded, DryRun],
    error: Refused
  }).pipe(declared({
    summary: "Add an access rule",
    description:
      `rule has the same keys as [[rules]] in a rule file. before is the number of the rule that follows; without it, the rule is the last one. ${aboutPreview}`,
    combining: alone
  })),
  HttpApiEndpoint.patch("change", "/:number", {
    params: { number: Schema.FiniteFromString },
    payload: RuleChange,
    query: previewQuery,
    success: [RuleChanged, DryRun],
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Edit or move an access rule",
    description:
      `Makes the change in one step. rule replaces the content and gives the rule a new number; null deletes the rule. before is the number of the rule that shall follow; null is the end. If expected differs from the present content, nothing changes. ${aboutPreview}`,
    combining: alone
  })),
  HttpApiEndpoint.post("reload", "/reload", { error: Refused }).pipe(declared({
    summary: "Read the rule files again",
    description: "If a file is invalid, the former rules stay in force.",
    combining: everyone("workers")
  })),
  HttpApiEndpoint.post("previewReload", "/reload/dry-run", { success: DryRun, error: Refused }).pipe(declared({
    summary: "Say what reading the rule files again would cost",
    description: "Reads the files and changes nothing. Returns their errors, or the preview.",
    unaudited: "it changes nothing",
    combining: merged<DryRun>("workers", (_, byNode) => ({ dry_run: true, preview: jointPreview(byNode) }), {
      addsMissing: false
    })
  })),
  HttpApiEndpoint.delete("remove", "/:number", { params: { number: Schema.FiniteFromString }, ...previewedChange })
    .pipe(
      declared({
        summary: "Delete an access rule",
        description: `The other rules keep their numbers. ${aboutPreview}`,
        combining: alone
      })
    )
])
