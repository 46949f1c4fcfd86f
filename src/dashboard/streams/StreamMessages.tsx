// The messages of one stream as a table, with a topic filter and a time range.
import { useState } from "preact/hooks"
import type { MessagesPage } from "../../manage/streams/api.ts"
import { enteredTime } from "../format/enteredTime.ts"
import { inPath, withQuery } from "../state/api.ts"
import { Field, type Fields, Form } from "../widgets/Form.tsx"
import { MessageTable, useMessages } from "../widgets/MessageTable.tsx"
import { usePages } from "../widgets/Table.tsx"
import { Paragraph } from "../widgets/Text.tsx"

const t = {
  filter: "Topic filter",
  since: "From",
  until: "To",
  show: "Show",
  none: "The stream has no message in this range.",
  lost: (nodes: ReadonlyArray<string>) => `Some messages of this range have expired or are lost: ${nodes.join(", ")}.`
} as const

export const StreamMessages = ({ name }: { readonly name: string }) => {
  const [range, setRange] = useState<Readonly<Record<string, string | undefined>>>({})
  const pages = usePages()
  const pathAfter = (cursor?: string) => withQuery(`streams/${inPath(name)}/messages`, { ...range, limit: 50, cursor })
  const response = useMessages<MessagesPage>(pathAfter, pages, range)
  const lost = response.value?.lost ?? []
  const show = (field: Fields) => {
    pages.turn([])
    const [since, until] = (["since", "until"] as const).map((key) => enteredTime(field(key), key))
    setRange({ filter: field("filter") || undefined, since, until })
  }
  return (
    <>
      <div class="inset">
        <Form verb={t.show} manual="docs/guides/history.md#read-messages-as-a-table" run={show}>
          <Field label={t.filter} name="filter" placeholder="#" wide />
          <Field label={t.since} name="since" placeholder="1h, last10 or 2026-03-01 08:00" />
          <Field label={t.until} name="until" placeholder="10m or 2026-03-01 18:00" />
        </Form>
      </div>
      {lost.length > 0 && <Paragraph class="note warn" of={t.lost([...new Set(lost.map(({ node }) => node))])} />}
      <MessageTable
        response={response}
        pages={pages}
        empty={t.none}
        keyOf={(row, index) => `${row.time} ${index}`}
        timeOf={(row) => row.time}
      />
    </>
  )
}
