// The delayed messages that wait for their time, and the form that schedules one.
import { useState } from "preact/hooks"
import type { DelayedPage, ListedDelayed, ShownDelayed } from "../../manage/delayed/api.ts"
import type { NewMessage } from "../../manage/messages/api.ts"
import { bytesText } from "../format/numbers.ts"
import type { Basis } from "../forms/draft.ts"
import { ask, inPath, login, mayChange, withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { clientText } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Check, Field, type Fields } from "../widgets/Form.tsx"
import { showError } from "../widgets/notices.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { Code, Time } from "../widgets/Text.tsx"

const c = texts.columns
const t = {
  title: "Delayed messages",
  none: "No message waits. Clients schedule one with the topic $delayed/SECONDS/TOPIC.",
  due: "Due",
  show: "Show",
  delay: "Delay",
  unit: "Unit",
  units: { 1: "seconds", 60: "minutes", 3_600: "hours", 86_400: "days" },
  tooLate: "A message can wait at most 497 days.",
  disabled: "The broker would not delay this message, because delayed.enabled is false.",
  add: { verb: "Schedule", title: "Schedule a message", effect: "The broker publishes it after the delay." },
  cancel: {
    verb: "Cancel message",
    cancelVerb: "Keep message",
    title: "Cancel this message?",
    effect: "The broker will not publish it."
  }
} as const

/** The broker would read a larger number as a Unix time. */
const maxSeconds = 42_949_669

const schedule = async (field: Fields): Promise<void> => {
  const seconds = Number(field("delay")) * Number(field("unit"))
  if (seconds > maxSeconds) throw new Error(t.tooLate)
  const settings = await ask<Basis["inForce"]>("settings")
  if (settings.some(({ key, value }) => key === "delayed.enabled" && value === false)) throw new Error(t.disabled)
  const message: NewMessage = {
    topic: `$delayed/${seconds}/${field("topic")}`,
    payload: field("payload"),
    qos: field("qos") === "2" ? 2 : field("qos") === "1" ? 1 : 0,
    retain: field("retain") !== ""
  }
  await change("POST", "publish", message)
}

/** The list has no payloads, so each one is loaded on a click. */
const PayloadCell = ({ of }: { readonly of: ListedDelayed }) => {
  const [shown, setShown] = useState<ShownDelayed>()
  if (shown !== undefined) {
    return (
      <Code
        of={shown.decoded?.json ?? (shown.payload_encoding === "text" ? shown.payload : `base64:${shown.payload}`)}
        most={240}
        lines
      />
    )
  }
  const size = bytesText(of.payload_bytes)
  const load = () => ask<ShownDelayed>(`delayed/${inPath(of.id)}`).then(setShown, showError)
  return login.value?.payloads ? <button class="link" onClick={load}>{t.show} {size}</button> : <>{size}</>
}

export const Delayed = () => {
  const pages = usePages()
  const response = useLive<DelayedPage>(withQuery("delayed", { limit: 50, after: pages.after }))
  const { delayed, next, total } = response.value ?? {}
  const adding = (
    <Action words={t.add} manual="docs/guides/delayed-messages.md" run={schedule}>
      <Field label={c.topic} name="topic" required wide />
      <Field label={texts.values.publish.payload} name="payload" type="lines" wide />
      <Field label={t.delay} name="delay" type="number" defaultValue="10" required />
      <Field label={t.unit} name="unit" options={t.units} defaultValue="60" />
      <Field label={c.qos} name="qos" options={["0", "1", "2"]} defaultValue="1" />
      <Check label={texts.values.publish.retain} name="retain" />
    </Action>
  )
  return (
    <Card title={t.title} count={total} command={ctl("delayed", "list")} tools={adding}>
      <Table
        stacks
        response={response}
        rows={delayed}
        keyOf={(row) => row.id}
        empty={t.none}
        columns={[
          { title: c.topic, cell: (row) => row.topic },
          { title: t.due, cell: (row) => <Time at={row.due_at} /> },
          { title: texts.values.publish.payload, cell: (row) => <PayloadCell of={row} /> },
          {
            title: c.qos,
            kind: "minor",
            cell: (row) => row.retain ? `${row.qos} · ${texts.topics.isRetained}` : row.qos
          },
          {
            title: texts.values.publisher,
            kind: "minor",
            cell: (row) => clientText({ id: row.publisher, tenant: row.tenant })
          }
        ]}
        actions={mayChange() && cancelButton}
      />
      <Pager pages={pages} next={next} />
    </Card>
  )
}

const cancelButton = ({ id, topic }: ListedDelayed) => (
  <Action
    words={t.cancel}
    subject={topic}
    isDangerous
    run={() => change("DELETE", `delayed/${inPath(id)}`)}
  />
)
