// The endpoints that remove a tenant, or a user with its data. The node that gets the request writes a marker, and each
// node deletes its own part when the marker arrives (purge.ts).
import { Record, Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sum } from "../../base/std/collections.ts"
import { type All, alone, merged, Missing, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { NotFound, Refused } from "../errors.ts"
import { items } from "./items.ts"

export const RemovalPreview = Schema.Struct({
  name: Schema.String,
  /** The removal needs this value. */
  confirm: Schema.String,
  /** By kind, such as "users" or "queued_messages". A kind without any is left out. */
  counts: Schema.Record(Schema.String, Schema.Int),
  missing
})
export type RemovalPreview = typeof RemovalPreview.Type

export const Removed = Schema.Struct({
  name: Schema.String,
  /** The nodes that have not finished. They go on by themselves, also after a restart. */
  pending: Schema.Array(Missing)
})
export type Removed = typeof Removed.Type

const combined = merged<RemovalPreview>("members", (all: All<RemovalPreview>) => {
  const totals = Record.map(items, ({ isShared }, item) => {
    const ofNodes = all.map(({ counts }) => counts[item] ?? 0)
    return isShared ? Math.max(...ofNodes) : sum(ofNodes)
  })
  return { ...all[0], counts: Record.filter(totals, (count) => count > 0) }
})

const name = { name: Schema.String }
const confirm = { confirm: Schema.optional(Schema.String) }
const error = [NotFound, Refused] as const
const ownUsers = "A tenant names its own users. The operator's access rules and bans stay."
const aboutPending =
  "confirm is the value from the preview. The response waits for up to 5 s for the nodes. Those in pending finish by themselves."

export const RemovalApi = group("removal", {
  prefix: "/api/v1",
  summary: "Removal of tenants and users",
  description: "Deletes all that a tenant or a user has on all nodes, also on those that are away."
}, [
  HttpApiEndpoint.get("previewTenant", "/tenants/:name/removal", { params: name, success: RemovalPreview, error })
    .pipe(declared({
      summary: "Count what the removal of a tenant would delete",
      description: "The counts lack the data of the nodes in missing.",
      combining: combined
    })),
  HttpApiEndpoint.delete("removeTenant", "/tenants/:name", { params: name, query: confirm, success: Removed, error })
    .pipe(declared({
      summary: "Remove a tenant with all its data",
      description: `Its wills are not published, and its certificates are revoked. ${aboutPending}`,
      combining: alone
    })),
  HttpApiEndpoint.get("previewUser", "/user-removal", { query: name, success: RemovalPreview, error })
    .pipe(declared({
      summary: "Count what the removal of a user would delete",
      description: "The user may be deleted already. The counts then show what it has left.",
      forTenants: ownUsers,
      combining: combined
    })),
  HttpApiEndpoint.delete("removeUser", "/user-removal", { query: { ...name, ...confirm }, success: Removed, error })
    .pipe(declared({
      summary: "Remove a user with its data",
      description: `Its wills are not published, and its certificates are revoked. History stays. ${aboutPending}`,
      forTenants: ownUsers,
      combining: alone
    }))
])
