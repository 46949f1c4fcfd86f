// The endpoints that say how the users and the access rules of the store take effect, and who gets in then.
// They change nothing. The HTTP client confirms by sending the change to the stored settings.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../combining.ts"
import { declared, group } from "../endpoint.ts"

export const Activation = Schema.Struct({
  /** True if the broker uses them already. Then there is nothing to change. */
  active: Schema.Boolean,
  /** True if the users of tenants can log in, although the others cannot. */
  active_for_tenants: Schema.optional(Schema.Boolean),
  /** The body for PATCH /api/v1/config. */
  change: Schema.Struct({ revision: Schema.Int, set: Schema.Record(Schema.String, Schema.Json) }),
  /** The same change for a settings file. */
  toml: Schema.String,
  /** Sentences that say who gets in after the change. */
  consequences: Schema.Array(Schema.String),
  /** Why the API cannot make the change. It names the location that sets the key. */
  obstacle: Schema.optional(Schema.String)
})
export type Activation = typeof Activation.Type

export type Subject = "users" | "rules"

const confirming = "Changes nothing. To confirm, send the field change to PATCH /api/v1/config."

export const ActivationApi = group("activation", {
  prefix: "/api/v1/activation",
  summary: "Activation",
  description: "The users and access rules of the store have no effect until the settings name them."
}, [
  HttpApiEndpoint.get("users", "/users", { success: Activation }).pipe(declared({
    summary: "Show the change that lets the stored users log in",
    description: `Says who gets in after the change. ${confirming}`,
    combining: alone
  })),
  HttpApiEndpoint.get("rules", "/rules", { success: Activation }).pipe(declared({
    summary: "Show the change that applies the stored access rules",
    description: `Says what clients may do after the change. ${confirming}`,
    combining: alone
  }))
])
