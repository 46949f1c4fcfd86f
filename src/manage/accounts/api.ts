// The endpoints for the accounts of operators. All nodes of a cluster have the same ones.
// No response contains a password or its hash.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { accountRoles } from "../../access/accounts/accountRoles.ts"
import { alone } from "../combining.ts"
import { changeByName, declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"
import { aboutPreview, previewedChange, previewQuery } from "../preview/schemas.ts"

const ListedAccount = Schema.Struct({
  name: Schema.String,
  ...tenantOfRow,
  role: Schema.Literals(accountRoles),
  since: Schema.Finite
})
export const AccountsPage = Schema.Struct({ ...pageFields, accounts: Schema.Array(ListedAccount) })
export type AccountsPage = typeof AccountsPage.Type

const NewAccount = Schema.Struct({
  name: Schema.String,
  ...tenantQuery,
  password: Schema.String,
  role: Schema.optional(Schema.Literals(accountRoles))
})

export const AccountsApi = group("accounts", {
  prefix: "/api/v1/accounts",
  summary: "Accounts",
  description: "The names and passwords with which people log in to the dashboard. They are separate from MQTT users."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: { ...pageQuery, ...tenantQuery },
    success: AccountsPage,
    error: [Invalid, NotFound]
  }).pipe(declared({
    summary: "List the accounts",
    description: `No response contains a password. ${paging}`,
    forTenants: "Only the tenant's accounts.",
    combining: alone,
    roles: ["administrator"]
  })),
  HttpApiEndpoint.post("add", "/", { payload: NewAccount, error: [NotFound, Refused] }).pipe(declared({
    summary: "Add an account",
    description:
      "The password has at least 8 characters. role is administrator by default. With tenant the account reaches only that tenant, and its name is TENANT/NAME.",
    forTenants: "The account belongs to the tenant.",
    combining: alone
  })),
  HttpApiEndpoint.put("password", "/:name/password", {
    payload: Schema.Struct({ password: Schema.String }),
    ...changeByName
  }).pipe(
    declared({
      summary: "Change the password of an account",
      description: "All logins of the account end.",
      forTenants: "Only the tenant's accounts.",
      combining: alone
    })
  ),
  HttpApiEndpoint.put("role", "/:name/role", {
    params: changeByName.params,
    payload: Schema.Struct({ role: Schema.Literals(accountRoles) }),
    ...previewedChange
  }).pipe(declared({
    summary: "Change the role of an account",
    description: `The logins of the account get the role at once. Its API keys keep theirs. ${aboutPreview}`,
    forTenants: "Only the tenant's accounts.",
    combining: alone
  })),
  HttpApiEndpoint.put("ownPassword", "/password", {
    payload: Schema.Struct({ present_password: Schema.String, password: Schema.String }),
    error: Refused
  }).pipe(declared({
    summary: "Change your own password",
    description:
      "It needs the login of an account. A wrong present_password counts as a guess. All logins of the account end.",
    forTenants: "Only the tenant's accounts.",
    combining: alone,
    roles: ["administrator", "viewer"]
  })),
  HttpApiEndpoint.delete("remove", "/:name", {
    params: changeByName.params,
    ...previewedChange,
    query: { keys: Schema.optional(Schema.Literals(["keep", "delete"])), ...previewQuery }
  }).pipe(declared({
    summary: "Delete an account",
    description:
      `All logins of the account end. keys=delete also deletes the API keys that it has made, and the keys that those have made. ${aboutPreview}`,
    forTenants: "Only the tenant's accounts.",
    combining: alone
  }))
])
