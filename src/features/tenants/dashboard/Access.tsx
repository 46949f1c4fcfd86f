// Lists who can see across tenants, and why.
import { useLive } from "../../../dashboard/state/live.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Paragraph } from "../../../dashboard/widgets/Text.tsx"
import type { TenantAccess } from "../api.ts"
import { tenantTexts } from "./texts.ts"

const t = tenantTexts.access

type Row = TenantAccess["sources"][number]

const reachText = ({ reaches }: Row): string =>
  reaches.includes("(operator)") ? t.all : reaches.includes("*") ? t.any : reaches.join(", ") || t.noTenant

const whyText = ({ missing_line, why }: Row): string =>
  missing_line === undefined ? why : `${why}. ${t.toGrant} ${missing_line}`

export const Access = () => {
  const response = useLive<TenantAccess>("tenants/_access")
  return (
    <Card title={t.title} command={ctl("tenants", "access")}>
      <Table
        response={response}
        rows={response.value?.sources}
        keyOf={({ who, why }) => `${who} ${why}`}
        empty={t.none}
        columns={[
          { title: t.who, cell: ({ who }) => <Paragraph of={who} /> },
          { title: t.reaches, cell: (row) => <Paragraph of={reachText(row)} /> },
          { title: t.why, cell: (row) => <Paragraph of={whyText(row)} most={2_000} /> }
        ]}
      />
    </Card>
  )
}
