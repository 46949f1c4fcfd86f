// The endpoints for the keys of the HTTP API. All nodes of a cluster have the same ones.
// Only the response to `add` contains a secret.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { keyRoles } from "../../access/keys/ApiKey.ts"
import { alone } from "../combining.ts"
import { changeByName, declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"
import { aboutPreview, previewedChange, previewQuery } from "../preview/schemas.ts"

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
  /** Its creator and, if that is a key, the creators of that key. Missing if the creator is unknown. */
  created_by: Schema.optional(Schema.Array(Schema.String)),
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
    query: { ...pageQuery, ...tenantQuery, created_by: Schema.optional(Schema.String) },
    success: KeysPage,
    error: [Invalid, NotFound]
  }).pipe(declared({
    summary: "List the API keys",
    description:
      `No response contains a secret. created_by selects the keys of a creator such as "account ann", and the keys that those have made. ${paging}`,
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
  HttpApiEndpoint.delete("remove", "/:name", { params: changeByName.params, ...previewedChange }).pipe(declared({
    summary: "Delete an API key",
    description: `The key stops working at once. ${aboutPreview}`,
    forTenants: "Only the tenant's keys.",
    combining: alone
  })),
  HttpApiEndpoint.delete("removeByQuery", "/", { ...previewedChange, query: { name: Schema.String, ...previewQuery } })
    .pipe(declared({
      summary: "Delete an API key that the query names",
      description: `Use it for the names "." and "..", which do not fit into a path.`,
      forTenants: "Only the tenant's keys.",
      combining: alone
    })),
  HttpApiEndpoint.delete("removeByCreator", "/created-by/:creator", {
    params: { creator: Schema.String },
    success: Schema.Struct({ deleted: Schema.Array(Schema.String) }),
    error: Refused
  }).pipe(declared({
    summary: "Delete the API keys of a creator",
    description: `Deletes each key whose created_by has this name, such as "person ann" or "key backend".`,
    forTenants: "Only the tenant's keys.",
    combining: alone
  }))
])
