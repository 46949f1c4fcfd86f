// The values of one topic: the latest one, what has changed, curves of its numbers, and the last hundred.
import { useState } from "preact/hooks"
import type { TopicValue, TopicValues } from "../../manage/topicTree/api.ts"
import { type Content, contentOf, differences, fieldsOf, fromBase64 } from "../format/payload.ts"
import { request, withQuery } from "../state/api.ts"
import { type Answer, useAnswers } from "../state/live.ts"
import { go } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Facts } from "../widgets/Card.tsx"
import { Curve } from "../widgets/Curve.tsx"
import { Fault } from "../widgets/notices.tsx"
import { Payload, save } from "../widgets/Payload.tsx"
import { Table } from "../widgets/Table.tsx"
import { Name, Text, Time } from "../widgets/Text.tsx"

const t = texts.values
const c = texts.columns
const kept = 100
const mostCurves = 4
const mostChanges = 8

interface Value extends TopicValue {
  readonly start: Uint8Array<ArrayBuffer>
  readonly content: Content
}

/** The latest value comes first. */
const merged = (known: ReadonlyArray<Value>, arrived: ReadonlyArray<TopicValue>): ReadonlyArray<Value> => {
  const fresh = arrived.filter(({ id }) => !known.some((one) => one.id === id)).map((value) => {
    const start = fromBase64(value.payload)
    return { ...value, start, content: contentOf(start, start.length < value.payload_bytes) }
  })
  return [...fresh.reverse(), ...known].sort((one, other) => other.at - one.at).slice(0, kept)
}

const lineOf = (
  topic: string,
  { at, content, payload, payload_bytes, publisher, qos, retain, start }: Value
): string => {
  const body = content.kind === "binary" || content.kind === "image"
    ? { payload, payload_encoding: "base64" }
    : { payload: content.text, payload_encoding: "text" }
  return `${
    JSON.stringify({ topic, time: at, publisher, qos, retain, ...body, truncated: start.length < payload_bytes })
  }\n`
}

export const Values = ({ topic }: { readonly topic: string }) => {
  const [answer, setAnswer] = useState<Answer<TopicValues>>({})
  const [values, setValues] = useState<ReadonlyArray<Value>>([])
  /** The chosen value and those before it. Undefined means that the page shows the latest value. */
  const [held, setHeld] = useState<ReadonlyArray<Value>>()
  useAnswers<TopicValues>(withQuery("topics/values", { topic }), (arrived) => {
    setAnswer(arrived)
    setValues((known) => merged(known, arrived.value?.values ?? []))
  })
  const [value, before] = held ?? values
  if (answer.fault !== undefined) return <Fault of={answer.fault} />
  if (value === undefined) return <p class="empty">{answer.value ? t.none : texts.page.loading}</p>
  const loadAll = async () => {
    const response = await request("GET", withQuery("api/v1/topics/payload", { topic, id: value.id }))
    setHeld(held ?? values)
    return new Uint8Array(await response.arrayBuffer())
  }
  return (
    <>
      <Payload start={value.start} size={value.payload_bytes} loadAll={loadAll} />
      <Facts
        of={[
          [c.time, <Time at={value.at} />],
          [
            t.publisher,
            value.publisher && (
              <button
                class="link"
                onClick={() => go("clients", value.publisher)}
              >
                <Name of={value.publisher} />
              </button>
            )
          ],
          [c.qos, value.retain ? `${value.qos} · ${texts.topics.isRetained}` : value.qos]
        ]}
      />
      <Curves values={held ?? values} />
      {before && <Changes before={before.content} after={value.content} />}
      <div class="row bar">
        <h3>
          {t.history}{" "}
          <span class="count">{t.shown(values.length, Math.max(values.length, answer.value?.messages ?? 0))}</span>
        </h3>
        <button aria-pressed={held !== undefined} onClick={() => setHeld(held ? undefined : values)}>{t.hold}</button>
        <button onClick={() => save("messages.jsonl", values.map((one) => lineOf(topic, one)).reverse().join(""))}>
          {t.export}
        </button>
      </div>
      <div class="scroll">
        <Table
          answer={answer}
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
                <code>
                  <Text of={row.content.text} most={56} lines />
                </code>
              )
            }
          ]}
        />
      </div>
    </>
  )
}

const Curves = ({ values }: { readonly values: ReadonlyArray<Value> }) => {
  const all = values.map(({ content }) => fieldsOf(content)).reverse()
  const curves = [...all.at(-1) ?? []].filter(([, value]) => Number.isFinite(value)).slice(0, mostCurves)
    .map(([path]) => ({ path, numbers: all.map((fields) => fields.get(path)).filter(Number.isFinite).map(Number) }))
    .filter(({ numbers }) => numbers.length > 1)
  return (
    <div class="curves">
      {curves.map(({ numbers, path }) => (
        <figure key={path}>
          <figcaption>
            <Name of={path || c.value} />{" "}
            <span class="quiet">{t.range(Math.min(...numbers), Math.max(...numbers))}</span>
          </figcaption>
          <Curve values={numbers} />
        </figure>
      ))}
    </div>
  )
}

const Changes = ({ after, before }: { readonly before: Content; readonly after: Content }) => {
  const all = differences(before, after)
  const shown = (value: unknown) => <Name of={value === undefined ? "–" : String(value)} />
  return (
    <>
      <h3>
        {t.changes} <span class="count">{all.length}</span>
      </h3>
      <ul class="changes">
        {all.length === 0 && <li class="quiet">{t.same}</li>}
        {all.slice(0, mostChanges).map(({ from, path, to }) => (
          <li key={path}>
            <Name of={path} /> <del>{shown(from)}</del> → <ins>{shown(to)}</ins>
          </li>
        ))}
      </ul>
    </>
  )
}
