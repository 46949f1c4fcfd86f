// The keys of the HTTP API. The secret of a new key is shown once.
import { useState } from "preact/hooks"
import type { AddedKey, KeysPage } from "../../manage/keys/api.ts"
import { removalPath, withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { tenantFlag } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Command, ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Check, Field, type Fields } from "../widgets/Form.tsx"
import { ShownOnce } from "../widgets/ShownOnce.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { tenantColumn, TenantField, useTenantFilter } from "../widgets/Tenant.tsx"
import { Text, Time } from "../widgets/Text.tsx"
import { changeWithPreview, deleteAnyway } from "../widgets/withPreview.tsx"
import { declareLeaked } from "./leaks.ts"

const t = texts.keys
const c = texts.columns
const perPage = 20

interface AddProps {
  readonly tenant: string | undefined
  readonly onAdded: (key: AddedKey) => void
}

export const AddKey = ({ onAdded, tenant }: AddProps) => {
  const add = async (field: Fields) => {
    const key = { name: field("name"), role: field("role"), milliseconds: Number(field("days")) * 86_400_000 || null }
    onAdded(await (await change("POST", "keys", { ...key, tenant: field("tenant") || undefined })).json())
  }
  return (
    <Action words={t.add} manual="docs/reference/http.md#api-keys-and-roles" run={add}>
      <Field label={c.name} name="name" required wide />
      <TenantField tenant={tenant} />
      <Field label={t.role} name="role" options={["viewer", "publisher", "administrator"]} />
      <Field label={c.expires} name="days" options={t.days} />
    </Action>
  )
}

export const NewSecrets = ({ of }: { readonly of: ReadonlyArray<AddedKey> }) =>
  of.map(({ key, secret }) => (
    <ShownOnce key={secret}>
      {(taken) => (
        <>
          {t.once}
          <Command text={`${key.name}:${secret}`} onCopy={taken} />
        </>
      )}
    </ShownOnce>
  ))

export const Keys = () => {
  const [tenant, filter] = useTenantFilter()
  const pages = usePages(tenant)
  const response = useLive<KeysPage>(withQuery("keys", { tenant, limit: perPage, after: pages.after }))
  const [added, setAdded] = useState<ReadonlyArray<AddedKey>>([])
  return (
    <Card
      title={t.title}
      count={response.value?.total}
      command={ctl("keys", "list", ...tenantFlag(tenant))}
      tools={
        <>
          {filter}
          <AddKey tenant={tenant} onAdded={(key) => setAdded((all) => [...all, key])} />
        </>
      }
    >
      <NewSecrets of={added} />
      <Table
        response={response}
        rows={response.value?.keys}
        keyOf={(row) => row.name}
        empty={t.none}
        columns={[
          { title: c.name, cell: (row) => row.name },
          tenantColumn(response.value?.keys, "minor"),
          { title: t.role, cell: (row) => [row.role, ...row.topics].join(" · ") },
          { title: t.creator, cell: (row) => <Text of={row.created_by?.join(" < ") ?? ""} /> },
          {
            title: c.expires,
            kind: "minor",
            cell: (row) => row.expires_at === null ? texts.page.never : <Time at={row.expires_at} />
          }
        ]}
        actions={({ from, name }) =>
          from === "file" ? t.inFile : (
            <Action
              words={t.remove}
              subject={name}
              isDangerous
              manual="docs/reference/security.md#stolen-credentials"
              run={(field) =>
                changeWithPreview({
                  method: "DELETE",
                  path: removalPath("keys", name),
                  next: () => field("leaked") !== "" && declareLeaked("key", name)
                }, { words: deleteAnyway, subject: name })}
            >
              <Check label={texts.leaks.choose} name="leaked" />
            </Action>
          )}
      />
      <Pager pages={pages} next={response.value?.next} />
    </Card>
  )
}
