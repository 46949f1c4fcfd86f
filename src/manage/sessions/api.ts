// The endpoints for sessions. A session may outlive the connection of its client.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { ClientDetails } from "../clients/api.ts"
import { holder, mergedPages } from "../combining.ts"
import { changeOfOne, endpoint, group } from "../endpoint.ts"
import { Invalid, NotFound } from "../errors.ts"
import { nodeField, pageFields, pageQuery, paging } from "../pages.ts"

export const ListedSession = Schema.Struct({
  ...nodeField,
  client_id: Schema.String,
  user_name: Schema.NullOr(Schema.String),
  connected: Schema.Boolean,
  /** True if the session is on disk. */
  stored: Schema.Boolean,
  /** The time for which the session outlives the connection. Null means for ever. */
  expiry_seconds: Schema.NullOr(Schema.Finite),
  /** The time at which the session expires. Null if the client is connected or the session never expires. */
  expires_at: Schema.NullOr(Schema.Finite),
  subscriptions: Schema.Int,
  /** Messages in the client's queue, and messages that it has not acknowledged yet. */
  owed: Schema.Int
})

export const SessionsPage = Schema.Struct({ ...pageFields, sessions: Schema.Array(ListedSession) })

export const SessionsQuery = Schema.Struct({
  ...pageQuery,
  sort: Schema.optional(Schema.Literals(["client_id", "owed", "expires_at"])),
  user_name: Schema.optional(Schema.String),
  /** "false" for the sessions of clients that are away. */
  connected: Schema.optional(Schema.Literals(["true", "false"]))
})

export type ListedSession = typeof ListedSession.Type
export type SessionsPage = typeof SessionsPage.Type

const params = { clientId: Schema.String }

export const SessionsApi = group("sessions", {
  prefix: "/api/v1/sessions",
  summary: "Sessions",
  description: "The sessions of this node. A session may outlive the connection of its client."
}, [
  endpoint(HttpApiEndpoint.get("list", "/", { query: SessionsQuery.fields, success: SessionsPage, error: Invalid }), {
    summary: "List the sessions",
    description: `connected=false lists the sessions of clients that are away. ${paging}`,
    combining: mergedPages
  }),
  endpoint(HttpApiEndpoint.get("show", "/:clientId", { params, success: ClientDetails, error: NotFound }), {
    summary: "Show a session",
    description: "Gives the same response as /api/v1/clients/ID.",
    combining: holder
  }),
  endpoint(HttpApiEndpoint.delete("end", "/:clientId", { params, ...changeOfOne }), {
    summary: "End a session",
    description:
      "Deletes the session with its subscriptions and all messages that wait in it. Disconnects the client if it is connected. A will that waits is published.",
    combining: holder
  })
])
