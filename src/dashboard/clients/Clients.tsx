// The devices, the connected clients, the sessions of those that are away, or the refused ones, below one search.
import type { ComponentChildren } from "preact"
import { useState } from "preact/hooks"
import type { ClientsPage } from "../../manage/clients/api.ts"
import type { Attention } from "../../manage/overview/api.ts"
import type { SessionsPage } from "../../manage/sessions/api.ts"
import { OrWatchForm, Watches } from "../../features/devices/dashboard/Watches.tsx"
import { counted, protocolText } from "../format/numbers.ts"
import { fitsInPath, isOpen, withQuery } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { clientKey, clientText, goToClient, keyOfClientRow } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Card, Details } from "../widgets/Card.tsx"
import { ctl, curl } from "../widgets/Copy.tsx"
import { Search, Switch } from "../widgets/Form.tsx"
import { onDemand } from "../widgets/onDemand.tsx"
import { Pager, type Sorting, Table, usePages } from "../widgets/Table.tsx"
import { ClientLink, tenantColumn, useTenantFilter } from "../widgets/Tenant.tsx"
import { Name, Text, Time } from "../widgets/Text.tsx"
import { DeleteSessions } from "./DeleteSessions.tsx"
import type { DeviceFilter } from "../../features/devices/dashboard/DeviceList.tsx"

const DeviceList = onDemand(async () => (await import("../../features/devices/dashboard/DeviceList.tsx")).DeviceList)
const ClientDetails = onDemand(async () => (await import("./ClientDetails.tsx")).ClientDetails)

const t = texts.clients
const c = texts.columns
const limit = 50

const views = [["devices", t.all], ["connected", t.connected], ["away", t.away], ["refused", t.refused]] as const

/** The alerts name the addresses. The events of an address name all its refused clients. */
const Refused = ({ find, tenant }: Pick<ListProps, "find" | "tenant">) => {
  const response = useLive<Attention>("attention")
  return (
    <Table
      stacks
      response={response}
      rows={response.value?.concerns.filter(({ client_id, kind, message, subject, ...row }) =>
        kind === "refused" && (tenant === undefined || row.tenant === tenant) &&
        [subject, client_id, message].some((text) => text?.includes(find))
      )}
      keyOf={(row) => `${row.node} ${row.subject}`}
      empty={find ? t.noMatch : t.noneRefused}
      columns={[
        { title: c.address, cell: (row) => <ClientLink id={row.subject} /> },
        {
          title: t.lastClient,
          cell: (row) => row.client_id ? <ClientLink id={row.client_id} tenant={row.tenant} /> : "–"
        },
        tenantColumn(response.value?.concerns.filter(({ kind }) => kind === "refused")),
        { title: c.reason, cell: (row) => <Text of={row.message} most={480} /> }
      ]}
    />
  )
}

interface ListProps {
  readonly isAway: boolean
  readonly find: string
  readonly tenant: string | undefined
  readonly sorting: Sorting
  readonly setSorting: (sorting: Sorting) => void
  readonly current: string | undefined
  readonly noMatch: ComponentChildren
}

const pathOf = ({ find, isAway, sorting, tenant }: Pick<ListProps, "find" | "isAway" | "sorting" | "tenant">): string =>
  isAway
    ? withQuery("sessions", { connected: "false", sort: "owed", order: "desc", prefix: find, tenant, limit })
    : withQuery("clients", { ...sorting, find: find || undefined, rates: "true", tenant, limit })

