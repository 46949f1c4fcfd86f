// The replicated records that go with their tenant. test/features/tenants/removalPolicies.ts accounts for all other
// kinds.
import { accountKind } from "../../access/accounts/Account.ts"
import { loginKind } from "../../access/accounts/Logins.ts"
import type { Ban } from "../../access/bans/Ban.ts"
import { banKind } from "../../access/bans/Bans.ts"
import { keyKind } from "../../access/keys/ApiKeys.ts"
import { leakKind, tenantOfMarker } from "../../access/leaks/Leaks.ts"
import { userKind } from "../../access/users/User.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { RecordKind } from "../../store/RecordKind.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { Item } from "./items.ts"

interface RecordsOfTenants {
  readonly kind: RecordKind
  /** The report leaves out records without an item. */
  readonly item?: Item
  /** Returns the key of the record's tenant. */
  readonly tenantOf: (entry: unknown, node: Parts<"builtIn">) => string | undefined
}

export const tenantIn = (entry: unknown): string | undefined =>
  typeof entry === "object" && entry !== null && "tenant" in entry && typeof entry.tenant === "string"
    ? entry.tenant
    : undefined

const tenantOfLogin = (entry: unknown, { builtIn: { accounts, keys } }: Parts<"builtIn">): string | undefined => {
  const { by, name } = entry as { readonly by: string; readonly name: string } // It is a record of `loginKind`.
  return tenantIn(by === "account" ? accounts.find(name) : by === "key" ? keys.find(name) : undefined)
}

const tenantOfBan = (entry: unknown): string | undefined => {
  const { kind, value } = entry as Ban // It is a record of `banKind`.
  return kind === "client_id" ? tenantOfSession(value) : undefined
}

const tenantOfLeak = (entry: unknown): string | undefined => {
  const { name } = entry as { readonly name: string } // It is a record of `leakKind`.
  return tenantOfMarker(name)
}

/** Each node deletes these records, in this order. */
export const recordsOfTenants = ({ features }: Parts<"features">): ReadonlyArray<RecordsOfTenants> => [
  { kind: loginKind, item: "logins", tenantOf: tenantOfLogin },
  ...features.flatMap(({ login }) => login ?? []).map(({ kind }) => ({
    kind,
    item: "logins" as const,
    tenantOf: tenantIn
  })),
  { kind: accountKind, item: "accounts", tenantOf: tenantIn },
  { kind: keyKind, item: "api_keys", tenantOf: tenantIn },
  { kind: userKind, item: "users", tenantOf: tenantIn },
  { kind: banKind, item: "bans", tenantOf: tenantOfBan },
  { kind: leakKind, tenantOf: tenantOfLeak }
]
