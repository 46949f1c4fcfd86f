// Finds messages in queues, among the dead letters and in streams, and says what it has not searched.
import type { ComponentChildren } from "preact"
import { useEffect, useRef, useState } from "preact/hooks"
import { enteredTime } from "../../../dashboard/format/enteredTime.ts"
import { bytesText } from "../../../dashboard/format/numbers.ts"
import { ask, mayChange, withQuery } from "../../../dashboard/state/api.ts"
import { go } from "../../../dashboard/state/route.ts"
import { clientText } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { Field, type Fields, Form } from "../../../dashboard/widgets/Form.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { TaskButton } from "../../../dashboard/widgets/TaskButton.tsx"
import { TenantField } from "../../../dashboard/widgets/Tenant.tsx"
import { NameLink, Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import type { FoundMessage, SearchPage } from "../search/api.ts"
import { addPage, emptyPage } from "../search/sumOfPages.ts"
import { reasonText } from "../texts.ts"
import { letterTexts, manual } from "./texts.ts"

const t = letterTexts.find
const c = texts.columns

/** The search pauses after it has found this many further rows. */
const rowsPerStep = 100

export const FindMessage = ({ tabs }: { readonly tabs: ComponentChildren }) => {
  const [result, setResult] = useState<{ readonly query: Query; readonly found: SearchPage }>()
  /** A search ends when another one begins, or when the user leaves the page. */
  const wanted = useRef<Query | undefined>(undefined)
  useEffect(() => () => wanted.current = undefined, [])
  const search = async (query: Query, before: SearchPage) => {
    wanted.current = query
    const most = before.messages.length + rowsPerStep
    let found = before
    do {
      const rest = { ...query, limit: most - found.messages.length, after: found.next ?? undefined }
      found = addPage(found, await ask<SearchPage>(withQuery("message-search", rest)))
      if (wanted.current !== query) return
    } while (found.next !== null && found.messages.length < most)
    setResult({ query, found })
  }
  const begin = (field: Fields) => {
    setResult(undefined)
    return search(queryOf(field), emptyPage)
  }
  return (
    <Card title={t.title} tools={tabs}>
      <Form verb={t.verb} manual={manual} run={begin}>
        <Field label={c.filter} name="filter" placeholder="orders/#" required />
        <Field label={t.publisher} name="publisher" placeholder={c.client} />
        <Field label={letterTexts.from} name="since" placeholder={letterTexts.fromExample} />
        <Field label={letterTexts.to} name="until" placeholder={letterTexts.toExample} />
        <TenantField placeholder={texts.tenant.all} />
      </Form>
      {result && <Found of={result.found} searchFurther={() => search(result.query, result.found)} />}
    </Card>
  )
}

const queryOf = (field: Fields) => ({
  filter: field("filter"),
  publisher: field("publisher") || undefined,
  since: enteredTime(field("since"), "since"),
  until: enteredTime(field("until"), "until"),
  tenant: field("tenant") || undefined
})
type Query = ReturnType<typeof queryOf>

const placeCell = (row: FoundMessage) => {
  if (row.place !== "dead_letters") return t[row.place]
  return mayChange()
    ? <NameLink of={letterTexts.title} open={() => go("dead-letters", row.entry)} />
    : letterTexts.title
}

const nameOf = (row: FoundMessage): string =>
  row.place === "stream"
    ? row.stream
    : `${reasonText(row.kind)} ${clientText({ id: row.receiver, tenant: row.tenant })}`

const stateOf = (row: FoundMessage): string =>
  row.place === "stream" ? "–" : reasonText(row.place === "queue" ? row.state : row.reason)

const nodeOf = (row: FoundMessage): string | undefined => row.place === "stream" ? undefined : row.node

const Found = ({ of, searchFurther }: { readonly of: SearchPage; readonly searchFurther: () => Promise<void> }) => (
  <>
    <Table
      stacks
      response={{ value: of }}
      rows={of.messages.toSorted((one, other) => one.received_at - other.received_at)}
      keyOf={(_, index) => String(index)}
      empty={t.none}
      columns={[
        { title: c.time, cell: (row) => <Time at={row.received_at} /> },
        { title: c.topic, cell: (row) => row.topic },
        { title: t.publisher, cell: (row) => row.publisher || "–" },
        { title: t.place, cell: placeCell },
        { title: c.name, cell: nameOf },
        { title: c.state, cell: stateOf },
        of.messages.some(nodeOf) && { title: c.node, cell: (row) => nodeOf(row) ?? "–" },
        { title: c.size, kind: "number", cell: (row) => bytesText(row.payload_bytes) }
      ]}
    />
    <footer>
      <Paragraph of={t.searched(of.searched)} most={1_000} />
      {of.next !== null && <TaskButton verb={t.more} run={searchFurther} />}
    </footer>
    <div class="inset">
      <h3>{t.notSearched}</h3>
      {of.not_searched.map((note) => <Paragraph key={note} class="quiet" of={note} most={1_000} />)}
    </div>
  </>
)