/** These lists also have the clients that are no devices, and those of nodes with an earlier release. */
const ClientList = ({ current, find, isAway, noMatch, setSorting, sorting, tenant }: ListProps) => {
  const list = pathOf({ find, isAway, sorting, tenant })
  const pages = usePages(list)
  const response = useLive<Partial<ClientsPage & SessionsPage>>(pages.after ? `${list}&after=${pages.after}` : list)
  const { clients, next, sessions, total } = response.value ?? {}
  return (
    <>
      <div class="row bar">
        <span class="quiet">{total !== undefined && counted(total, isAway ? "offline session" : "connection")}</span>
        {isAway && (total ?? 0) > 0 && <DeleteSessions prefix={find} tenant={tenant} />}
      </div>
      {isAway
        ? (
          <Table
            response={response}
            rows={sessions}
            keyOf={keyOfClientRow}
            current={current}
            empty={find ? noMatch : t.noneAway}
            columns={[
              { title: c.client, cell: (row) => <ClientLink id={row.client_id} tenant={row.tenant} /> },
              tenantColumn(sessions),
              { title: c.user, kind: "minor", cell: (row) => <Name of={row.user_name ?? "–"} /> },
              { title: c.waiting, kind: "number", cell: (row) => row.owed },
              {
                title: c.expires,
                kind: "number",
                cell: (row) => row.expires_at ? <Time at={row.expires_at} /> : texts.page.never
              }
            ]}
          />
        )
        : (
          <Table
            response={response}
            rows={clients}
            keyOf={keyOfClientRow}
            current={current}
            empty={find ? noMatch : t.none}
            sorting={sorting}
            onSort={setSorting}
            columns={[
              {
                title: c.client,
                sort: "client_id",
                cell: (row) => <ClientLink id={row.client_id} tenant={row.tenant} />
              },
              tenantColumn(clients),
              { title: c.user, kind: "minor", cell: (row) => <Name of={row.user_name ?? "–"} /> },
              { title: c.address, kind: "extra", cell: (row) => row.peer },
              clients?.[0]?.node !== undefined &&
              { title: c.node, kind: "extra", cell: (row) => row.node },

              { title: c.protocol, kind: "extra", cell: (row) => protocolText(row.protocol) },
              { title: c.rate, kind: "number", sort: "rate", cell: (row) => row.messages_per_second ?? 0 },
              { title: c.messagesIn, kind: "number minor", cell: (row) => row.messages_in ?? "–" },
              { title: c.messagesOut, kind: "number minor", cell: (row) => row.messages_out ?? "–" },
              { title: c.waiting, kind: "number", sort: "owed", cell: (row) => row.owed },
              {
                title: c.since,
                kind: "number minor",
                sort: "connected_at",
                cell: (row) => <Time at={row.connected_at ?? 0} />
              }
            ]}
          />
        )}
      <Pager pages={pages} next={next} />
    </>
  )
}

const Clients = () => {
  const { parameters, subject } = useShared(route)
  const open = subject === undefined ? undefined : { id: subject, tenant: parameters.get("tenant") ?? undefined }
  const [tenant, tenantFilter] = useTenantFilter()
  const [find, setFind] = useState("")
  const [view, setView] = useState<(typeof views)[number][0]>("devices")
  const [sorting, setSorting] = useState<Sorting>({ sort: "client_id", order: "asc" })
  const [filter, setFilter] = useState<DeviceFilter>({ sort: "name", order: "asc" })
  const isAway = view === "away"
  const noMatch = (
    <>
      {t.noMatch}{" "}
      <button class="link" onClick={() => goToClient({ id: find, tenant })}>
        {t.showEvents} <Name of={find} />
      </button>
    </>
  )
  const shared = { find, tenant, noMatch, current: open && clientKey(open) }
  const flags = (all: object) => Object.entries(all).flatMap(([name, value]) => value ? [`--${name}=${value}`] : [])
  const commands = {
    devices: ctl("devices", "list", ...flags({ ...filter, search: find, tenant })),
    connected: find || sorting.sort === "rate"
      ? curl(pathOf({ find, isAway, sorting, tenant }))
      : ctl("clients", "list", ...flags({ ...sorting, tenant })),
    away: ctl("sessions", "list", ...flags({ connected: "false", sort: "owed", order: "desc", prefix: find, tenant })),
    refused: ctl("attention")
  }
  return (
    <div class="split">
      <Card
        title={t.devices}
        command={commands[view]}
        tools={
          <>
            {tenantFilter}
            <Switch
              options={views.filter(([one]) => one !== "refused" || isOpen("attention"))}
              chosen={view}
              choose={setView}
            />
          </>
        }
      >
        <Search label={view === "devices" ? t.searchDevices : isAway ? t.searchAway : t.search} onSearch={setFind} />
        {view === "devices"
          ? <DeviceList {...shared} filter={filter} setFilter={setFilter} />
          : view === "refused"
          ? <Refused find={find} tenant={tenant} />
          : <ClientList key={view} {...shared} isAway={isAway} sorting={sorting} setSorting={setSorting} />}
      </Card>
      {open && (
        <Details key={clientKey(open)} name={clientText(open)}>
          {fitsInPath(open.id) ? <ClientDetails {...open} /> : <p class="note">{texts.page.noPath}</p>}
        </Details>
      )}
    </div>
  )
}

export const Page = () => (
  <OrWatchForm>
    <Clients />
    {isOpen("watches") && <Watches />}
  </OrWatchForm>
)
