// The endpoints for the users in the node's store. All nodes of a cluster have the same users, but each of them has to
// disconnect its own clients of a user.
// No response contains a hash. Only the response that generates a password contains it.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone, anyone, everyone } from "../combining.ts"
import { changeByName, declared, group } from "../endpoint.ts"
import { NotFound, Refused } from "../errors.ts"
import { tenantQuery } from "../pages.ts"
import { aboutPreview, previewedChange, previewQuery } from "../preview/schemas.ts"

export const KeptUser = Schema.Struct({
  name: Schema.String,
  superuser: Schema.Boolean,
  /** The SCRAM methods that this user can log in with. */
  scram: Schema.Array(Schema.String),
  /** Only a disabled user has this field. */
  disabled: Schema.optional(Schema.Boolean),
  /** The only client id that the user may connect with. */
  client_id: Schema.optional(Schema.String),
  /** Only the user of a tenant has this field. Its name is TENANT/NAME. */
  tenant: Schema.optional(Schema.String)
})
export const UsersPage = Schema.Struct({ total: Schema.Int, users: Schema.Array(KeptUser) })
export const NewUser = Schema.Struct({
  name: Schema.String,
  password: Schema.String,
  superuser: Schema.optional(Schema.Boolean),
  /** Adds two access rules that limit the user to the topics below its name. */
  own_topics: Schema.optional(Schema.Boolean),
  /** The user belongs to this tenant, and logs in as TENANT/NAME. */
  tenant: Schema.optional(Schema.String)
})
export const UsersToGenerate = Schema.Struct({
  names: Schema.Array(Schema.String),
  superuser: NewUser.fields.superuser,
  own_topics: NewUser.fields.own_topics,
  tenant: NewUser.fields.tenant
})
export const UserWithPassword = Schema.Struct({ name: Schema.String, password: Schema.String })

export type UsersToGenerate = typeof UsersToGenerate.Type
export type UserWithPassword = typeof UserWithPassword.Type
export type KeptUser = typeof KeptUser.Type
export type UsersPage = typeof UsersPage.Type
export type NewUser = typeof NewUser.Type

const kicks = (body: unknown): boolean =>
  typeof body === "object" && body !== null && "kick" in body && body.kick === true

/** Says whether the clients of the user are disconnected, whatever `authentication.when_revoked` is. */
const kick = Schema.optional(Schema.Literals(["true", "false"]))
const withKick = anyone(({ query }) => query.get("kick") === "true" && query.get("dry_run") !== "true")

const ofTenant = "Only the tenant's users."
const newOfTenant = "The user belongs to the tenant, up to tenants.max_users, and without own_topics."

export const UsersApi = group("users", {
  prefix: "/api/v1/users",
  summary: "Users",
  description: "MQTT users in the store of the node, with their passwords."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: {
      limit: Schema.optional(Schema.FiniteFromString),
      after: Schema.optional(Schema.String),
      search: Schema.optional(Schema.String),
      name: Schema.optional(Schema.String),
      ...tenantQuery
    },
    success: UsersPage,
    error: NotFound
  }).pipe(declared({
    summary: "List the users",
    description:
      "The users are in the order of their names. after is the last name of the page before. search is a part of the name, in any letter case. name lists only the user with exactly this name.",
    forTenants: ofTenant,
    combining: alone
  })),
  HttpApiEndpoint.post("generate", "/generate", {
    payload: UsersToGenerate,
    success: Schema.Struct({ users: Schema.Array(UserWithPassword) }),
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Add users with generated passwords",
    description:
      "Only this response shows the passwords. They are random and have a fast hash, so thousands of devices can log in at once. A request adds all of its 1 to 1,000 names, or none. own_topics needs a single name.",
    forTenants: newOfTenant,
    combining: alone
  })),
  HttpApiEndpoint.post("add", "/", { payload: NewUser, error: [NotFound, Refused] }).pipe(declared({
    summary: "Add a user",
    description:
      "A superuser may publish and subscribe to every topic. own_topics adds two access rules that limit the user to NAME/#. They stay if the user is deleted.",
    forTenants: newOfTenant,
    combining: alone
  })),
  HttpApiEndpoint.patch("change", "/:name", {
    payload: Schema.Struct({
      disabled: Schema.optional(Schema.Boolean),
      client_id: Schema.optional(Schema.NullOr(Schema.String))
    }).annotate({ examples: [{ disabled: true }] }),
    params: changeByName.params,
    ...previewedChange
  }).pipe(declared({
    summary: "Disable a user, or bind it to a client id",
    description:
      `A missing field keeps its value, and a client_id of null allows every client id again. Clients that may no longer connect are disconnected. ${aboutPreview}`,
    forTenants: ofTenant,
    combining: alone
  })),
  HttpApiEndpoint.put("password", "/:name/password", {
    payload: Schema.Struct({ password: Schema.String, kick: Schema.optional(Schema.Boolean) }),
    ...changeByName
  }).pipe(declared({
    summary: "Change the password of a user",
    description: "Clients that are connected stay connected, unless kick is true.",
    forTenants: ofTenant,
    combining: anyone(({ body }) => kicks(body()))
  })),
  HttpApiEndpoint.post("generatePassword", "/:name/password/generate", {
    params: changeByName.params,
    success: UserWithPassword,
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Generate a new password for a user",
    description: "Only this response shows the password. Clients that are connected stay connected.",
    forTenants: ofTenant,
    combining: alone
  })),
  HttpApiEndpoint.post("kick", "/:name/kick", { params: changeByName.params, success: changeByName.success }).pipe(
    declared({
      summary: "Disconnect the clients of a user",
      description: "They can connect again if they have the present password.",
      forTenants: ofTenant,
      combining: everyone("members")
    })
  ),
  HttpApiEndpoint.delete("remove", "/:name", {
    params: changeByName.params,
    ...previewedChange,
    query: { kick, ...previewQuery }
  }).pipe(declared({
    summary: "Delete a user",
    description:
      `Its clients are disconnected on all nodes, unless kick is false or authentication.when_revoked is "keep" and kick is missing. Its sessions and messages stay; /api/v1/user-removal counts and deletes them. A later user of this name gets the sessions only through /api/v1/sessions/assign. ${aboutPreview}`,
    forTenants: ofTenant,
    combining: withKick
  })),
  HttpApiEndpoint.delete("removeByQuery", "/", {
    ...previewedChange,
    query: { name: Schema.String, kick, ...previewQuery }
  }).pipe(declared({
    summary: "Delete a user that the query names",
    description: `Use it for the names "." and "..", which do not fit into a path.`,
    forTenants: ofTenant,
    combining: withKick
  }))
])
