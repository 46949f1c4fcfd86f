// The devices that the broker knows, connected or not, with their filters and their export.
import { AddUser } from "../../../dashboard/access/Users.tsx"
import { numberText } from "../../../dashboard/format/numbers.ts"
import type { ClientSearch } from "../../../dashboard/slots.ts"
import { isOpen, withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { route, setFilters } from "../../../dashboard/state/route.ts"
import { goToClient, keyOfClientRow } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Age } from "../../../dashboard/topics/Age.tsx"
import { ExportCsv } from "../../../dashboard/widgets/ExportCsv.tsx"
import { plainText } from "../../../dashboard/widgets/Form.tsx"
import { Alert, Badge, type Tone } from "../../../dashboard/widgets/notices.tsx"
import { Pager, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { tenantColumn } from "../../../dashboard/widgets/Tenant.tsx"
import { Name, NameLink, Paragraph } from "../../../dashboard/widgets/Text.tsx"
import type { DeviceCounts, DeviceRow, DevicesPage } from "../api.ts"
import { isFailure, type State, states } from "../state/causes.ts"
import { maxUnfolded } from "../state/maxUnfolded.ts"
import { NewcomerList, useNewcomers } from "./Newcomers.tsx"
import { AddDevice, ImportDevices } from "./NewDevices.tsx"
import { deviceTexts as t, nameOf } from "./texts.ts"
import { useSelection } from "./useSelection.tsx"

const c = texts.columns

export const tones: Readonly<Record<State, Tone>> = {
  refused: "bad",
  offline: "bad",
  silent: "warn",
  flapping: "warn",
  maintenance: "idle",
  never_connected: "idle",
  online: "good"
}

export const StateBadge = ({ of }: { readonly of: State }) => <Badge tone={tones[of]}>{t.states[of]}</Badge>

export const Tags = ({ of }: { readonly of: ReadonlyArray<string> }) => (
  <>
    {of.map((tag) => (
      <span key={tag} class="count">
        <Name of={tag} />
      </span>
    ))}
  </>
)

/** Reads the filters from the address, and ignores unknown values. */
export const readFilter = () => {
  const { parameters } = route.value
  const oneOf = <Value extends string>(name: string, values: ReadonlyArray<Value>) =>
    values.find((one) => one === parameters.get(name))
  return {
    status: oneOf("status", states),
    tag: parameters.get("tag") || undefined,
    sort: oneOf("sort", ["name", "last_seen"]),
    order: oneOf("order", ["asc", "desc"]),
    one_time: oneOf("one_time", ["only"])
  }
}

const countsPath = "devices/status/counts"

const totalOf = (counts: DeviceCounts["counts"] = {}): number =>
  Object.values(counts).reduce((sum, one) => sum + one, 0)

/** A state without devices keeps its button, so that no button moves under the pointer. */
const StateCounts = (
  { chosen, newcomers, path }: { readonly path: string; readonly chosen: State | undefined; readonly newcomers: number }
) => {
  const { error, value } = useLive<DeviceCounts>(path)
  return (
    <>
      <div class="state-counts" role="group" aria-label={c.state}>
        {[undefined, ...states].map((state) => {
          const devices = state === undefined ? totalOf(value?.counts) : value?.counts[state] ?? 0
          const count = devices + ((state ?? "refused") === "refused" ? newcomers : 0)
          return (
            <button
              key={state ?? ""}
              class={state && count > 0 ? tones[state] : undefined}
              aria-pressed={state === chosen}
              onClick={() => setFilters({ status: state === chosen ? undefined : state })}
            >
              <b>{value ? numberText(count) : "–"}</b> {state ? t.states[state] : t.anyState}
            </button>
          )
        })}
      </div>
      <Alert of={error} />
      {value?.missing?.length
        ? <Paragraph class="note warn" of={t.uncounted(value.missing.map(({ node }) => node))} />
        : null}
    </>
  )
}

const nameCell = (row: DeviceRow) => (
  <>
    <NameLink of={nameOf(row)} open={() => goToClient({ id: row.client_id, tenant: row.tenant })} />
    <Tags of={row.tags} />
    {(row.gateway || nameOf(row) !== row.client_id) && (
      <div class="quiet small">
        {row.gateway && `${t.via} `}
        <Name of={row.gateway ?? row.client_id} />
      </div>
    )}
  </>
)

const stateCell = (row: DeviceRow) => (
  <>
    <StateBadge of={row.status} />
    {isFailure(row.status) && row.cause_text && <Paragraph class="quiet small" of={row.cause_text} />}
    {row.login_shared_by && <p class="quiet small">{t.sharesLogin}</p>}
  </>
)

export const DeviceList = ({ current, find, noMatch, tenant }: ClientSearch) => {
  const { one_time: onlyOnce, order = "asc", sort = "name", status, tag } = readFilter()
  const once = useLive<DeviceCounts>(withQuery(countsPath, { one_time: "only", tenant }))
  const folded = totalOf(once.value?.counts)
  const isFolded = !find && !tag && (once.status === undefined || folded > maxUnfolded)
  const scope = { tag, search: find || undefined, tenant }
  const one_time = onlyOnce ?? (isFolded ? "hide" : undefined)
  const list = withQuery("devices", {
    ...scope,
    one_time,
    status,
    sort,
    order,
    failures_first: sort === "name" ? "true" : undefined
  })
  const pages = usePages(list)
  const response = useLive<DevicesPage>(`${list}&limit=50${pages.after ? `&after=${pages.after}` : ""}`)
  const { devices, next, total } = response.value ?? {}
  const selection = useSelection(withQuery("", { ...scope, onlyOnce, status }), devices)
  const newcomers = useNewcomers(find).filter(() => !tag && tenant === undefined)
  const hasFold = onlyOnce !== undefined || (isFolded && folded > 0 && (status ?? "offline") === "offline")
  return (
    <div class="devices">
      <StateCounts path={withQuery(countsPath, { ...scope, one_time })} chosen={status} newcomers={newcomers.length} />
      {(status ?? "refused") === "refused" && <NewcomerList of={newcomers} />}
      <div class="row bar filters">
        <span class="quiet" role="status">{total !== undefined && t.count(total)}</span>
        <input
          {...plainText}
          aria-label={t.tag}
          placeholder={t.tag}
          list="tags"
          value={tag ?? ""}
          onInput={(event) => setFilters({ tag: event.currentTarget.value })}
        />
        <datalist id="tags">
          {[...new Set(devices?.flatMap(({ tags }) => tags))].map((tag) => <option key={tag} value={tag} />)}
        </datalist>
        <ExportCsv
          verb={t.export}
          path="devices/export/csv"
          query={{ ...scope, status }}
          file="devices.csv"
        />
        <ImportDevices tenant={tenant} />
        {tenant === undefined && isOpen("tenants") ? <AddDevice /> : <AddUser tenant={tenant} />}
      </div>
      {selection.bar}
      {hasFold && (
        <p class="row folded">
          <span class="quiet">{onlyOnce ? t.onlyOnce : t.cameOnce(folded)}</span>
          <button class="link" onClick={() => setFilters({ one_time: onlyOnce ? undefined : "only" })}>
            {onlyOnce ? t.fold : t.unfold}
          </button>
        </p>
      )}
      <Table
        response={response}
        rows={devices}
        keyOf={keyOfClientRow}
        current={current}
        empty={find ? noMatch : status || tag || tenant || hasFold ? t.noMatch : t.none}
        sorting={{ sort, order }}
        onSort={(sorting) => setFilters({ ...sorting })}
        columns={[
          selection.column,
          { title: t.device, sort: "name", cell: nameCell },
          tenantColumn(devices),
          { title: c.state, cell: stateCell },
          { title: c.user, kind: "extra", cell: (row) => <Name of={row.user_name ?? "–"} /> },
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
    </div>
  )
}
