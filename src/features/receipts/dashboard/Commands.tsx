// Sends a command to a client, and shows what has become of the last ones.
import { useState } from "preact/hooks"
import type { ClientSectionProps } from "../../../dashboard/slots.ts"
import { mayUse, withQuery } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Field, type Fields, Form } from "../../../dashboard/widgets/Form.tsx"
import { Alert, InView } from "../../../dashboard/widgets/notices.tsx"
import { Preview } from "../../../dashboard/widgets/Payload.tsx"
import { Name, Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import type { ClientDetails } from "../../../manage/clients/api.ts"
import { isSystemTopic, parseSharedFilter } from "../../../mqtt/Topic.ts"
import type { ReceiptsPage, ReceiptView } from "../api.ts"
import { countsText } from "../texts.ts"
import { ChangeButtons, OutcomeBadge, publishWithReceipt, receiversOf } from "./Outcomes.tsx"

const t = {
  title: "Commands",
  open: "Send a command…",
  send: "Send",
  subscriptions: "Its subscriptions",
  expiry: "Expires after",
  expiries: { 0: "Never", 60: "1 minute", 600: "10 minutes", 3600: "1 hour", 86400: "1 day", 604800: "1 week" },
  noTopics: "This client has no subscription of its own that a command could reach.",
  notSubscribed: "The message is published, but this client has no subscription of its own to the topic.",
  incomplete: "A node does not respond, so commands may be missing.",
  all: (counts: string) => `All receivers: ${counts}`
} as const

const maxShown = 5

/** Payloads can be secret, so the page shows only those that it has sent itself. */
const payloads = new Map<string, string>()

export const Commands = ({ client, name }: ClientSectionProps) => {
  const [isOpen, setOpen] = useState(false)
  const [sent, setSent] = useState<string>()
  const path = withQuery("receipts", { receiver: name.id, tenant: name.tenant, limit: `${maxShown}` })
  const { error, value: { missing, receipts = [] } = {} } = useLive<ReceiptsPage>(path)
  const maySend = mayUse("POST", "receipts") && (client !== undefined || isOpen)
  if (!maySend && receipts.length === 0) return null
  const send = async (field: Fields) => {
    const seconds = Number(field("expiry"))
    const { id, status } = await publishWithReceipt({
      topic: field("topic"),
      payload: field("payload"),
      qos: field("qos") === "2" ? 2 : field("qos") === "1" ? 1 : 0,
      ...seconds > 0 && { properties: { message_expiry_interval: seconds } }
    }, name.id)
    payloads.set(id, field("payload"))
    if (status === "no_subscribers") throw new Error(t.notSubscribed)
    setOpen(false)
    setSent(id)
  }
  return (
    <>
      <div class="row bar">
        <h3>{t.title}</h3>
        {maySend && <button aria-pressed={isOpen} onClick={() => setOpen(!isOpen)}>{t.open}</button>}
      </div>
      {isOpen && <CommandForm client={client} send={send} />}
      <Alert of={error} />
      {missing && <p class="note warn">{t.incomplete}</p>}
      {receipts.length > 0 && (
        <ol class="last-values" aria-label={t.title} aria-live="polite">
          {receipts.map((view) => <Command key={view.id} view={view} isNew={view.id === sent} />)}
        </ol>
      )}
    </>
  )
}

/** A message for a shared group may go to another member, and nobody may publish below `$SYS`. */
const filtersOf = (client: ClientDetails | undefined): ReadonlyArray<string> =>
  client?.subscriptions.flatMap(({ topic_filter }) => {
    const parsed = parseSharedFilter(topic_filter)
    return parsed === undefined || parsed.group !== undefined || isSystemTopic(parsed.filter) ? [] : parsed.filter
  }) ?? []

/** The user completes the topic of a filter with wildcards. */
const topicFor = (filter = ""): string => filter.replace(/#$/, "")

const CommandForm = (
  { client, send }: { readonly client: ClientDetails | undefined; readonly send: (field: Fields) => Promise<void> }
) => {
  // The subscriptions go when a client disconnects, and must not change a form that is half filled.
  const [filters] = useState([...new Set(filtersOf(client))])
  const choose = ({ form, value }: HTMLSelectElement) => {
    const topic = form?.elements.namedItem("topic")
    if (topic instanceof HTMLInputElement) topic.value = topicFor(value)
  }
  return (
    <Form manual="docs/guides/send-a-command.md#send-it-from-the-dashboard" verb={t.send} run={send}>
      {filters.length === 0 && <p class="note warn">{t.noTopics}</p>}
      {filters.length > 1 && <Field label={t.subscriptions} name="filter" options={filters} onChoose={choose} wide />}
      <Field label={texts.columns.topic} name="topic" defaultValue={topicFor(filters[0])} required wide />
      <Field label={texts.values.publish.payload} name="payload" type="lines" wide />
      <Field label={texts.columns.qos} name="qos" options={["0", "1", "2"]} defaultValue="1" />
      <Field label={t.expiry} name="expiry" options={t.expiries} />
    </Form>
  )
}

/** Other subscribers of the topic have got the command too, so their counts follow. */
const Command = ({ isNew, view }: { readonly view: ReceiptView; readonly isNew: boolean }) => {
  const [own, payload] = [view.receivers?.find(({ kind }) => kind === "client"), payloads.get(view.id)]
  return own === undefined ? null : (
    <li>
      <div class="row">
        <span class="quiet">
          <Time at={Date.parse(view.published_at)} />
        </span>
        <Name of={view.topic} />
        {payload && <Preview of={payload} most={60} />}
      </div>
      <div class="row">
        <OutcomeBadge of={own} />
        <ChangeButtons view={view} of={own} />
      </div>
      {receiversOf(view) > 1 && <Paragraph class="quiet" of={t.all(countsText(view))} />}
      {isNew && <InView />}
    </li>
  )
}
