// The values of one topic: the latest one, what has changed, and the last hundred. A click on a field charts it.
import type { ComponentChildren } from "preact"
import { useState } from "preact/hooks"
import { chartedNumber, chartedState } from "../../manage/topicTree/chartedNumber.ts"
import { firstError } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import { type Content, differences, toBase64 } from "../format/payload.ts"
import { inPath, withQuery } from "../state/api.ts"
import { download } from "../state/download.ts"
import { texts } from "../texts.ts"
import { Properties } from "../widgets/Card.tsx"
import { Alert, tell } from "../widgets/notices.tsx"
import { Json, Payload, Preview, save, type ShowField } from "../widgets/Payload.tsx"
import { Table } from "../widgets/Table.tsx"
import { ClientLink, TenantTag } from "../widgets/Tenant.tsx"
import { Name, Time } from "../widgets/Text.tsx"
import { chart, type ChartedField, chartedFields, isCharted, maxFields, removeFromChart } from "./address.ts"
import { Age } from "./Age.tsx"
import { fieldAt } from "./fields.ts"
import { type FollowedValues, loadPayload, unpack, type Value } from "./useValues.ts"

const t = texts.values
const c = texts.columns
const maxChanges = 8

const lineOf = (
  topic: string,
  { at, content, payload_bytes, publisher, qos, retain, start, tenant }: Value
): string => {
  const body = content.kind === "binary" || content.kind === "image" || content.kind === "sparkplug" || content.format
    ? { payload: toBase64(start), payload_encoding: "base64" }
    : { payload: content.text, payload_encoding: "text" }
  return `${
    JSON.stringify({
      topic,
      time: at,
      publisher,
      tenant,
      qos,
      retain,
      ...body,
      truncated: start.length < payload_bytes
    })
  }\n`
}

interface Props {
  readonly topic: string
  readonly followed: FollowedValues
  /** The name of the stream that keeps the topic. */
  readonly stream: string | undefined
}

export const Values = ({ followed: { response, values }, stream, topic }: Props) => {
  /** The chosen value and those before it. Undefined means that the page shows the latest value. */
  const [held, setHeld] = useState<ReadonlyArray<Value>>()
  const [value, before] = held ?? values
  if (response.error !== undefined) return <Alert of={response.error} />
  if (value === undefined) return <p class="empty">{response.value ? t.none : texts.page.loading}</p>
  const loadAll = async () => {
    const whole = await loadPayload(topic, value.id)
    await unpack(topic, whole)
    setHeld(held ?? values)
    return whole
  }
  const showField: ShowField = (path, inner, shown) =>
    (chartedNumber(inner) ?? chartedState(inner)) === undefined
      ? shown
      : <FieldButton field={fieldAt(topic, path)}>{shown}</FieldButton>
  return (
    <>
      <Payload
        start={value.start}
        size={value.payload_bytes}
        loadAll={loadAll}
        read={value.read}
        showField={showField}
      />
      <SparkplugNotes of={value.content} />
      <Properties
        of={[
          [
            c.time,
            <>
              <Time at={value.at} />
              <div class="quiet">
                <Age at={value.at} />
              </div>
            </>
          ],
          [
            t.publisher,
            value.publisher && (
              <>
                <ClientLink id={value.publisher} tenant={value.tenant} />
                <TenantTag tenant={value.tenant} />
              </>
            )
          ],
          [c.qos, value.retain ? `${value.qos} · ${texts.topics.isRetained}` : value.qos],
          [t.stream, stream && <StoredMessages stream={stream} topic={topic} />]
        ]}
      />
      {before && <Changes before={before.content} after={value.content} />}
      <div class="row bar">
        <h3>
          {t.history}{" "}
          <span class="count">{t.shown(values.length, Math.max(values.length, response.value?.messages ?? 0))}</span>
        </h3>
        <button aria-pressed={held !== undefined} onClick={() => setHeld(held ? undefined : values)}>{t.hold}</button>
        <button onClick={() => save("messages.jsonl", values.map((one) => lineOf(topic, one)).reverse().join(""))}>
          {t.export}
        </button>
      </div>
      <div class="scroll">
        <Table
          response={response}
          rows={values}
          keyOf={(row) => row.id}
          current={held?.[0]?.id}
          columns={[
            {
              title: c.time,
              cell: (row) => (
                <button
                  class="link"
                  onClick={() => setHeld(values.includes(row) ? values.slice(values.indexOf(row)) : [row])}
                >
                  <Time at={row.at} />
                </button>
              )
            },
            {
              title: c.value,
              cell: (row) => (
                <code class="one-line">
                  <Preview
                    of={row.content.text}
                    isCut={!row.decoded?.json && row.start.length < row.payload_bytes}
                    most={56}
                  />
                </code>
              )
            }
          ]}
        />
      </div>
    </>
  )
}

const StoredMessages = ({ stream, topic }: { readonly stream: string; readonly topic: string }) => (
  <>
    <Name of={stream} />
    <div>
      <button
        class="link"
        onClick={() =>
          download(withQuery(`api/v1/streams/${inPath(stream)}/export`, { filter: topic, format: "csv", bom: "true" }))}
      >
        {t.stored}
      </button>
    </div>
  </>
)

const FieldButton = ({ children, field }: { readonly field: ChartedField; readonly children: ComponentChildren }) => {
  const toggle = () => {
    if (isCharted(field)) removeFromChart(field)
    else if (chartedFields().length < maxFields) chart([...chartedFields(), field])
    else tell(texts.chart.full(maxFields))
  }
  return (
    <button class="chartable" title={texts.chart.add} aria-pressed={isCharted(field)} onClick={toggle}>
      {children}
    </button>
  )
}

const SparkplugNotes = ({ of }: { readonly of: Content }) => {
  if (of.kind !== "sparkplug") return null
  const error = firstError(of.payload.metrics)
  return (
    <>
      {error !== undefined && <p class="note warn">{t.badMetric(error)}</p>}
      {of.payload.metrics.some(({ name }) => name === undefined) && <p class="note warn">{t.noBirth}</p>}
      <div class="payload sparkplug">
        <div class="content" tabIndex={0}>
          <Json name={t.wholeSparkplug} value={of.payload} isFolded />
        </div>
      </div>
    </>
  )
}

const Changes = ({ after, before }: { readonly before: Content; readonly after: Content }) => {
  // A message of Sparkplug B leaves out the metrics that have not changed.
  const all = differences(before, after).filter(({ to }) => after.kind !== "sparkplug" || to !== undefined)
  const shown = (value: unknown) => <Name of={value === undefined ? "–" : String(value)} />
  return (
    <>
      <h3>
        {t.changes} <span class="count">{all.length}</span>
      </h3>
      <ul class="changes">
        {all.length === 0 && <li class="quiet">{t.same}</li>}
        {all.slice(0, maxChanges).map(({ from, path, to }) => (
          <li key={path}>
            <Name of={path} /> <del>{shown(from)}</del> → <ins>{shown(to)}</ins>
          </li>
        ))}
      </ul>
    </>
  )
}
