// The endpoint that declares a credential leaked.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone, Missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Refused } from "../errors.ts"
import { credentialKinds } from "./credentialKinds.ts"

/** The wills and delayed messages of a stolen credential that will not be published. */
export const StoppedMessages = Schema.Struct({
  wills: Schema.Int,
  delayed_messages: Schema.Int,
  /** The nodes and workers that the counts lack. */
  missing: Schema.Array(Missing)
})
export type StoppedMessages = typeof StoppedMessages.Type

export const LeaksApi = group("leaks", {
  prefix: "/api/v1/leaks",
  summary: "Leaked credentials",
  description: "Stops the wills and delayed messages that a thief has left."
}, [
  HttpApiEndpoint.post("declare", "/", {
    payload: Schema.Struct({
      kind: Schema.Literals(credentialKinds),
      name: Schema.String.check(Schema.isMinLength(1), Schema.isMaxLength(1_024))
    }).annotate({ examples: [{ kind: "user", name: "meter-17" }] }),
    success: Schema.Struct({ stopped: StoppedMessages }),
    error: Refused
  }).pipe(declared({
    summary: "Declare a credential leaked",
    description:
      "All nodes disconnect its clients, and delete its wills and delayed messages. Later logins are not affected, so first delete the credential or replace its secret.",
    forTenants: "Only the tenant's users, keys and accounts.",
    combining: alone
  }))
])
