// The ranking of the devices by their traffic in a day or month, and the traffic of one device.
import { useState } from "preact/hooks"
import { bytesText } from "../../../dashboard/format/numbers.ts"
import type { ClientSearch, ClientSectionProps } from "../../../dashboard/slots.ts"
import { withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { route, setFilters } from "../../../dashboard/state/route.ts"
import { goToClient, keyOfClientRow } from "../../../dashboard/state/tenants.ts"
import { ExportCsv } from "../../../dashboard/widgets/ExportCsv.tsx"
import { Switch } from "../../../dashboard/widgets/Form.tsx"
import { type Column, Pager, type Sorting, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { tenantColumn } from "../../../dashboard/widgets/Tenant.tsx"
import { NameLink } from "../../../dashboard/widgets/Text.tsx"
import type { PeriodTraffic, TrafficHistory, TrafficPage, TrafficRow } from "../traffic/api.ts"
import { keptDays, keptMonths } from "../traffic/retention.ts"
import { deviceTexts, trafficTexts as t } from "./texts.ts"

/** By the name of their sort. */
const counts: Readonly<Record<string, Column<PeriodTraffic>>> = {
  bytes: { title: t.bytes, kind: "number", cell: (row) => bytesText(row.bytes_in + row.bytes_out) },
  bytes_in: { title: t.bytesIn, kind: "number", cell: (row) => bytesText(row.bytes_in) },
  bytes_out: { title: t.bytesOut, kind: "number", cell: (row) => bytesText(row.bytes_out) },
  messages_in: { title: t.messagesIn, kind: "number minor", cell: (row) => row.messages_in },
  messages_out: { title: t.messagesOut, kind: "number minor", cell: (row) => row.messages_out }
}
const sortableCounts = Object.entries(counts).map(([sort, column]) => ({ ...column, sort }))

const recentPeriods = (): ReadonlyArray<string> => {
  const now = new Date()
  const dayOf = (monthsAgo: number, date: number) =>
    new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - monthsAgo, date)).toISOString().slice(0, 10)
  return [
    ...Array.from({ length: keptMonths }, (_, ago) => dayOf(ago, 1).slice(0, 7)),
    ...Array.from({ length: keptDays }, (_, ago) => dayOf(0, now.getUTCDate() - ago))
  ]
}

export const chosenPeriod = (): string | undefined => route.value.parameters.get("period") ?? recentPeriods()[0]

const nameCell = ({ client_id: id, display_name, tenant }: TrafficRow) =>
  id === "" ? t.others : <NameLink of={display_name || id} open={() => goToClient({ id, tenant })} />

export const TrafficList = ({ current, find, tenant }: ClientSearch) => {
  const [sorting, setSorting] = useState<Sorting>({ sort: "bytes", order: "desc" })
  const period = chosenPeriod()
  const list = withQuery("traffic", { ...sorting, period, search: find || undefined, tenant, limit: 50 })
  const pages = usePages(list)
  const response = useLive<TrafficPage>(pages.after ? `${list}&after=${pages.after}` : list)
  const { next, total, traffic } = response.value ?? {}
  return (
    <>
      <div class="row bar">
        <span class="quiet" role="status">{total !== undefined && deviceTexts.count(total)}</span>
        <select
          aria-label={t.period}
          value={period}
          onChange={(event) => setFilters({ period: event.currentTarget.value })}
        >
          {recentPeriods().map((one) => <option key={one}>{one}</option>)}
        </select>
        <ExportCsv
          verb={deviceTexts.export}
          path="traffic/export/csv"
          query={{ period, tenant }}
          file={`traffic-${period}.csv`}
        />
      </div>
      <Table<TrafficRow>
        response={response}
        rows={traffic}
        keyOf={keyOfClientRow}
        current={current}
        empty={find ? deviceTexts.noMatch : t.none}
        sorting={sorting}
        onSort={setSorting}
        columns={[
          { title: deviceTexts.device, sort: "client_id", cell: nameCell },
          tenantColumn(traffic),
          ...sortableCounts
        ]}
      />
      <Pager pages={pages} next={next} />
    </>
  )
}

export const TrafficOfDevice = ({ name: { id, tenant } }: ClientSectionProps) => {
  const [unit, setUnit] = useState<"months" | "days">("months")
  const response = useLive<TrafficHistory>(withQuery(`traffic/${encodeURIComponent(id)}`, { tenant }))
  return response.error === undefined && !response.value?.months.length ? null : (
    <>
      <div class="row bar">
        <h3>{t.title}</h3>
        <Switch options={[["months", t.months], ["days", t.days]]} chosen={unit} choose={setUnit} />
      </div>
      <Table
        response={response}
        rows={response.value?.[unit]}
        keyOf={({ period }) => period}
        empty={t.none}
        columns={[{ title: t.period, cell: ({ period }) => period }, ...Object.values(counts)]}
      />
    </>
  )
}
