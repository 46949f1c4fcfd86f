// The endpoints for sessions. A session may outlive the connection of its client.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { ClientDetails } from "../clients/api.ts"
import { holder, merged, mergedPages, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { nodeField, pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"
import { aboutPreview, deletionQuery, preview, previewedChange, previewQuery } from "../preview/schemas.ts"
import { jointPreview } from "../preview/Preview.ts"

export const ListedSession = Schema.Struct({
  ...nodeField,
  client_id: Schema.String,
  ...tenantOfRow,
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

const filters = {
  ...tenantQuery,
  user_name: Schema.optional(Schema.String),
  /** "false" for the sessions of clients that are away. */
  connected: Schema.optional(Schema.Literals(["true", "false"])),
  /** Only the sessions of clients that have been away for at least this time. */
  offline_for_seconds: Schema.optional(Schema.FiniteFromString.check(Schema.isGreaterThan(0)))
}

export const SessionsQuery = Schema.Struct({
  ...pageQuery,
  sort: Schema.optional(Schema.Literals(["client_id", "owed", "expires_at"])),
  ...filters
})

export const DeletionQuery = Schema.Struct({
  ...filters,
  /** The beginning of the client ids. */
  prefix: Schema.optional(Schema.String),
  /** Required, so that a misspelled name deletes nothing. */
  dry_run: Schema.Literals(["true", "false"]),
  as_of: deletionQuery.as_of
})

/** Counts the sessions that were deleted, or that a dry run would delete. `connected` counts those with a client. */
export const SessionsDeleted = Schema.Struct({
  dry_run: Schema.Boolean,
  sessions: Schema.Int,
  connected: Schema.Int,
  messages: Schema.Int,
  preview,
  missing
})

export const Assignment = Schema.Struct({
  /** The user who gets the sessions. */
  to: Schema.String,
  client_id: Schema.optional(Schema.String),
  /** The user who has them now, or had them until it was deleted. */
  user_name: Schema.optional(Schema.String)
}).annotate({ examples: [{ to: "meter-17", client_id: "meter-17" }] })

export const SessionsAssigned = Schema.Struct({ sessions: Schema.Int, messages: Schema.Int, missing })

export type Assignment = typeof Assignment.Type
export type SessionsAssigned = typeof SessionsAssigned.Type
export type ListedSession = typeof ListedSession.Type
export type DeletionQuery = typeof DeletionQuery.Type
export type SessionsDeleted = typeof SessionsDeleted.Type
export type SessionsPage = typeof SessionsPage.Type

const params = { clientId: Schema.String }

export const SessionsApi = group("sessions", {
  prefix: "/api/v1/sessions",
  summary: "Sessions",
  description: "The sessions of this node. A session may outlive the connection of its client."
}, [
  HttpApiEndpoint.get("list", "/", { query: SessionsQuery.fields, success: SessionsPage, error: [Invalid, NotFound] })
    .pipe(
      declared({
        summary: "List the sessions",
        description: `connected=false lists the sessions of clients that are away. ${paging}`,
        forTenants: "Only the tenant's sessions.",
        combining: mergedPages
      })
    ),
  HttpApiEndpoint.get("show", "/:clientId", { params, query: tenantQuery, success: ClientDetails, error: NotFound })
    .pipe(declared({
      summary: "Show a session",
      description: "Gives the same response as /api/v1/clients/ID.",
      forTenants: "Only the tenant's sessions.",
      combining: holder
    })),
  HttpApiEndpoint.post("assign", "/assign", {
    query: tenantQuery,
    payload: Assignment,
    success: SessionsAssigned,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Give sessions to another user",
    description:
      "Needs client_id or user_name, and a session must match both. The user in to can then resume the sessions, and gets the waiting messages that its access rules allow. A client of the former user is disconnected.",
    forTenants: "Only the tenant's sessions.",
    combining: merged<SessionsAssigned>("members", (all) => ({
      sessions: sumOf(all, ({ sessions }) => sessions),
      messages: sumOf(all, ({ messages }) => messages)
    }))
  })),
  HttpApiEndpoint.delete("end", "/:clientId", {
    params,
    ...previewedChange,
    query: { ...tenantQuery, ...previewQuery }
  }).pipe(declared({
    summary: "End a session",
    description:
      `Deletes the session with its subscriptions and all messages that wait in it. Disconnects the client if it is connected. A will that waits is published. ${aboutPreview}`,
    forTenants: "Only the tenant's sessions.",
    combining: holder
  })),
  HttpApiEndpoint.delete("endAll", "/", {
    query: DeletionQuery.fields,
    success: SessionsDeleted,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "End all sessions that match",
    description:
      "Needs at least one filter, and a session must match all of them. dry_run=true only counts, and dry_run=false deletes. With the value as_of of a preview, it spares the sessions that have come to match since. The deletion goes on if the request is cancelled.",
    exampleQuery: { offline_for_seconds: "604800", dry_run: "true" },
    forTenants: "Only the tenant's sessions.",
    combining: merged<SessionsDeleted>("members", (all, byNode) => ({
      preview: jointPreview(byNode),
      dry_run: all[0].dry_run,
      sessions: sumOf(all, ({ sessions }) => sessions),
      connected: sumOf(all, ({ connected }) => connected),
      messages: sumOf(all, ({ messages }) => messages)
    }))
  }))
])
