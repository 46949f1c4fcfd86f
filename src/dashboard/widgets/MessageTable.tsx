// A table of messages with their payloads, page by page. A page may be large, so it is loaded once and is not live.
import { useEffect, useMemo, useState } from "preact/hooks"
import type { Missing } from "../../manage/combining.ts"
import type { MessageProperties } from "../../manage/messages/api.ts"
import type { DecodedPayload } from "../../manage/retained/api.ts"
import { bytesText } from "../format/numbers.ts"
import { contentOf, decodedContent, fromBase64 } from "../format/payload.ts"
import { ask, messageOf } from "../state/api.ts"
import type { Fetched } from "../state/live.ts"
import { clientText } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Payload } from "./Payload.tsx"
import { type Column, Pager, type Pages, Table } from "./Table.tsx"
import { Code, Paragraph, Time } from "./Text.tsx"

const c = texts.columns

interface ShownMessage {
  readonly topic: string
  readonly payload: string
  readonly payload_encoding: "text" | "base64"
  readonly decoded?: DecodedPayload | undefined
  readonly payload_bytes?: number
  readonly qos: number
  readonly publisher: string
  readonly tenant?: string | undefined
  readonly properties?: typeof MessageProperties.Type | undefined
}

interface MessagePage<Row> {
  readonly messages: ReadonlyArray<Row>
  readonly next: string | null
  readonly missing?: ReadonlyArray<Missing> | undefined
}

/** Loads the page after this cursor, and again whenever `edition` changes. It skips pages without a message. */
export const useMessages = <Page extends MessagePage<object>>(
  pathAfter: (cursor: string | undefined) => string,
  { after }: Pages,
  edition: unknown
): Fetched<Page> => {
  const [response, setResponse] = useState<Fetched<Page>>({})
  useEffect(() => {
    let isWanted = true
    const load = async (cursor: string | undefined): Promise<Page> => {
      const page = await ask<Page>(pathAfter(cursor))
      return isWanted && page.messages.length === 0 && page.next && page.next !== cursor ? load(page.next) : page
    }
    void load(after).then((value) => ({ value }), (error) => ({ error: messageOf(error) }))
      .then((fetched) => isWanted && setResponse(fetched))
    return () => void (isWanted = false)
  }, [pathAfter(after), edition])
  return response
}

const shortPayload = 80

export const PayloadCell = (
  { of: { decoded, payload, payload_bytes, payload_encoding } }: { readonly of: ShownMessage }
) => {
  const [isOpen, setOpen] = useState(false)
  const isText = payload_encoding === "text"
  const bytes = useMemo(() => isText ? new TextEncoder().encode(payload) : fromBase64(payload), [payload, isText])
  const size = payload_bytes ?? bytes.length
  if (size === 0 && !decoded) return <span class="quiet">{bytesText(0)}</span>
  if (isText && !decoded && payload.length <= shortPayload) return <Code of={payload} lines />
  const loadAll = () => Promise.reject(new Error("The broker shows only the start of this message."))
  const read = (start: Uint8Array, isCut: boolean) =>
    decoded ? decodedContent(decoded, start, isCut) : contentOf(start, isCut)
  const text = decoded?.json ?? (isText ? payload : undefined)
  return isOpen ? <Payload start={bytes} size={size} loadAll={loadAll} read={read} /> : (
    <>
      {text && <Code of={text.length > shortPayload ? `${text.slice(0, shortPayload)}…` : text} lines />}{" "}
      <button class="link" onClick={() => setOpen(true)}>Show {bytesText(size)}</button>
    </>
  )
}

const maxProperties = 20

/** The payload, and the properties of MQTT 5 below it. */
export const MessageContent = ({ of }: { readonly of: ShownMessage }) => {
  const { correlation_data: data, user_properties: own, ...others } = of.properties ?? {}
  // The API has null for a property that the message lacks.
  const all = [
    ...Object.entries({ ...others, correlation_data: data && contentOf(fromBase64(data)).text }),
    ...Array.isArray(own) ? own : Object.entries(own ?? {})
  ].filter(([, value]) => value !== null && value !== undefined)
  return (
    <>
      <PayloadCell of={of} />
      {all.slice(0, maxProperties).map(([name, value], at) => (
        <Paragraph key={at} class="quiet small" of={`${name}: ${value}`} most={200} />
      ))}
      {all.length > maxProperties && (
        <p class="quiet small">{texts.testClient.moreProperties(all.length - maxProperties)}</p>
      )}
    </>
  )
}

interface Props<Row> {
  readonly response: Fetched<MessagePage<Row>>
  readonly pages: Pages
  readonly empty: string
  readonly timeOf: (row: Row) => number
  readonly keyOf: (row: Row, index: number) => string
  readonly qosOf?: Column<Row>["cell"]
  /** The column of check boxes. */
  readonly selector?: Column<Row> | false
  /** These follow the usual columns. */
  readonly moreColumns?: ReadonlyArray<Column<Row> | false>
  readonly actions?: Column<Row>["cell"] | false
}

export const MessageTable = <Row extends ShownMessage>(
  { moreColumns = [], pages, qosOf, selector = false, timeOf, ...table }: Props<Row>
) => (
  <>
    <Table
      stacks
      {...table}
      rows={table.response.value?.messages}
      columns={[
        selector,
        { title: c.time, cell: (row) => <Time at={timeOf(row)} /> },
        { title: c.topic, cell: (row) => row.topic },
        { title: texts.values.publish.payload, cell: (row) => <MessageContent of={row} /> },
        { title: c.qos, cell: qosOf ?? ((row) => row.qos) },
        {
          title: texts.values.publisher,
          kind: "minor",
          cell: (row) => row.publisher ? clientText({ id: row.publisher, tenant: row.tenant }) : "–"
        },
        ...moreColumns
      ]}
    />
    <Pager pages={pages} next={table.response.value?.next} />
  </>
)
