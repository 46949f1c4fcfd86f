// The keys of the HTTP API. The secret of a new key is shown once.
import { useState } from "preact/hooks"
import type { AddedKey, KeysPage } from "../../manage/keys/api.ts"
import { removalPath, withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Command, ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Field, type Fields } from "../widgets/Form.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { Time } from "../widgets/Text.tsx"

const t = texts.keys
const c = texts.columns
const perPage = 20

export const Keys = () => {
  const pages = usePages()
  const response = useLive<KeysPage>(withQuery("keys", { limit: perPage, after: pages.after }))
  const [added, setAdded] = useState<AddedKey>()
  const add = async (field: Fields) => {
    const key = { name: field("name"), role: field("role"), milliseconds: Number(field("days")) * 86_400_000 || null }
    setAdded(await (await change("POST", "keys", key)).json())
  }
  const adding = (
    <Action words={t.add} manual="docs/reference/http.md#api-keys-and-roles" run={add}>
      <Field label={c.name} name="name" required wide />
      <Field label={t.role} name="role" options={["viewer", "publisher", "administrator"]} />
      <Field label={c.expires} name="days" options={t.days} />
    </Action>
  )
  return (
    <Card title={t.title} count={response.value?.total} command={ctl("keys", "list")} tools={adding}>
      {added && (
        <div class="note good">
          {t.once}
          <Command text={`${added.key.name}:${added.secret}`} />
        </div>
      )}
      <Table
        response={response}
        rows={response.value?.keys}
        keyOf={(row) => row.name}
        empty={t.none}
        columns={[
          { title: c.name, cell: (row) => row.name },
          { title: t.role, cell: (row) => [row.role, ...row.topics].join(" · ") },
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
              run={() => change("DELETE", removalPath("keys", name))}
            />
          )}
      />
      <Pager pages={pages} next={response.value?.next} />
    </Card>
  )
}
