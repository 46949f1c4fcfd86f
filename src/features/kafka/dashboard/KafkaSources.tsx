// The Kafka sources, their dead letters, and the form for one of them. They are on the page of the bridges.
import type { ComponentChildren } from "preact"
import { useDraft } from "../../../dashboard/forms/basis.tsx"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields, MoreFields, NameField } from "../../../dashboard/forms/Fields.tsx"
import { AddButton, FormLink, type FormProps } from "../../../dashboard/forms/ListOrForm.tsx"
import { Steps, Tester } from "../../../dashboard/forms/Tester.tsx"
import { inPath, login } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { State } from "../../../dashboard/system/State.tsx"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Preview } from "../../../dashboard/widgets/Payload.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import { DeleteAction } from "../../../dashboard/widgets/withPreview.tsx"
import type { SinkDryRun } from "../../../manage/trials/api.ts"
import { TypeField } from "../../bridges/dashboard/index.ts"
import type { Bytes, KafkaDeadLetters, KafkaSourcesList, ListedKafkaSource } from "../api.ts"
import { kafkaTexts as t } from "./texts.ts"

const c = texts.columns
const maxShown = 10

const StateWithError = ({ last_error: error, reason, state }: ListedKafkaSource) => (
  <>
    <State state={state} reason={reason} />
    {error && error.reason !== reason && (
      <>
        <p class="quiet small">
          {t.lastError} <Time at={error.at} />
        </p>
        <Paragraph class="quiet small" of={error.reason} />
      </>
    )}
  </>
)

export const Sources = () => {
  const sources = useLive<KafkaSourcesList>("kafka-sources").value?.sources ?? []
  const adding = <AddButton verb={t.add} parameters={{ table: "kafka_sources" }} isMinor />
  return sources.length === 0 ? null : <SourceList of={sources} tools={adding} />
}

const SourceList = (
  { of, tools }: { readonly of: ReadonlyArray<ListedKafkaSource>; readonly tools?: ComponentChildren }
) => (
  <Card title={t.title} count={of.length} command={ctl("kafka-sources", "list")} tools={tools}>
    <Table
      stacks
      rows={of}
      keyOf={(row) => row.name}
      columns={[
        { title: c.name, cell: (row) => <FormLink name={row.name} parameters={{ table: "kafka_sources" }} /> },
        { title: c.state, cell: (row) => <StateWithError {...row} /> },
        {
          title: t.topic,
          kind: "minor",
          cell: (row) => row.topic
        },
        {
          title: t.lag,
          kind: "number",
          cell: (row) => row.lag ?? "-"
        },
        { title: t.in, kind: "number minor", cell: (row) => row.per_second },
        { title: t.published, kind: "number minor", cell: (row) => row.published },
        { title: t.unreceived, kind: "number minor", cell: (row) => row.unreceived },
        { title: t.expired, kind: "number minor", cell: (row) => row.expired },
        { title: t.loops, kind: "number minor", cell: (row) => row.loops },
        { title: t.missed, kind: "number minor", cell: (row) => row.missed },
        { title: t.deadLetters, kind: "number", cell: (row) => row.dead_letters }
      ]}
    />
  </Card>
)

const usualOf = (mechanism: string): ReadonlyArray<string> => [
  "brokers",
  "topic",
  "publish_topic",
  "start",
  "tls",
  "sasl_mechanism",
  ...mechanism === "oauthbearer" ? ["oauth_token_url", "oauth_client_id", "oauth_client_secret"] : [],
  ...mechanism === "plain" || mechanism.startsWith("scram") ? ["username", "password"] : []
]

const examples = { brokers: "kafka-1:9092", topic: "commands", publish_topic: "devices/${key}/commands" }

export const SourceForm = ({ name }: FormProps) => {
  const source = useDraft("kafka_sources", name)
  const usual = usualOf(source.text("sasl_mechanism"))
  const tester = (
    <Tester<SinkDryRun> words={t.test} path="trials/kafka-source" of={source}>
      {({ steps }) => <Steps of={steps} />}
    </Tester>
  )
  return (
    <>
      {name !== undefined && <Present name={name} />}
      <Editor
        manual="docs/reference/kafka.md#source"
        title={name === undefined ? t.new : t.one(name)}
        drafts={[source]}
        removal={t.remove}
        testers={tester}
      >
        <TypeField of={source} />
        <NameField of={source} />
        <Fields of={source} names={usual} examples={examples} />
        <MoreFields of={source} besides={usual} />
      </Editor>
    </>
  )
}

const Present = ({ name }: { readonly name: string }) => {
  const { value: source } = useLive<ListedKafkaSource>(`kafka-sources/${inPath(name)}`)
  if (source === undefined) return null
  const { dead_letters: count } = source
  const path = `kafka-sources/${inPath(name)}/dead-letters`
  const tools = (
    <>
      <Action words={t.retry(count)} subject={name} run={() => change("POST", `${path}/retry`)} />
      <DeleteAction words={t.discard} subject={name} path={path} isDeletion />
    </>
  )
  return (
    <>
      <SourceList of={[source]} />
      {count > 0 && (
        <Card title={t.deadLetters} count={count} command={ctl("kafka-sources", "dead-letters", name)} tools={tools}>
          <p class="note warn">{t.hint}</p>
          {login.value?.payloads ? <Letters path={path} /> : <p class="note">{texts.topics.noPayloads}</p>}
        </Card>
      )}
    </>
  )
}

const bytesCell = (bytes: Bytes | undefined) =>
  bytes === undefined ? <span class="quiet">{t.notKept}</span> : (
    <code>
      <Preview of={typeof bytes === "string" ? bytes : JSON.stringify(bytes)} most={120} />
    </code>
  )

const Letters = ({ path }: { readonly path: string }) => {
  const response = useLive<KafkaDeadLetters>(`${path}?limit=${maxShown}`)
  const { dead_letters: all, total = 0 } = response.value ?? {}
  const rows = all?.slice(0, maxShown)
  return (
    <>
      <Table
        stacks
        response={response}
        rows={rows}
        keyOf={(row) => `${row.at} ${row.partition} ${row.offset}`}
        columns={[
          { title: c.time, cell: (row) => <Time at={row.at} /> },
          { title: t.place, kind: "number", cell: (row) => `${row.partition} / ${row.offset}` },
          { title: t.reason, cell: (row) => <Paragraph of={row.reason} /> },
          { title: t.key, cell: (row) => bytesCell(row.record?.key) },
          { title: t.value, cell: (row) => bytesCell(row.record?.value) }
        ]}
      />
      {rows && rows.length < total && <footer>{texts.values.shown(rows.length, total)}</footer>}
    </>
  )
}
