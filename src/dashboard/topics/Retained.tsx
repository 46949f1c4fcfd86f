// The retained messages that match a filter. The page counts them before it deletes any.
import { useEffect, useState } from "preact/hooks"
import type { RetainedDeleted, RetainedPage } from "../../manage/retained/api.ts"
import { bytesText, spanText } from "../format/numbers.ts"
import { mayChange, withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { question } from "../widgets/Dialog.tsx"
import { showError } from "../widgets/notices.tsx"
import { Pager, type Sorting, Table, usePages } from "../widgets/Table.tsx"
import { TopicLink } from "./TopicLink.tsx"

const t = texts.retained
const c = texts.columns

const askToDelete = async (filter: string): Promise<void> => {
  const { matching, preview }: RetainedDeleted = await (await change("DELETE", withQuery("retained", { filter })))
    .json()
  question.set({
    words: t.remove(matching),
    subject: filter,
    isDangerous: true,
    run: () => change("DELETE", withQuery("retained", { filter, confirm: matching, as_of: preview?.as_of }))
  })
}

const deleteButton = ({ topic }: { readonly topic: string }) => (
  <button onClick={() => askToDelete(topic).catch(showError)}>{t.remove(1).verb}</button>
)

export const Retained = ({ current, filter }: { readonly filter: string; readonly current: string | undefined }) => {
  const [sorting, setSorting] = useState<Sorting>({ sort: "topic", order: "asc" })
  const pages = usePages(JSON.stringify([filter, sorting]))
  const response = useLive<RetainedPage>(withQuery("retained", { filter, ...sorting, limit: 50, after: pages.after }))
  // The ages grow even if the list stays the same.
  const [, render] = useState({})
  useEffect(() => {
    const timer = setInterval(() => render({}), 1_000)
    return () => clearInterval(timer)
  }, [])
  const { next, retained, total = 0 } = response.value ?? {}
  return (
    <>
      {total > 0 && (
        <div class="row bar">
          <span class="quiet">{t.matching(total)}</span>
          {mayChange() && <button onClick={() => askToDelete(filter).catch(showError)}>{t.removeAll}</button>}
        </div>
      )}
      <Table
        response={response}
        rows={retained}
        keyOf={(row) => row.topic}
        current={current}
        empty={t.none}
        sorting={sorting}
        onSort={setSorting}
        columns={[
          { title: c.topic, sort: "topic", cell: (row) => <TopicLink topic={row.topic} /> },
          { title: c.size, kind: "number", sort: "payload_bytes", cell: (row) => bytesText(row.payload_bytes) },
          {
            title: c.age,
            kind: "number minor",
            sort: "received_at",
            cell: (row) => spanText((Date.now() - row.received_at) / 1000)
          }
        ]}
        actions={mayChange() && deleteButton}
      />
      <Pager pages={pages} next={next} />
    </>
  )
}
