// The messages of one entry, with the buttons that resend, export and discard them. Only for administrators.
import { useState } from "preact/hooks"
import { bytesText, timeText } from "../../../dashboard/format/numbers.ts"
import { ask, inPath, RequestRefused, withQuery } from "../../../dashboard/state/api.ts"
import { go, route } from "../../../dashboard/state/route.ts"
import { clientText } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Details, Properties } from "../../../dashboard/widgets/Card.tsx"
import { CopyCommand, ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Search } from "../../../dashboard/widgets/Form.tsx"
import { MessageTable, useMessages } from "../../../dashboard/widgets/MessageTable.tsx"
import { Badge } from "../../../dashboard/widgets/notices.tsx"
import { usePages } from "../../../dashboard/widgets/Table.tsx"
import { ClientLink } from "../../../dashboard/widgets/Tenant.tsx"
import { Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import { useCheckedRows } from "../../../dashboard/widgets/useCheckedRows.tsx"
import type { LetterPage, ListedEntry, ShownLetter } from "../api.ts"
import { reasonText } from "../texts.ts"
import { letterTexts as t } from "./texts.ts"
import { Verbs } from "./Verbs.tsx"

const c = texts.columns

export const OpenEntry = ({ id }: { readonly id: string }) => {
  const path = `dead-letters/${inPath(id)}`
  const [text, setText] = useState("")
  const filter = text || undefined
  const [edition, setEdition] = useState(0)
  const pages = usePages(`${edition} ${text}`)
  const response = useMessages<LetterPage>((after) => withQuery(path, { filter, limit: 50, after }), pages, edition)
  const { entry, messages = [] } = response.value ?? {}
  const name = entry && clientText({ id: entry.receiver, tenant: entry.tenant })
  const refresh = () => setEdition((before) => before + 1)
  // An entry ends with its last letter.
  const onChange = () =>
    void ask(withQuery(path, { limit: 1 })).then(refresh, (error) => {
      const isGone = error instanceof RequestRefused && error.status === 404
      if (isGone && route.value.subject === id) go("dead-letters")
      else refresh()
    })
  const selection = useCheckedRows<ShownLetter>({
    filters: `${edition} ${text}`,
    page: messages,
    keyOf: (row) => row.id,
    titleOf: (row) => `${row.topic} (${row.id})`,
    actions: (rows) =>
      name !== undefined && (
        <Verbs
          id={id}
          name={name}
          messages={rows.map((row) => row.id).join()}
          onChange={onChange}
        />
      )
  })
  return (
    <>
      <Details name={name ?? id}>
        {entry && <Summary of={entry} />}
        <Search label={t.filter} onSearch={setText} />
        <div class="row bar">
          <span class="row">
            {name !== undefined && <Verbs id={id} name={name} filter={filter} onChange={onChange} />}
          </span>
          <CopyCommand text={ctl("dead-letters", "show", id, ...filter ? [`--filter=${filter}`] : [])} />
          <button onClick={refresh}>{t.refresh}</button>
        </div>
        <MessageTable<ShownLetter>
          response={response}
          pages={pages}
          empty={t.noMatch}
          keyOf={(row) => row.id}
          timeOf={(row) => row.received_at}
          qosOf={qosCell}
          selector={selection.column}
          moreColumns={[
            messages.some((row) => propertyLines(row).length > 0) && { title: t.properties, cell: propertiesCell },
            messages.some(errorOf) && { title: t.error, cell: errorOf }
          ]}
        />
      </Details>
      {selection.bar}
    </>
  )
}

const Summary = ({ of: entry }: { readonly of: ListedEntry }) => (
  <Properties
    of={[
      [c.client, entry.kind === "client" && <ClientLink id={entry.receiver} tenant={entry.tenant} />],
      [t.kind, entry.kind !== "client" && reasonText(entry.kind)],
      [c.user, entry.user_name],
      [c.reason, reasonText(entry.reason)],
      [t.messages, entry.messages],
      [c.size, bytesText(entry.bytes)],
      [c.since, <Time key="since" at={entry.since} />],
      [t.keptUntil, entry.kept_until !== null && <Time at={entry.kept_until} />],
      [c.node, entry.node]
    ]}
  />
)

const errorOf = ({ error }: ShownLetter) => error && <Paragraph of={error} most={1_000} />

const qosCell = ({ in_doubt, is_expired, qos }: ShownLetter) => (
  <>
    {qos} {is_expired ? <Badge tone="idle">{t.expired}</Badge> : in_doubt && <Badge tone="warn">{t.inDoubt}</Badge>}
  </>
)

const propertyLines = ({ expires_at, properties = {}, retain }: ShownLetter): ReadonlyArray<string> => {
  const { content_type, correlation_data, payload_format_indicator, response_topic, user_properties = [] } = properties
  const pairs: ReadonlyArray<readonly [string, string | false | undefined]> = [
    [texts.testClient.retain, retain && t.yes],
    [c.expires, expires_at !== null && timeText(expires_at)],
    [t.contentType, content_type],
    [t.payloadFormat, payload_format_indicator === 1 && "UTF-8"],
    [t.responseTopic, response_topic],
    [t.correlationData, correlation_data],
    ...Array.isArray(user_properties) ? user_properties : Object.entries(user_properties)
  ]
  return pairs.flatMap(([name, value]) => typeof value === "string" ? `${name}: ${value}` : [])
}

/** A message can have thousands of user properties. The export has all of them. */
const shownProperties = 20

const propertiesCell = (letter: ShownLetter) => {
  const lines = propertyLines(letter)
  const more = lines.length > shownProperties ? [texts.testClient.moreProperties(lines.length - shownProperties)] : []
  return [...lines.slice(0, shownProperties), ...more].map((line, at) => (
    <Paragraph key={at} class="quiet small" of={line} most={240} />
  ))
}
