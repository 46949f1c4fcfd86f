// The settings in force, and where each is set. They rarely change, so the page asks once.
import { useEffect, useState } from "preact/hooks"
import type { ListedSetting } from "../../manage/support/api.ts"
import { ask, messageOf } from "../state/api.ts"
import type { Answer } from "../state/live.ts"
import { route } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Search, Switch } from "../widgets/Form.tsx"
import { Table } from "../widgets/Table.tsx"
import { Text } from "../widgets/Text.tsx"

const t = texts.settings

export const Settings = () => <SettingsList key={route.value.subject} initial={route.value.subject ?? ""} />

const SettingsList = ({ initial }: { readonly initial: string }) => {
  const [answer, setAnswer] = useState<Answer<ReadonlyArray<ListedSetting>>>({})
  const [search, setSearch] = useState(initial)
  const [showsAll, setShowsAll] = useState(initial !== "")
  useEffect(() => {
    ask<ReadonlyArray<ListedSetting>>("settings").then(
      (value) => setAnswer({ value }),
      (fault) => setAnswer({ fault: messageOf(fault) })
    )
  }, [])
  const rows = answer.value?.filter(({ key, origin }) => key.includes(search) && (showsAll || origin !== "default"))
  const onSearch = (text: string) => {
    setSearch(text)
    setShowsAll(true)
  }
  return (
    <Card
      title={texts.parts.settings}
      count={rows?.length}
      command={showsAll ? ctl("settings") : ctl("settings", "--changed")}
      tools={<Switch options={[[false, t.changed], [true, t.all]]} chosen={showsAll} choose={setShowsAll} />}
    >
      <Search label={t.search} initial={initial} onSearch={onSearch} />
      <Table
        stacks
        answer={answer}
        rows={rows}
        keyOf={(row) => row.key}
        empty={search ? t.noMatch : t.none}
        columns={[
          {
            title: texts.columns.name,
            cell: (row) => (
              <code>
                <Text of={row.key} />
              </code>
            )
          },
          {
            title: texts.columns.value,
            cell: (row) => (
              <code>
                <Text of={JSON.stringify(row.value)} />
              </code>
            )
          },
          {
            title: t.origin,
            cell: (row) => (
              <span class="quiet">
                <Text of={row.origin} />
              </span>
            )
          }
        ]}
      />
      <footer>
        <span>{t.hint}</span>
      </footer>
    </Card>
  )
}
