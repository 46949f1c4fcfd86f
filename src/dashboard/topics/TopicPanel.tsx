// The panel of the open topic: what one can do with it, and its values.
import type { ComponentChildren } from "preact"
import { useState } from "preact/hooks"
import type { NewMessage, PublishedMessage } from "../../manage/messages/api.ts"
import type { ListedStream } from "../../manage/streams/api.ts"
import type { TopicValue } from "../../manage/topicTree/api.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { isSystemTopic } from "../../mqtt/Topic.ts"
import { timeText } from "../format/numbers.ts"
import { contentOf, fromBase64 } from "../format/payload.ts"
import { publishOptions, topicActions } from "../slots.ts"
import { login, mayChange, mayUse } from "../state/api.ts"
import { change } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Check, Field, type Fields, Form } from "../widgets/Form.tsx"
import { InView, tell } from "../widgets/notices.tsx"
import { Preview } from "../widgets/Payload.tsx"
import { deleteRetained } from "./deleteRetained.ts"
import { KeepHistory, streamOf } from "./KeepHistory.tsx"
import { useValues, type Value } from "./useValues.ts"
import { Values } from "./Values.tsx"

const t = texts.values
const c = texts.columns

interface Props {
  readonly topic: string
  /** Undefined until the broker has listed them. */
  readonly streams: ReadonlyArray<ListedStream> | undefined
}

export const TopicPanel = ({ streams, topic }: Props) => {
  // A part of a Sparkplug payload cannot be decoded.
  const followed = useValues(topic, sparkplugTopic(topic) !== undefined)
  const [isPublishing, setPublishing] = useState(false)
  const retained = followed.response.value?.retained
  const stream = streams && streamOf(streams, topic)
  const isUnkept = streams !== undefined && stream === undefined
  return (
    <>
      {mayChange() && (
        <div class="row topic-actions">
          <button aria-expanded={isPublishing} onClick={() => setPublishing(!isPublishing)}>{t.publish.open}</button>
          {isUnkept && <KeepHistory topic={topic} />}
          {retained && !isSystemTopic(topic) && (
            <button onClick={() => deleteRetained({ filter: topic })}>{texts.retained.removeOne}</button>
          )}
          {topicActions.fills.map((View, index) => <View key={index} topic={topic} />)}
        </div>
      )}
      {isPublishing && <PublishForm topic={topic} latest={followed.values[0]} />}
      {retained && followed.values[0]?.payload !== retained.payload && <OlderRetained of={retained} />}
      <Values topic={topic} followed={followed} stream={stream?.name} />
      {isUnkept && (
        <footer>
          {t.noStream} {mayUse("PATCH", "config") ? t.addsStream : t.othersAddStream(login.value?.tenant !== undefined)}
        </footer>
      )}
    </>
  )
}

const OlderRetained = ({ of: { at, decoded, payload, payload_bytes } }: { readonly of: TopicValue }) => {
  const start = fromBase64(payload)
  const isCut = decoded?.json === undefined && start.length < payload_bytes
  return (
    <div class="note warn">
      {texts.retained.differs(timeText(at))}
      <code>
        <Preview of={decoded?.json ?? contentOf(start, isCut).text} isCut={isCut} />
      </code>
    </div>
  )
}

/** Returns the result of an option that has published the message. */
const publish = async (field: Fields): Promise<ComponentChildren> => {
  const message: NewMessage = {
    topic: field("topic"),
    payload: field("payload"),
    payload_encoding: field("encoding") === "base64" ? "base64" : "text",
    qos: field("qos") === "2" ? 2 : field("qos") === "1" ? 1 : 0,
    retain: field("retain") !== ""
  }
  for (const option of publishOptions.fills) {
    const result = option.publish(message, field)
    if (result !== undefined) return result
  }
  const { receivers }: PublishedMessage = await (await change("POST", "publish", message)).json()
  tell(receivers === 0 ? t.publish.unheard : t.publish.done)
  return null
}

/** A text field would change a carriage return, and a cut or decoded payload is not the same message. */
const editableText = (value: Value | undefined): string => {
  if (value === undefined || value.decoded?.json || value.start.length < value.payload_bytes) return ""
  const { kind, text } = value.content
  return (kind === "text" || kind === "number" || kind === "json") && !text.includes("\r") ? text : ""
}

/** Publishes a message from the panel of a topic. The form begins with this topic and its latest text. */
const PublishForm = ({ latest, topic }: { readonly topic: string; readonly latest: Value | undefined }) => {
  const [payload] = useState(editableText(latest))
  const [result, setResult] = useState<ComponentChildren>()
  const run = async (field: Fields) => {
    setResult(null)
    setResult(await publish(field))
  }
  return (
    <>
      <Form manual="docs/guides/dashboard.md#browse-all-topics-and-messages" verb={t.publish.verb} run={run}>
        <Field label={c.topic} name="topic" defaultValue={topic} required wide />
        <Field label={t.publish.payload} name="payload" type="lines" defaultValue={payload} wide />
        <Field label={t.publish.encoding} name="encoding" options={t.publish.encodings} />
        <Field label={c.qos} name="qos" options={["0", "1", "2"]} />
        <Check label={t.publish.retain} name="retain" />
        {publishOptions.fills.map((option, index) => <option.Fields key={index} />)}
      </Form>
      {result && <InView>{result}</InView>}
    </>
  )
}
