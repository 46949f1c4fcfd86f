// Gives the value of a record the shape that 0.5.0 reads. `currentRecord` reverses this. Pure.
// The kinds that are missing here have a shape that 0.5.0 reads as it is.
import type { RecordRow } from "../../store/Engine.ts"
import { changingFields, changingJson } from "../../store/migration/records/RecordMigration.ts"
import { wrapper } from "../../store/migration/records/watches.ts"
import { formerDelayed, formerOutbox } from "./formerMessages.ts"

const noLogin = { password: `$pbkdf2-sha256$i=1$${"A".repeat(22)}$${"A".repeat(43)}`, superuser: false, scram: {} }

/** 0.5.0 reads these three fields only in `restricted`. Without it, the user would be enabled, and have no tenant. */
const formerUser = changingFields(({ client_id, disabled, tenant, ...login }) =>
  [client_id, disabled, tenant].every((one) => one === undefined)
    ? undefined
    : { ...noLogin, restricted: { ...login, disabled: disabled ?? false, client_id, tenant } }
)

const formerRole = changingFields((fields) => {
  const { role, tenant } = fields
  if (role === undefined || tenant === undefined) return undefined
  return Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) =>
      name === "role" ? [] : name === "tenant" ? [[name, value], ["tenant_role", role]] : [[name, value]]
    )
  )
})

const hasDetail = (row: unknown): row is ReadonlyArray<unknown> => Array.isArray(row) && row.length === 4

const formerWatchedTopics = changingJson((rows) =>
  Array.isArray(rows) && rows.some(hasDetail)
    ? rows.map((row: unknown) => hasDetail(row) ? [wrapper + JSON.stringify(row), row[1], row[2]] : row)
    : undefined
)

const byKind: ReadonlyMap<string, (row: RecordRow) => RecordRow> = new Map([
  ["account", formerRole],
  ["api_key", formerRole],
  ["cluster_outbox", formerOutbox],
  ["delayed", formerDelayed],
  ["user", formerUser],
  ["watched_topics", formerWatchedTopics]
])

export const formerRecord = (row: RecordRow): RecordRow => byKind.get(row.kind)?.(row) ?? row
