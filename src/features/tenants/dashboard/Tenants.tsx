// The list of tenants, or one tenant with its quotas and usage.
import { useState } from "preact/hooks"
import { AddAccount } from "../../../dashboard/access/Accounts.tsx"
import { AddKey, NewSecrets } from "../../../dashboard/access/Keys.tsx"
import { AddUser } from "../../../dashboard/access/Users.tsx"
import { fitsInPath, inPath, mayChange, withQuery } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { partOf } from "../../../dashboard/state/parts.ts"
import { go, route } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card, Details, Properties } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action, question } from "../../../dashboard/widgets/Dialog.tsx"
import { Field, type Fields, Search } from "../../../dashboard/widgets/Form.tsx"
import { Alert, Badge, showError } from "../../../dashboard/widgets/notices.tsx"
import { askToPurge } from "../../../dashboard/widgets/Purge.tsx"
import { Pager, type Sorting, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { NameLink, Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import type { AddedKey } from "../../../manage/keys/api.ts"
import type { ListedTenant, ShownTenant, TenantsPage } from "../api.ts"
import { Access } from "./Access.tsx"
import { Quotas } from "./Quotas.tsx"
import { tenantTexts as t } from "./texts.ts"
import { Usage, UsageOfAll } from "./Usage.tsx"

const c = texts.columns
const manual = "docs/reference/tenants.md#manage-tenants"

const State = ({ of: { suspended } }: { readonly of: ListedTenant }) => (
  <Badge tone={suspended ? "warn" : "good"}>{suspended ? t.suspended : t.active}</Badge>
)

const add = async (field: Fields) => {
  const name = field("name")
  const { warnings }: { warnings: ReadonlyArray<string> } = await (await change("POST", "tenants", { name })).json()
  go("tenants", name)
  if (warnings.length === 0) return
  const children = warnings.map((text) => <Paragraph key={text} class="note warn wide" of={text} most={1_000} />)
  question.set({ words: t.added, subject: name, manual, isQuiet: true, children, run: () => {} })
}

const List = ({ current }: { readonly current: string | undefined }) => {
  const [search, setSearch] = useState("")
  const [sorting, setSorting] = useState<Sorting>({ sort: "name", order: "asc" })
  const query = { ...sorting, search: search || undefined, limit: 20 }
  const pages = usePages(JSON.stringify(query))
  const response = useLive<TenantsPage>(withQuery("tenants", { ...query, after: pages.after }))
  const { next, tenants, total } = response.value ?? {}
  const adding = (
    <Action words={t.add} manual={manual} run={add}>
      <Field label={c.name} name="name" required wide />
    </Action>
  )
  return (
    <Card title={partOf("tenants").title} count={total} command={ctl("tenants", "list")} tools={adding}>
      <Search label={t.search} onSearch={setSearch} />
      <Table
        response={response}
        rows={tenants}
        keyOf={(row) => row.name}
        current={current}
        empty={search ? t.noMatch : t.none}
        sorting={sorting}
        onSort={setSorting}
        columns={[
          { title: c.name, sort: "name", cell: ({ name }) => <NameLink of={name} open={() => go("tenants", name)} /> },
          { title: c.state, cell: (row) => <State of={row} /> },
          { title: t.created, kind: "number minor", sort: "created_at", cell: (row) => <Time at={row.created_at} /> }
        ]}
      />
      <Pager pages={pages} next={next} />
    </Card>
  )
}

const askToRemove = (path: string) =>
  askToPurge({
    words: t.remove,
    previewPath: `${path}/removal`,
    pathOf: (confirm) => withQuery(path, { confirm }),
    asksForName: true,
    done: () => go("tenants")
  }).catch(showError)

const Tenant = ({ name }: { readonly name: string }) => {
  const path = `tenants/${inPath(name)}`
  const { error, value: tenant } = useLive<ShownTenant>(path)
  const [keys, setKeys] = useState<ReadonlyArray<AddedKey>>([])
  return (
    <div class="part">
      <Details name={name}>
        <Alert of={error} />
        {tenant && (
          <>
            <div class="row bar">
              <span>
                <State of={tenant} />
              </span>
              <Action
                words={tenant.suspended ? t.resume : t.suspend}
                subject={name}
                isDangerous={!tenant.suspended}
                run={() => change("PATCH", path, { suspended: !tenant.suspended })}
              />
              {mayChange() && <button onClick={() => askToRemove(path)}>{t.openRemoval}</button>}
            </div>
            <Properties
              of={[[texts.client.mountpoint, tenant.mountpoint], [t.created, <Time key="at" at={tenant.created_at} />]]}
            />
            <div class="row inset">
              <span class="quiet">{t.show}</span>
              {t.lists.map(([part, title = partOf(part).title]) => (
                <button
                  key={part}
                  class="link"
                  onClick={() => go(part, undefined, { of: name })}
                >
                  {title}
                </button>
              ))}
            </div>
            {mayChange() && (
              <div class="row inset">
                <AddUser tenant={name} />
                <AddAccount tenant={name} />
                <AddKey tenant={name} onAdded={(key) => setKeys((all) => [...all, key])} />
              </div>
            )}
            <NewSecrets of={keys} />
          </>
        )}
      </Details>
      {tenant && <Quotas of={tenant} />}
    </div>
  )
}

export const Tenants = () => {
  const { subject } = useShared(route)
  const name = subject !== undefined && fitsInPath(subject) ? subject : undefined
  return (
    <>
      <div class="split">
        <List current={name} />
        {name !== undefined && <Tenant key={name} name={name} />}
      </div>
      {name === undefined ? <UsageOfAll /> : <Usage key={name} tenant={name} />}
      {name === undefined && <Access />}
    </>
  )
}
