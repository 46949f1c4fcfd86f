// The accounts with which people log in here. Only administrators see them.
import { useState } from "preact/hooks"
import { parseName } from "../../config/tenantNames.ts"
import type { AccountsPage } from "../../manage/accounts/api.ts"
import type { KeysPage } from "../../manage/keys/api.ts"
import { accessForms } from "../slots.ts"
import { inPath, isOpen, login, withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { go } from "../state/route.ts"
import { tenantFlag } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Check, Field, type Fields } from "../widgets/Form.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { tenantColumn, TenantField, useTenantFilter } from "../widgets/Tenant.tsx"
import { Paragraph } from "../widgets/Text.tsx"
import { changeWithPreview, deleteAnyway } from "../widgets/withPreview.tsx"
import { accountTexts as t } from "./accountTexts.ts"

const manual = "docs/start/secure.md#add-a-dashboard-account"
const c = texts.columns
const perPage = 20

const Password = () => (
  <Field label={c.password} name="password" type="password" autocomplete="new-password" required wide />
)

const add = (field: Fields) =>
  change("POST", "accounts", {
    name: field("name"),
    password: field("password"),
    role: field("role"),
    tenant: field("tenant") || undefined
  })

const Role = ({ of }: { readonly of?: string }) => (
  <Field label={texts.keys.role} name="role" options={["viewer", "administrator"]} defaultValue={of} />
)

const NameAndTenant = ({ tenant }: { readonly tenant: string | undefined }) => {
  const [name, setName] = useState("")
  const [owner, setOwner] = useState(tenant ?? login.value?.tenant)
  return (
    <>
      <Field label={c.name} name="name" required wide onText={setName} />
      <TenantField tenant={tenant} onText={setOwner} />
      {owner && <Paragraph class="note" of={t.logsInAs(parseName(name || "ann", owner).full)} />}
    </>
  )
}

export const AddAccount = ({ tenant }: { readonly tenant: string | undefined }) => (
  <Action words={t.add} manual={manual} run={add}>
    <NameAndTenant tenant={tenant} />
    <Password />
    <Role />
  </Action>
)

const KeysChoice = ({ account }: { readonly account: string }) => {
  const { value } = useLive<KeysPage>(withQuery("keys", { created_by: `account ${account}`, limit: perPage }))
  return value === undefined || value.total === 0
    ? null
    : <Check name="keys" label={t.removeKeys(value.total, value.keys.map(({ name }) => name))} />
}

export const Accounts = () => {
  const [tenant, filter] = useTenantFilter()
  const pages = usePages(tenant)
  const response = useLive<AccountsPage>(withQuery("accounts", { tenant, limit: perPage, after: pages.after }))
  return (
    <Card
      title={t.title}
      count={response.value?.total}
      command={ctl("accounts", "list", ...tenantFlag(tenant))}
      tools={
        <>
          {filter}
          <AddAccount tenant={tenant} />
        </>
      }
    >
      <Table
        stacks
        response={response}
        rows={response.value?.accounts}
        keyOf={(row) => row.name}
        empty={t.none}
        columns={[{ title: c.name, cell: (row) => row.name }, tenantColumn(response.value?.accounts, "minor"), {
          title: texts.keys.role,
          cell: (row) => row.role
        }]}
        actions={({ name, role }) => (
          <>
            <Action
              words={t.role}
              manual={manual}
              subject={name}
              run={(field) =>
                changeWithPreview({
                  method: "PUT",
                  path: `accounts/${inPath(name)}/role`,
                  body: { role: field("role") }
                }, { subject: name })}
            >
              <Role of={role} />
            </Action>
            <Action
              words={t.password}
              manual={manual}
              subject={name}
              run={(field) => change("PUT", `accounts/${inPath(name)}/password`, { password: field("password") })}
            >
              <Password />
            </Action>
            <Action
              words={t.remove}
              subject={name}
              isDangerous
              manual={manual}
              run={(field) =>
                changeWithPreview({
                  method: "DELETE",
                  path: `accounts/${inPath(name)}${field("keys") && "?keys=delete"}`
                }, { words: deleteAnyway, subject: name })}
            >
              <KeysChoice account={name} />
            </Action>
          </>
        )}
      />
      <Pager pages={pages} next={response.value?.next} />
      {isOpen("config") && accessForms.fills.map(({ name, title }) => (
        <p key={name} class="inset">
          <button class="link" onClick={() => go("access", undefined, { form: name })}>{title}</button>
        </p>
      ))}
    </Card>
  )
}
