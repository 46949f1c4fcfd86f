// The endpoints for the keys of the HTTP API. All nodes of a cluster have the same ones.
// Only the response to `add` contains a secret.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { keyRoles } from "../../access/keys/ApiKey.ts"
import { alone } from "../combining.ts"
import { changeByName, changeOfOne, declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"

export const ListedKey = Schema.Struct({
  /** The user name for Basic authentication. That of a tenant's key is TENANT/NAME. */
  name: Schema.String,
  ...tenantOfRow,
  role: Schema.Literals(keyRoles),
  /** A publisher may publish to topics that match one of these filters. An empty list allows all topics. */
  topics: Schema.Array(Schema.String),
  since: Schema.Finite,
  /** Null if the key never expires. */
  expires_at: Schema.NullOr(Schema.Finite),
  /** "store", or "file" for a key of http.keys_file. */
  from: Schema.Literals(["store", "file"])
})
export const KeysPage = Schema.Struct({ ...pageFields, keys: Schema.Array(ListedKey) })
export const NewKey = Schema.Struct({
  name: Schema.String,
  ...tenantQuery,
  role: Schema.optional(Schema.Literals(keyRoles)),
  topics: Schema.optional(Schema.Array(Schema.String)),
  /** Null or missing if the key never expires. */
  milliseconds: Schema.optional(Schema.NullOr(Schema.Finite))
})
export const AddedKey = Schema.Struct({
  key: ListedKey,
  secret: Schema.String,
  /** The URL of the HTTP API for programs on the node's machine. Missing if HTTP listens on no port. */
  url: Schema.optional(Schema.String)
})

export type ListedKey = typeof ListedKey.Type
export type KeysPage = typeof KeysPage.Type
export type NewKey = typeof NewKey.Type
export type AddedKey = typeof AddedKey.Type

export const KeysApi = group("keys", {
  prefix: "/api/v1/keys",
  summary: "Keys",
  description: "The keys with which programs use this API."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: { ...pageQuery, ...tenantQuery },
    success: KeysPage,
    error: [Invalid, NotFound]
  }).pipe(declared({
    summary: "List the API keys",
    description: `No response contains a secret. ${paging}`,
    forTenants: "Only the tenant's keys.",
    combining: alone
  })),
  HttpApiEndpoint.post("add", "/", { payload: NewKey, success: AddedKey, error: [NotFound, Refused] }).pipe(declared({
    summary: "Make an API key",
    description:
      "Only this response contains the secret. role is administrator by default. topics are the filters to which a publisher may publish; without them it may publish to all topics. With tenant the key reaches only that tenant, and its name is TENANT/NAME.",
    forTenants: "The key belongs to the tenant.",
    combining: alone
  })),
  HttpApiEndpoint.delete("remove", "/:name", changeByName).pipe(declared({
    summary: "Delete an API key",
    description: "The key stops working at once.",
    forTenants: "Only the tenant's keys.",
    combining: alone
  })),
  HttpApiEndpoint.delete("removeByQuery", "/", { query: { name: Schema.String }, ...changeOfOne }).pipe(declared({
    summary: "Delete an API key that the query names",
    description: `Use it for the names "." and "..", which do not fit into a path.`,
    forTenants: "Only the tenant's keys.",
    combining: alone
  }))
])
