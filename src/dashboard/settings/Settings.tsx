// The settings with their values and where each is set, and the form for one of them. The common ones come first.
import { useState } from "preact/hooks"
import type { ConfigSchema } from "../../manage/config/api.ts"
import { useBasis, useDraft, WithBasis } from "../forms/basis.tsx"
import { SettingValue } from "../forms/Differences.tsx"
import { type Basis, findSetting, type Value } from "../forms/draft.ts"
import { Editor } from "../forms/Editor.tsx"
import { SettingField } from "../forms/Fields.tsx"
import { isOfferedSetting, optionalFeatures, useFeatures } from "../state/inUse.ts"
import { go, route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Search, Switch } from "../widgets/Form.tsx"
import { Icon, lock } from "../widgets/Icon.tsx"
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
  const concernsType = ({ declaration, name, table }: FoundSetting) =>
    (declaration.only_if ?? []).every(({ key, values }) => {
      const chosen = rows.get(`${table.name}.${name}.${key}`)
      return chosen === undefined || values.some((one) => one === chosen.value)
    })
  return [...rows].map(([key, row]) => ({
    key,
    ...row,
    isFixed: fixed.some((one) => one.key === key),
    setting: findSetting(tables, key)
  })).filter(({ key, origin, setting }) => origin !== "default" || key === search || !setting || concernsType(setting))
}

const nameOf = ({ key, setting }: Listed): string => `${key} ${setting?.declaration.label ?? ""}`

const labelLength = ({ setting }: Listed): number => setting?.declaration.label.length ?? 0

/**
 * The shortest label with the phrase comes first. Then come settings whose label or key has all the words, and then
 * those that have some in their explanation.
 */
const found = (rows: ReadonlyArray<Listed>, search: string): ReadonlyArray<Listed> => {
  const words = search.toLowerCase().split(/\s+/)
  const within = (textOf: (row: Listed) => string) =>
    rows.filter((row) => words.every((word) => textOf(row).toLowerCase().includes(word)))
  const phrase = words.join(" ")
  return [
    ...new Set([
      ...rows.filter(({ setting }) => setting?.declaration.label.toLowerCase().includes(phrase))
        .sort((one, other) => phrase === "" ? 0 : labelLength(one) - labelLength(other)),
      ...within(nameOf),
      ...within((row) => `${nameOf(row)} ${row.setting?.declaration.explanation.join(" ")}`)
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
  // An alert may name a part of a key, which becomes the search.
  const initial = setting === undefined ? subject ?? "" : ""
  return (
    <div class="split">
      <List key={initial} initial={initial} current={subject} />
      {subject !== undefined && setting !== undefined && <SettingForm key={subject} name={subject} setting={setting} />}
    </div>
  )
}

/** A common key of a named table stands for all tables of its kind. Each row goes to the first task that has it. */
const byTask = (rows: ReadonlyArray<Listed>, { tables, tasks }: ConfigSchema) => {
  const left = new Set(rows.filter(({ key }) => isOfferedSetting(key)))
  return tasks.map(({ keys, title }) => ({
    title,
    rows: keys.flatMap((key) => {
      const declaration = findSetting(tables, key)?.declaration
      return [...left].filter((row) => row.setting?.declaration === declaration && left.delete(row))
    })
  })).filter((task) => task.rows.length > 0)
}

type View = "common" | "changed" | "all"

const List = ({ current, initial }: { readonly initial: string; readonly current: string | undefined }) => {
  const [search, setSearch] = useState(initial)
  const [view, setView] = useState<View>(initial === "" ? "common" : "all")
  const [category, setCategory] = useState("")
  const basis = useBasis()
  useFeatures()
  const categories = [...new Set(basis.tables.map((table) => table.category))].sort()
  const matching = found(listOf(basis, search), search)
  const tasks = view === "common" ? byTask(matching, basis) : undefined
  const rows = tasks?.flatMap((task) => task.rows) ??
    matching.filter(({ key, origin, setting }) =>
      (origin !== "default" || (view === "all" && (search !== "" || isOfferedSetting(key)))) &&
      (category === "" || setting?.table.category === category)
    )
  const onCategory = (name: string) => {
    setCategory(name)
    setView("all")
  }
  const onSearch = (text: string) => {
    setSearch(text)
    onCategory("")
  }
  const views = [["common", t.common], ["changed", t.changed], ["all", t.all]] as const
  return (
    <Card
      title={texts.parts.settings}
      count={rows.length}
      command={view === "changed" ? ctl("settings", "--changed") : ctl("settings")}
      tools={<Switch options={views} chosen={view} choose={setView} />}
    >
      <Search label={t.search} initial={initial} onSearch={onSearch} />
      {tasks === undefined && (
        <div class="row inset" role="group" aria-label={t.category}>
          {["", ...categories].map((name) => (
            <button
              key={name}
              aria-pressed={name === category}
              onClick={() => onCategory(name)}
            >
              {name || t.allCategories}
            </button>
          ))}
        </div>
      )}
      {optionalFeatures.fills.map(({ link }) => link).filter(({ words }) => words.test(search)).map((
        { open, text }
      ) => (
        <p key={text} class="inset">
          <button class="link" onClick={open}>{text}</button>
        </p>
      ))}
      {tasks === undefined || tasks.length === 0
        ? <Rows of={rows} current={current} empty={search ? t.noMatch : t.none} />
        : tasks.map((task) => (
          <div key={task.title} class="task">
            <h3>{task.title}</h3>
            <Rows of={task.rows} current={current} />
          </div>
        ))}
      {tasks !== undefined && <footer>{t.advanced}</footer>}
    </Card>
  )
}

interface RowsProps {
  readonly of: ReadonlyArray<Listed>
  readonly current: string | undefined
  readonly empty?: string
}

const Rows = ({ current, empty, of: rows }: RowsProps) => (
  <Table
    stacks
    rows={rows}
    keyOf={(row) => row.key}
    current={current}
    empty={empty}
    columns={[
      { title: c.name, cell: (row) => <Key of={row} /> },
      { title: c.value, cell: ({ key, value }) => <SettingValue name={key} of={value} /> },
      {
        title: t.origin,
        cell: ({ isFixed, origin }) => (
          <span class="quiet lock">
            {isFixed && <Icon path={lock} />}
            <Text of={origin} />
          </span>
        )
      }
    ]}
  />
)

const Key = ({ of: { key, setting } }: { readonly of: Listed }) =>
  setting === undefined ? <Code of={key} /> : (
    <>
      <p>{setting.declaration.label}</p>
      <button class="link small" onClick={() => go("settings", key)}>
        <Code of={key} />
      </button>
      <p class="quiet small gist">{setting.declaration.summary}</p>
    </>
  )

const SettingForm = ({ name, setting }: { readonly name: string; readonly setting: FoundSetting }) => {
  const draft = useDraft(setting.table.name, setting.name)
  // An HTTP listener has either ACME or files, so both change in one revision.
  const turnsToAcme = draft.entries["acme"] === "true"
  const saved = turnsToAcme ? { ...draft, entries: { ...draft.entries, certificate: "", key: "" } } : draft
  return (
    <div class="beside">
      <Editor title={name} manual={{ table: setting.table.name }} drafts={[saved]} only={name}>
        <SettingField of={draft} name={setting.declaration.key} />
        {turnsToAcme && (
          <div class="inset">
            <p class="note warn" role="alert">{t.locksOut}</p>
          </div>
        )}
      </Editor>
    </div>
  )
}
