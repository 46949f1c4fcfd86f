// All settings with their values and where each is set, and the form for one of them.
import { useState } from "preact/hooks"
import { useBasis, useDraft, WithBasis } from "../forms/basis.tsx"
import { SettingValue } from "../forms/Differences.tsx"
import { type Basis, findSetting, type Value } from "../forms/draft.ts"
import { Editor } from "../forms/Editor.tsx"
import { SettingField } from "../forms/Fields.tsx"
import { go, route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Search, Switch } from "../widgets/Form.tsx"
import { Icon } from "../widgets/Icon.tsx"
import { Table } from "../widgets/Table.tsx"
import { Code, Text } from "../widgets/Text.tsx"

const t = texts.settings
const c = texts.columns

type FoundSetting = NonNullable<ReturnType<typeof findSetting>>

interface Listed {
  readonly key: string
  readonly value: Value
  readonly origin: string
  readonly isFixed: boolean
  /** Undefined for a key without a declaration, such as a setting of a plugin. */
  readonly setting: FoundSetting | undefined
}

/** A search for the whole key also finds a setting of a table that does not exist yet, such as a new zone. */
const listOf = (
  { config: { fixed, nodes, stored }, inForce, tables }: Basis,
  search: string
): ReadonlyArray<Listed> => {
  const sought = findSetting(tables, search)
  const rows = new Map(sought && [[search, { value: sought.declaration.default, origin: "default" }]])
  for (const { key, origin, value } of inForce) rows.set(key, { value, origin })
  for (const { key, overridden_by, value } of stored) {
    const isWaiting = nodes.some(({ need_restart }) => need_restart.includes(key))
    if (!overridden_by) rows.set(key, { value, origin: isWaiting ? t.waiting : t.stored })
  }
  return [...rows].map(([key, row]) => ({
    key,
    ...row,
    isFixed: fixed.some((one) => one.key === key),
    setting: findSetting(tables, key)
  }))
}

/** Settings whose key has all the words come before those that have some in their explanation. */
const found = (rows: ReadonlyArray<Listed>, search: string): ReadonlyArray<Listed> => {
  const words = search.toLowerCase().split(/\s+/)
  const within = (textOf: (row: Listed) => string) =>
    rows.filter((row) => words.every((word) => textOf(row).toLowerCase().includes(word)))
  return [
    ...new Set([
      ...within(({ key }) => key),
      ...within(({ key, setting }) => `${key} ${setting?.declaration.explanation.join(" ")}`)
    ])
  ]
}

export const Settings = () => (
  <WithBasis>
    <ListAndForm />
  </WithBasis>
)

const ListAndForm = () => {
  const { subject } = useShared(route)
  const setting = findSetting(useBasis().tables, subject ?? "")
  // "Needs a look" may name a part of a key, which becomes the search.
  const initial = setting === undefined ? subject ?? "" : ""
  return (
    <div class="split">
      <List key={initial} initial={initial} current={subject} />
      {subject !== undefined && setting !== undefined && <SettingForm key={subject} name={subject} setting={setting} />}
    </div>
  )
}

const List = ({ current, initial }: { readonly initial: string; readonly current: string | undefined }) => {
  const [search, setSearch] = useState(initial)
  const [showsAll, setShowsAll] = useState(initial !== "")
  const rows = found(listOf(useBasis(), search), search).filter(({ origin }) => showsAll || origin !== "default")
  const onSearch = (text: string) => {
    setSearch(text)
    setShowsAll(true)
  }
  return (
    <Card
      title={texts.parts.settings}
      count={rows.length}
      command={showsAll ? ctl("settings") : ctl("settings", "--changed")}
      tools={<Switch options={[[false, t.changed], [true, t.all]]} chosen={showsAll} choose={setShowsAll} />}
    >
      <Search label={t.search} initial={initial} onSearch={onSearch} />
      <Table
        stacks
        rows={rows}
        keyOf={(row) => row.key}
        current={current}
        empty={search ? t.noMatch : t.none}
        columns={[
          { title: c.name, cell: (row) => <Key of={row} /> },
          { title: c.value, cell: ({ key, value }) => <SettingValue name={key} of={value} /> },
          {
            title: t.origin,
            cell: ({ isFixed, origin }) => (
              <span class="quiet lock">
                {isFixed && <Icon of="access" />}
                <Text of={origin} />
              </span>
            )
          }
        ]}
      />
    </Card>
  )
}

const Key = ({ of: { key, setting } }: { readonly of: Listed }) =>
  setting === undefined ? <Code of={key} /> : (
    <>
      <button class="link" onClick={() => go("settings", key)}>
        <Code of={key} />
      </button>
      <p class="quiet small gist">{setting.declaration.explanation[0]}</p>
    </>
  )

const SettingForm = ({ name, setting }: { readonly name: string; readonly setting: FoundSetting }) => {
  const draft = useDraft(setting.table.name, setting.name)
  return (
    <div class="beside">
      <Editor title={name} drafts={[draft]} only={name}>
        <SettingField of={draft} name={setting.declaration.key} isExplained />
      </Editor>
    </div>
  )
}
