// The devices that the broker knows, connected or not, with their filters and their export.
import { AddUser } from "../../../dashboard/access/Users.tsx"
import type { ClientSearch } from "../../../dashboard/slots.ts"
import { isOpen, withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { goToClient, keyOfClientRow } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Age } from "../../../dashboard/topics/Age.tsx"
import { ExportCsv } from "../../../dashboard/widgets/ExportCsv.tsx"
import { plainText } from "../../../dashboard/widgets/Form.tsx"
import { Badge } from "../../../dashboard/widgets/notices.tsx"
import { Pager, type Sorting, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { tenantColumn } from "../../../dashboard/widgets/Tenant.tsx"
import { Name, NameLink } from "../../../dashboard/widgets/Text.tsx"
import type { DeviceRow, DevicesPage } from "../api.ts"
import { AddDevice, ImportDevices } from "./NewDevices.tsx"
import { deviceTexts as t } from "./texts.ts"

const c = texts.columns
const tones = { online: "good", silent: "warn", offline: "idle", refused: "bad" } as const

export const StateBadge = ({ of }: { readonly of: DeviceRow["state"] }) => (
  <Badge tone={tones[of]}>{t.states[of]}</Badge>
)

export const Tags = ({ of }: { readonly of: ReadonlyArray<string> }) => (
  <>
    {of.map((tag) => (
      <span key={tag} class="count">
        <Name of={tag} />
      </span>
    ))}
  </>
)

export type DeviceFilter = Sorting & { readonly state?: string | undefined; readonly tag?: string | undefined }

interface Props extends ClientSearch {
  readonly filter: DeviceFilter
  readonly setFilter: (filter: DeviceFilter) => void
}

export const DeviceList = ({ current, filter, find, noMatch, setFilter, tenant }: Props) => {
  const list = withQuery("devices", { ...filter, search: find || undefined, tenant })
  const pages = usePages(list)
  const response = useLive<DevicesPage>(`${list}&limit=50${pages.after ? `&after=${pages.after}` : ""}`)
  const { devices, next, total } = response.value ?? {}
  return (
    <>
      <div class="row bar filters">
        <span class="quiet" role="status">{total !== undefined && t.count(total)}</span>
        <select
          aria-label={c.state}
          onChange={(event) => setFilter({ ...filter, state: event.currentTarget.value || undefined })}
        >
          {Object.entries({ "": t.anyState, ...t.states }).map(([value, label]) => (
            <option key={value} value={value} selected={value === (filter.state ?? "")}>{label}</option>
          ))}
        </select>
        <input
          {...plainText}
          aria-label={t.tag}
          placeholder={t.tag}
          list="tags"
          value={filter.tag ?? ""}
          onInput={(event) => setFilter({ ...filter, tag: event.currentTarget.value || undefined })}
        />
        <datalist id="tags">
          {[...new Set(devices?.flatMap(({ tags }) => tags))].map((tag) => <option key={tag} value={tag} />)}
        </datalist>
        <ExportCsv
          verb={t.export}
          path="devices/export/csv"
          query={{ state: filter.state, tag: filter.tag, search: find || undefined, tenant }}
          file="devices.csv"
        />
        <ImportDevices tenant={tenant} />
        {tenant === undefined && isOpen("tenants") ? <AddDevice /> : <AddUser tenant={tenant} />}
      </div>
      <Table
        response={response}
        rows={devices}
        keyOf={keyOfClientRow}
        current={current}
        empty={find ? noMatch : filter.state || filter.tag || tenant ? t.noMatch : t.none}
        sorting={filter}
        onSort={(sorting) => setFilter({ ...filter, ...sorting })}
        columns={[
          {
            title: t.device,
            sort: "name",
            cell: ({ client_id, display_name, tags, tenant }) => (
              <>
                <NameLink of={display_name || client_id} open={() => goToClient({ id: client_id, tenant })} />
                <Tags of={tags} />
                {display_name && display_name !== client_id && (
                  <div class="quiet">
                    <Name of={client_id} />
                  </div>
                )}
              </>
            )
          },
          tenantColumn(devices),
          { title: c.state, cell: (row) => <StateBadge of={row.state} /> },
          { title: c.user, kind: "minor", cell: (row) => <Name of={row.user_name ?? "–"} /> },
          { title: c.address, kind: "extra", cell: (row) => row.address ?? "–" },
          { title: t.lastTopic, kind: "extra", cell: (row) => <Name of={row.last_topic ?? "–"} /> },
          {
            title: t.lastSeen,
            kind: "number",
            sort: "last_seen",
            cell: ({ last_seen_at: at }) => at === null ? texts.page.never : <Age at={at} recent={t.justNow} />
          }
        ]}
      />
      <Pager pages={pages} next={next} />
    </>
  )
}
