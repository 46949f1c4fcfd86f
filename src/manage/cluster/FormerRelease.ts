// The management API needs these calls until the cluster's version has risen. app/upgrade/ implements them.
import type { Effect } from "effect"
import type { Catalog } from "../../config/Catalog.ts"
import type { Revision, StoredValues } from "../../config/stored/Revision.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import type { ApiHandler } from "../Principal.ts"

export interface FormerRelease {
  /** Returns the keys of the values that a member with a lower version cannot read. */
  unknownSettings(catalog: Catalog, values: StoredValues): Effect.Effect<ReadonlyArray<string>>
  /** Responds to the requests that only such a member sends, and leaves all others to `api`. */
  serve(api: ApiHandler, revisions: { readonly latest: Revision }): ApiHandler
  /** Disconnects the clients of a deleted user on the members that do not do this by themselves. */
  disconnectUser(name: string, tenant: TenantKey | undefined): Effect.Effect<void>
}
