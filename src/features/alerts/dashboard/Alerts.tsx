// The page of the alerts: the active ones, who is told, what is silenced, and the history.
import { useState } from "preact/hooks"
import { withLocalTimes } from "../../../dashboard/format/numbers.ts"
import { WithBasis } from "../../../dashboard/forms/basis.tsx"
import { ListOrForm } from "../../../dashboard/forms/ListOrForm.tsx"
import { isOpen, withQuery } from "../../../dashboard/state/api.ts"
import { useInUse } from "../../../dashboard/state/inUse.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { route } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { tenantFlag } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Search } from "../../../dashboard/widgets/Form.tsx"
import { Pager, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { useTenantFilter } from "../../../dashboard/widgets/Tenant.tsx"
import { Name, Paragraph, Text, Time } from "../../../dashboard/widgets/Text.tsx"
import type { AlertHistory } from "../api.ts"
import { ActiveAlerts, SeverityBadge, Subject } from "./ActiveAlerts.tsx"
import { ChannelForm, Channels, HeartbeatForm } from "./Channels.tsx"
import { Silences } from "./Silences.tsx"
import { alertTexts } from "./texts.ts"

const t = alertTexts.history
const limit = 20

export const Alerts = () =>
  useShared(route).parameters.get("form") === "heartbeat" && isOpen("config")
    ? (
      <WithBasis>
        <HeartbeatForm />
      </WithBasis>
    )
    : (
      <ListOrForm kind="channels" form={ChannelForm}>
        <Cards />
      </ListOrForm>
    )

const Cards = () => {
  const [tenant, filter] = useTenantFilter()
  return (
    <>
      <ActiveAlerts tenant={tenant} tools={filter} />
      {isOpen("channels") && <Channels />}
      {isOpen("alerts/silences") && <Silences />}
      <History tenant={tenant} />
    </>
  )
}

const History = ({ tenant }: { readonly tenant: string | undefined }) => {
  const [search, setSearch] = useState("")
  const pages = usePages(`${tenant}/${search}`)
  const response = useLive<AlertHistory>(
    withQuery("alerts/history", { search: search || undefined, tenant, limit, after: pages.after })
  )
  const { alerts, next, total } = response.value ?? {}
  const isCluster = useInUse("cluster")
  return (
    <Card
      title={t.title}
      count={total}
      command={ctl("alerts", "history", ...tenantFlag(tenant), ...search ? [`--search=${search}`] : [])}
    >
      <Search label={t.search} onSearch={setSearch} />
      <Table
        stacks
        response={response}
        rows={alerts}
        keyOf={(row) => row.id}
        empty={search ? t.noMatch : t.none}
        columns={[
          {
            title: t.alert,
            cell: (row) => (
              <>
                <SeverityBadge of={row} /> <Text of={row.title} />
              </>
            )
          },
          {
            title: alertTexts.silences.subject,
            cell: (row) => (
              <>
                <div class="row">
                  <Subject of={row} />
                </div>
                <Paragraph class="quiet" of={withLocalTimes(row.message)} most={480} />
              </>
            )
          },
          isCluster && {
            title: texts.columns.node,
            kind: "extra",
            cell: (row) => row.node
          },
          { title: t.began, cell: (row) => <Time at={row.started_at} /> },
          {
            title: t.ended,
            cell: ({ acknowledged_by, ended_at }) => (
              <>
                <Time at={ended_at ?? 0} />
                {acknowledged_by !== null && (
                  <p class="quiet small">
                    {t.acknowledged} <Name of={acknowledged_by} />
                  </p>
                )}
              </>
            )
          }
        ]}
      />
      <Pager pages={pages} next={next} />
    </Card>
  )
}
