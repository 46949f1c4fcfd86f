// The MQTT users in the store of the broker.
import { useState } from "preact/hooks"
import type { KeptUser, UsersPage, UserWithPassword } from "../../manage/users/api.ts"
import { inPath, isOpen, messageOf, removalPath, withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { tenantFlag } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Command, ctl } from "../widgets/Copy.tsx"
import { Action, question } from "../widgets/Dialog.tsx"
import { Check, Field, type Fields, Search, Switch } from "../widgets/Form.tsx"
import { Alert, showError } from "../widgets/notices.tsx"
import { askToPurge } from "../widgets/Purge.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { ClientTenantField, tenantColumn, useTenantFilter } from "../widgets/Tenant.tsx"
import { Name } from "../widgets/Text.tsx"
import { changeWithPreview, deleteAnyway } from "../widgets/withPreview.tsx"
import { InactiveNote, offerActivation, withAccessRules } from "./Activation.tsx"
import { declareLeaked } from "./leaks.ts"

const t = texts.users
const manual = "docs/start/secure.md#add-users-without-a-restart"
const c = texts.columns
const perPage = 20

/** The field "password" is empty if the broker has to generate one. */
const Password = () => {
  const [isChosen, setChosen] = useState(false)
  return (
    <>
      <Switch options={[[false, t.generate], [true, t.choose]]} chosen={isChosen} choose={setChosen} />
      {isChosen
        ? <Field label={c.password} name="password" type="password" autocomplete="new-password" required wide />
        : <p class="wide">{t.whyGenerate}</p>}
    </>
  )
}

const showPassword = ({ name, password }: UserWithPassword, next?: () => Promise<void>, error?: string): void =>
  question.set({
    words: t.generated,
    subject: name,
    manual,
    isQuiet: true,
    run: () => next?.(),
    children: (
      <div class="wide">
        <Command text={password} />
        <Alert of={error} />
      </div>
    )
  })

const add = (field: Fields) => {
  const [name, password] = [field("name"), field("password")]
  const tenant = field("tenant") || undefined
  const options = { tenant, superuser: field("superuser") !== "", own_topics: field("own_topics") !== "" }
  const next = () => offerActivation("users", tenant)
  const run = async () => {
    if (password !== "") return change("POST", "users", { name, password, ...options }).then(next)
    const { users } = await (await change("POST", "users/generate", { names: [name], ...options })).json()
    showPassword(users[0], next)
  }
  return options.own_topics && !options.superuser ? withAccessRules(run) : run()
}

const setPassword = async (name: string, field: Fields): Promise<unknown> => {
  const [path, password, kick] = [`users/${inPath(name)}`, field("password"), field("kick") !== ""]
  if (password !== "") return change("PUT", `${path}/password`, { password, kick })
  const user = await (await change("POST", `${path}/password/generate`)).json()
  // The page has to show the password even if a node does not respond.
  const error = kick ? await change("POST", `${path}/kick`).then(() => undefined, messageOf) : undefined
  return showPassword(user, undefined, error && t.notKicked(error))
}

export const AddUser = ({ tenant }: { readonly tenant?: string | undefined }) => (
  <Action words={t.add} manual={manual} run={add}>
    <Field label={c.name} name="name" required wide />
    <ClientTenantField tenant={tenant} />
    <Password />
    {isOpen("rules", "POST") && <Check label={t.ownTopics} name="own_topics" />}
    <Check label={t.allowAll} name="superuser" />
  </Action>
)

export const Users = () => {
  const [search, setSearch] = useState("")
  const [tenant, filter] = useTenantFilter()
  const pages = usePages(`${tenant}/${search}`)
  const response = useLive<UsersPage>(
    withQuery("users", { limit: perPage + 1, after: pages.after, search: search || undefined, tenant })
  )
  const users = response.value?.users
  return (
    <Card
      title={t.title}
      count={response.value?.total}
      command={ctl("users", "list", ...tenantFlag(tenant))}
      tools={
        <>
          {filter}
          <AddUser tenant={tenant} />
        </>
      }
    >
      <Search label={t.search} onSearch={setSearch} />
      {Boolean(response.value?.total) && <InactiveNote subject="users" />}
      <Table
        response={response}
        rows={users?.slice(0, perPage)}
        keyOf={(row) => row.name}
        empty={search === "" ? t.none : t.noMatch}
        columns={[
          {
            title: c.name,
            cell: (row) => (
              <>
                <Name of={row.name} />
                {row.superuser && <span class="count">{t.superuser}</span>}
                {row.disabled && <span class="count">{t.disabled}</span>}
                {row.client_id !== undefined && (
                  <span class="count">
                    {t.boundTo} <Name of={row.client_id} />
                  </span>
                )}
              </>
            )
          },
          tenantColumn(users, "minor")
        ]}
        actions={(row) => <Actions {...row} />}
      />
      <Pager pages={pages} next={users?.[perPage] && users[perPage - 1]?.name} />
    </Card>
  )
}

const removeLogin = (name: string, field: Fields): Promise<void> => {
  const isLeaked = field("leaked") !== ""
  const next = async () => {
    if (!isLeaked || await declareLeaked("user", name)) return
    await change("POST", `users/${inPath(name)}/kick`).catch(showError)
  }
  // A kick would publish the wills before the leak is declared.
  const path = removalPath("users", name, isLeaked ? { kick: "false" } : {})
  return changeWithPreview({ method: "DELETE", path, next }, { words: deleteAnyway, subject: name })
}

const remove = async (name: string, field: Fields): Promise<unknown> =>
  field("purge") === "" ? removeLogin(name, field) : askToPurge({
    words: texts.purge.user,
    previewPath: withQuery("user-removal", { name }),
    pathOf: (confirm) => withQuery("user-removal", { name, confirm })
  })

const Actions = ({ client_id, disabled = false, name }: KeptUser) => (
  <>
    <Action
      words={t.restrict}
      manual={manual}
      subject={name}
      run={(field) =>
        changeWithPreview({
          method: "PATCH",
          path: `users/${inPath(name)}`,
          body: { disabled: field("disabled") !== "", client_id: field("client_id") || null }
        }, { subject: name })}
    >
      <Field label={t.clientId} name="client_id" defaultValue={client_id} placeholder={t.anyClientId} wide />
      <Check label={t.disable} name="disabled" defaultChecked={disabled} />
    </Action>
    <Action
      words={t.password}
      manual={manual}
      subject={name}
      run={(field) => setPassword(name, field)}
    >
      <Password />
      <Check label={t.kick} name="kick" />
    </Action>
    <Action
      words={t.remove}
      manual={manual}
      subject={name}
      isDangerous
      run={(field) => remove(name, field)}
    >
      <Check label={texts.leaks.choose} name="leaked" />
      <Check label={texts.purge.choose} name="purge" />
    </Action>
  </>
)
