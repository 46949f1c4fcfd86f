// The retained messages whose topics match a filter, or contain a text.
import { useEffect, useState } from "preact/hooks"
import type { RetainedPage } from "../../manage/retained/api.ts"
import { hasWildcard } from "../../mqtt/Topic.ts"
import { bytesText, spanText } from "../format/numbers.ts"
import { login, mayChange, withQuery } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Preview } from "../widgets/Payload.tsx"
import { Pager, type Sorting, Table, usePages } from "../widgets/Table.tsx"
import { deleteRetained, type RetainedChoice } from "./deleteRetained.ts"
import { TopicLink } from "./TopicLink.tsx"

const t = texts.retained
const c = texts.columns

const deleteButton = ({ topic }: { readonly topic: string }) => (
  <button onClick={() => deleteRetained({ filter: topic })}>{t.remove(1).verb}</button>
)

/** No topic contains a wildcard, so a text with one is a filter. */
export const choiceOf = (text: string): RetainedChoice =>
  text === "" || hasWildcard(text) ? { filter: text || "#" } : { search: text }

export const Retained = ({ current, search }: { readonly search: string; readonly current: string | undefined }) => {
  const [sorting, setSorting] = useState<Sorting>({ sort: "topic", order: "asc" })
  const pages = usePages(JSON.stringify([search, sorting]))
  const choice = choiceOf(search)
  const response = useLive<RetainedPage>(
    withQuery("retained", { ...choice, ...sorting, preview: "true", limit: 50, after: pages.after })
  )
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
          {mayChange() && <button onClick={() => deleteRetained(choice)}>{t.removeAll}</button>}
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
          login.value?.payloads === true && {
            title: c.value,
            cell: ({ preview = "" }) => (
              <code>
                <Preview of={preview} isCut={preview.endsWith("…")} />
              </code>
            )
          },
          { title: c.size, kind: "number minor", sort: "payload_bytes", cell: (row) => bytesText(row.payload_bytes) },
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
