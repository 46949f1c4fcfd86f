// The clients, users and addresses that may not connect.
import { parseName } from "../../config/tenantNames.ts"
import type { BansPage } from "../../manage/bans/api.ts"
import { withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { clientText } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Field, type Fields } from "../widgets/Form.tsx"
import { Table } from "../widgets/Table.tsx"
import { TenantField, TenantTag, useTenantFilter } from "../widgets/Tenant.tsx"
import { Name, Time } from "../widgets/Text.tsx"
import { changeWithPreview } from "../widgets/withPreview.tsx"

const t = texts.bans
const c = texts.columns
const limit = 100

export const BanFields = () => (
  <>
    <Field label={t.duration} name="minutes" options={t.minutes} defaultValue="60" />
    <Field label={c.reason} name="reason" />
  </>
)

/** If the ban costs more than the connection of one client id, the page asks again. */
export const addBan = (kind: string, value: string, field: Fields, tenant?: string): Promise<void> => {
  const body = { kind, value, tenant, reason: field("reason"), milliseconds: Number(field("minutes")) * 60_000 || null }
  return changeWithPreview({ method: "POST", path: "bans", body }, {
    words: ({ disconnects }) => t.confirm(disconnects),
    subject: kind === "user_name" ? parseName(value, tenant).full : value,
    expectedDisconnects: kind === "client_id" ? 1 : 0
  })
}

export const Bans = () => {
  const [tenant, filter] = useTenantFilter()
  const response = useLive<BansPage>(withQuery("bans", { tenant, limit }))
  const { bans, total } = response.value ?? {}
  const adding = (
    <Action
      words={t.add}
      manual="docs/operate/limits.md#kick-or-ban-a-client"
      isDangerous
      run={(field) => addBan(field("kind"), field("value"), field, field("tenant") || undefined)}
    >
      <Field label={t.kind} name="kind" options={t.kinds} />
      <Field label={c.value} name="value" required />
      <TenantField tenant={tenant} />
      <BanFields />
    </Action>
  )
  return (
    <Card title={t.title} count={total} command={ctl("bans", "list")} tools={<>{filter}{adding}</>}>
      <Table
        response={response}
        rows={bans}
        keyOf={(row) => `${row.kind} ${row.tenant}/${row.value}`}
        empty={t.none}
        columns={[
          {
            title: c.name,
            cell: (row) => (
              <>
                <Name of={row.value} />
                <span class="count">{t.kinds[row.kind]}</span>
                <TenantTag tenant={row.tenant} />
              </>
            )
          },
          { title: c.reason, kind: "minor", cell: (row) => row.reason || row.by },
          { title: c.expires, cell: (row) => row.until === null ? texts.page.never : <Time at={row.until} /> }
        ]}
        actions={({ kind, tenant, value }) => (
          <Action
            words={t.remove}
            subject={clientText({ id: value, tenant })}
            run={() => change("DELETE", withQuery("bans", { kind, value, tenant }))}
          />
        )}
      />
      {(total ?? 0) > limit && (
        <footer>
          <span>{t.first(limit)}</span>
        </footer>
      )}
    </Card>
  )
}
