// The connected clients, the sessions of those that are away, the refused ones, or a list of a feature, below one
// search.
import { useState } from "preact/hooks"
import type { ClientsPage } from "../../manage/clients/api.ts"
import type { Attention } from "../../manage/overview/api.ts"
import type { SessionsPage } from "../../manage/sessions/api.ts"
import { bytesText, counted, protocolText, withLocalTimes } from "../format/numbers.ts"
import {
  clientPanels,
  clientRecords,
  clientsAdditions,
  type ClientSearch,
  clientSections,
  type ClientsView
} from "../slots.ts"
import { fitsInPath, isOpen, withQuery } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { route, setFilters } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { clientKey, clientText, goToClient, keyOfClientRow } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Card, Details } from "../widgets/Card.tsx"
import { ctl, curl, flagsOf } from "../widgets/Copy.tsx"
import { Search, Switch } from "../widgets/Form.tsx"
import { onDemand } from "../widgets/onDemand.tsx"
import { Pager, type Sorting, Table, usePages } from "../widgets/Table.tsx"
import { ClientLink, tenantColumn, useTenantFilter } from "../widgets/Tenant.tsx"
import { Name, Text, Time } from "../widgets/Text.tsx"
import { DeleteSessions } from "./DeleteSessions.tsx"

const ClientDetails = onDemand(
  async () => (await import("./ClientDetails.tsx")).ClientDetails,
  clientRecords,
  clientPanels,
  clientSections
)

const t = texts.clients
const c = texts.columns
const limit = 50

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
        { title: c.reason, cell: (row) => <Text of={withLocalTimes(row.message)} most={480} /> }
      ]}
    />
  )
}

interface ListProps extends ClientSearch {
  readonly isAway: boolean
  readonly sorting: Sorting
  readonly setSorting: (sorting: Sorting) => void
}

const pathOf = ({ find, isAway, sorting, tenant }: Pick<ListProps, "find" | "isAway" | "sorting" | "tenant">): string =>
  isAway
    ? withQuery("sessions", { connected: "false", sort: "owed", order: "desc", prefix: find, tenant, limit })
    : withQuery("clients", { ...sorting, find: find || undefined, rates: "true", tenant, limit })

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
              { title: c.messagesIn, kind: "number minor", cell: (row) => row.messages_in },
              { title: c.messagesOut, kind: "number minor", cell: (row) => row.messages_out },
              {
                title: c.bytes,
                kind: "number minor",
                sort: "bytes",
                cell: ({ bytes_in, bytes_out = 0 }) => bytes_in === undefined ? "–" : bytesText(bytes_in + bytes_out)
              },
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

const useCoreViews = (search: ClientSearch): readonly [ClientsView, ...Array<ClientsView>] => {
  const { find, tenant } = search
  const [sorting, setSorting] = useState<Sorting>({ sort: "client_id", order: "asc" })
  const props = { ...search, sorting, setSorting }
  const connected = {
    label: t.connected,
    searchLabel: t.search,
    command: find || sorting.sort === "rate"
      ? curl(pathOf({ ...props, isAway: false }))
      : ctl("clients", "list", ...flagsOf({ ...sorting, tenant })),
    list: <ClientList key="connected" {...props} isAway={false} />
  }
  const away = {
    label: t.away,
    searchLabel: t.searchAway,
    command: ctl(
      "sessions",
      "list",
      ...flagsOf({ connected: "false", sort: "owed", order: "desc", prefix: find, tenant })
    ),
    list: <ClientList key="away" {...props} isAway />
  }
  const refused = {
    label: t.refused,
    searchLabel: t.search,
    command: ctl("alerts", "list"),
    list: <Refused {...search} />
  }
  return isOpen("attention") ? [connected, away, refused] : [connected, away]
}

const Clients = () => {
  const { parameters, part, subject } = useShared(route)
  const open = subject === undefined ? undefined : { id: subject, tenant: parameters.get("tenant") ?? undefined }
  const [tenant, tenantFilter] = useTenantFilter()
  const find = parameters.get("search") ?? ""
  const noMatch = (
    <>
      {t.noMatch}{" "}
      <button class="link" onClick={() => goToClient({ id: find, tenant })}>
        {t.showEvents} <Name of={find} />
      </button>
    </>
  )
  const search = { find, tenant, noMatch, current: open && clientKey(open) }
  const coreViews = useCoreViews(search)
  const views = [...clientsAdditions.fills.flatMap((one) => one.views(search)), ...coreViews]
  const view = views.find(({ label }) => label.toLowerCase() === parameters.get("view")) ?? views[0] ?? coreViews[0]
  const choose = (label: string) => setFilters({ view: label === views[0]?.label ? "" : label.toLowerCase() })
  return (
    <div class="split clients">
      <Card
        title={part.title}
        command={view.command}
        tools={
          <>
            {view.searchLabel && tenantFilter}
            <Switch options={views.map(({ label }) => [label, label])} chosen={view.label} choose={choose} />
          </>
        }
      >
        {view.searchLabel && (
          <Search
            label={view.searchLabel}
            initial={find}
            onSearch={(search) => setFilters({ search })}
          />
        )}
        {view.list}
      </Card>
      {open && (
        <Details key={clientKey(open)} name={clientText(open)}>
          {fitsInPath(open.id) ? <ClientDetails {...open} /> : <p class="note">{texts.page.noPath}</p>}
        </Details>
      )}
    </div>
  )
}

export const Page = () => clientsAdditions.fills.reduce((page, { Wrapper }) => <Wrapper>{page}</Wrapper>, <Clients />)
