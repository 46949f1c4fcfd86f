// The daily usage of a tenant in one month, and its export.
import { useState } from "preact/hooks"
import { bytesText } from "../../../dashboard/format/numbers.ts"
import { withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { tenantFlag } from "../../../dashboard/state/tenants.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { ExportCsv } from "../../../dashboard/widgets/ExportCsv.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import type { UsagePage } from "../usage/api.ts"
import { Quotas } from "./Quotas.tsx"
import { usageTexts as t } from "./texts.ts"

/** The broker keeps 400 days by default. */
const months = 14

const daysOf = (monthsAgo: number) => {
  const now = new Date()
  const day = (month: number, date: number) =>
    new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() + month, date)).toISOString().slice(0, 10)
  return { from: day(-monthsAgo, 1), until: day(1 - monthsAgo, 0) }
}

const useMonth = (tenant?: string) => {
  const [monthsAgo, setMonthsAgo] = useState(0)
  const query = { ...daysOf(monthsAgo), tenant }
  const tools = (
    <>
      <select aria-label={t.month} value={monthsAgo} onChange={(event) => setMonthsAgo(+event.currentTarget.value)}>
        {Array.from(
          { length: months },
          (_, ago) => <option key={ago} value={ago}>{daysOf(ago).from.slice(0, 7)}</option>
        )}
      </select>
      <ExportCsv verb={t.export} path="usage/csv" query={query} file={`usage-${query.from.slice(0, 7)}.csv`} />
    </>
  )
  const command = ctl("usage", "list", `--from=${query.from}`, `--until=${query.until}`, ...tenantFlag(tenant))
  return { query, tools, command }
}

const Days = ({ path }: { readonly path: string }) => {
  const response = useLive<UsagePage>(path)
  return (
    <Table
      stacks
      response={response}
      rows={response.value?.usage.toReversed()}
      keyOf={(row) => `${row.day} ${row.generation}`}
      empty={t.none}
      columns={[
        { title: t.day, cell: ({ day, removed }) => removed ? `${day} (${t.removed})` : day },
        { title: t.messagesIn, kind: "number", cell: (row) => row.messages_in },
        { title: t.messagesOut, kind: "number", cell: (row) => row.messages_out },
        { title: t.bytesIn, kind: "number", cell: (row) => bytesText(row.bytes_in) },
        { title: t.bytesOut, kind: "number", cell: (row) => bytesText(row.bytes_out) },
        { title: t.packetBytesIn, kind: "number", cell: (row) => bytesText(row.packet_bytes_in) },
        { title: t.packetBytesOut, kind: "number", cell: (row) => bytesText(row.packet_bytes_out) },
        { title: t.connects, kind: "number", cell: (row) => row.connects },
        { title: t.peak, kind: "number", cell: (row) => row.peak_connections },
        { title: t.stored, kind: "number", cell: (row) => bytesText(row.stored_bytes) }
      ]}
    />
  )
}

export const Usage = ({ tenant }: { readonly tenant: string | undefined }) => {
  const { query, ...card } = useMonth(tenant)
  return (
    <Card title={t.title} {...card}>
      <Days path={withQuery("usage", query)} />
    </Card>
  )
}

export const OwnUsage = () => (
  <>
    <Usage tenant={undefined} />
    <Quotas />
  </>
)

/** Thousands of tenants have too many rows for a table. */
export const UsageOfAll = () => {
  const { command, tools } = useMonth()
  return <Card title={t.ofAll} command={command} tools={tools}>{null}</Card>
}
