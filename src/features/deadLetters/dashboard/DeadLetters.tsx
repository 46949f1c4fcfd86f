// The page of dead letters: the list of entries with its filters, the entry that is open, or the search for a message.
import { useState } from "preact/hooks"
import type { GiveUpReason } from "../../../broker/session/giveUp.ts"
import { enteredTime } from "../../../dashboard/format/enteredTime.ts"
import { bytesText } from "../../../dashboard/format/numbers.ts"
import { mayChange, withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { go, route, setFilters } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Field, type Fields, Form, Search, Switch } from "../../../dashboard/widgets/Form.tsx"
import { Pager, type Sorting, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { tenantColumn, useTenantFilter } from "../../../dashboard/widgets/Tenant.tsx"
import { Name, NameLink, Time } from "../../../dashboard/widgets/Text.tsx"
import type { EntryPage, ListedEntry } from "../api.ts"
import { reasonText } from "../texts.ts"
import { FindMessage } from "./FindMessage.tsx"
import { OpenEntry } from "./OpenEntry.tsx"
import { letterTexts as t, manual } from "./texts.ts"

const c = texts.columns

/** The field also offers the other reasons of the listed entries. */
const usualReasons: ReadonlyArray<GiveUpReason | "refused"> = [
  "clean_start",
  "group_ended",
  "job_failed",
  "not_sendable",
  "refused",
  "rejected",
  "session_conflict",
  "session_crashed",
  "session_expired",
  "too_large",
  "withheld"
]

export const DeadLetters = () => {
  const { subject } = useShared(route)
  if (subject !== undefined && mayChange()) return <OpenEntry key={subject} id={subject} />
  return parameter("view") === "find" ? <FindMessage tabs={<Tabs chosen="find" />} /> : <Entries />
}

const parameter = (name: string): string | undefined => route.value.parameters.get(name) || undefined

const Tabs = ({ chosen }: { readonly chosen: "find" | "list" }) => (
  <Switch
    options={[["list", t.list], ["find", t.find.title]]}
    chosen={chosen}
    choose={(view) => go("dead-letters", undefined, view === "find" ? { view } : {})}
  />
)

const receiverCell = ({ id, receiver }: ListedEntry) =>
  mayChange() ? <NameLink of={receiver} open={() => go("dead-letters", id)} /> : <Name of={receiver} />

const Entries = () => {
  useShared(route)
  const [tenant, tenantFilter] = useTenantFilter()
  const [sorting, setSorting] = useState<Sorting>({ sort: "since", order: "desc" })
  const filters = {
    receiver: parameter("receiver"),
    search: parameter("search"),
    reason: parameter("reason"),
    since: enteredTime(parameter("since") ?? "", "since"),
    until: enteredTime(parameter("until") ?? "", "until"),
    tenant
  }
  const pages = usePages(withQuery("", { ...filters, ...sorting }))
  const response = useLive<EntryPage>(
    withQuery("dead-letters", { ...filters, ...sorting, limit: 50, after: pages.after })
  )
  const { dead_letters: entries, next, total } = response.value ?? {}
  const flags = Object.entries(filters).flatMap(([name, value]) => value === undefined ? [] : `--${name}=${value}`)
  return (
    <Card
      title={t.title}
      count={total}
      command={ctl("dead-letters", "list", ...flags)}
      tools={
        <>
          {tenantFilter}
          <Tabs chosen="list" />
        </>
      }
    >
      {/* A link names one receiver exactly. What the user types may be a part of a name. */}
      <Search
        label={t.search}
        initial={filters.search ?? filters.receiver ?? ""}
        onSearch={(search) => setFilters({ search, receiver: undefined })}
      />
      <ReasonAndTime listed={entries} />
      <Table
        stacks
        response={response}
        rows={entries}
        keyOf={(row) => row.id}
        empty={flags.length > 0 ? t.noMatch : t.none}
        sorting={sorting}
        onSort={setSorting}
        columns={[
          { title: t.receiver, sort: "receiver", cell: receiverCell },
          { title: c.reason, cell: (row) => reasonText(row.reason) },
          { title: t.kind, cell: (row) => reasonText(row.kind) },
          tenantColumn(entries),
          { title: c.user, kind: "extra", cell: (row) => row.user_name ?? "–" },
          entries?.[0]?.node !== undefined && { title: c.node, cell: (row) => row.node },
          { title: t.messages, kind: "number", sort: "messages", cell: (row) => row.messages },
          { title: c.size, kind: "number", cell: (row) => bytesText(row.bytes) },
          { title: c.since, kind: "number", sort: "since", cell: (row) => <Time at={row.since} /> },
          { title: t.keptUntil, kind: "number", cell: ({ kept_until: at }) => at === null ? "–" : <Time at={at} /> }
        ]}
      />
      <Pager pages={pages} next={next} />
    </Card>
  )
}

const ReasonAndTime = ({ listed = [] }: { readonly listed: ReadonlyArray<ListedEntry> | undefined }) => {
  const [reason, since, until] = ["reason", "since", "until"].map(parameter)
  const reasons = [...usualReasons, ...listed.map((one) => one.reason), ...reason === undefined ? [] : [reason]].sort()
  const options = Object.fromEntries([["", t.anyReason], ...reasons.map((one) => [one, reasonText(one)])])
  const show = (field: Fields) => setFilters({ reason: field("reason"), since: field("since"), until: field("until") })
  return (
    <Form verb={t.show} manual={manual} run={show}>
      <Field key={`reason ${reason}`} label={c.reason} name="reason" options={options} defaultValue={reason} />
      <Field key={`since ${since}`} label={t.from} name="since" defaultValue={since} placeholder={t.fromExample} />
      <Field key={`until ${until}`} label={t.to} name="until" defaultValue={until} placeholder={t.toExample} />
    </Form>
  )
}
