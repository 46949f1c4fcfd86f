// Lists the changes with their authors, the latest first.
import { useState } from "preact/hooks"
import type { Audit } from "../../manage/support/api.ts"
import { useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Search } from "../widgets/Form.tsx"
import { Table } from "../widgets/Table.tsx"
import { Time } from "../widgets/Text.tsx"

const t = {
  title: "Audit log",
  search: "Search the audit log",
  none: "No changes.",
  time: "Time",
  by: "By",
  more: "Show more"
}
const pageRows = 20

type Entry = Audit["entries"][number]

const detailsOf = ({ fields }: Entry): string =>
  Object.entries(fields).map(([name, value]) => `${name.replaceAll("_", " ")}: ${value}`).join(", ")

export const AuditLog = () => {
  const response = useLive<Audit>("log/audit")
  const [search, setSearch] = useState("")
  const [shown, setShown] = useState(pageRows)
  const entries = response.value?.entries.filter((entry) =>
    `${entry.by} ${entry.action} ${detailsOf(entry)}`.toLowerCase().includes(search.toLowerCase())
  )
  return (
    <Card title={t.title} count={entries?.length} command={ctl("log", "audit")}>
      <Search label={t.search} initial="" onSearch={setSearch} />
      <Table
        stacks
        response={response}
        rows={entries?.slice(0, shown)}
        keyOf={(_, index) => String((entries?.length ?? 0) - index)}
        empty={t.none}
        columns={[
          { title: t.time, cell: ({ at }) => <Time at={at} /> },
          { title: t.by, cell: ({ by }) => by },
          { title: texts.columns.action, cell: ({ action }) => action },
          { title: texts.page.details, cell: (entry) => detailsOf(entry) || undefined },
          response.value?.missing !== undefined && { title: texts.columns.node, cell: ({ node }) => node }
        ]}
      />
      {(entries?.length ?? 0) > shown && (
        <footer>
          <button onClick={() => setShown(shown + 5 * pageRows)}>{t.more}</button>
        </footer>
      )}
    </Card>
  )
}
