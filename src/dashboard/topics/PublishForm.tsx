// Publishes a message from the panel of a topic. The form begins with this topic and its latest text.
import { useState } from "preact/hooks"
import type { NewMessage, PublishedMessage } from "../../manage/messages/api.ts"
import { change } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Check, Field, type Fields, Form } from "../widgets/Form.tsx"
import { tell } from "../widgets/notices.tsx"
import type { Value } from "./useValues.ts"

const t = texts.values.publish
const c = texts.columns

const publish = async (field: Fields): Promise<void> => {
  const message: NewMessage = {
    topic: field("topic"),
    payload: field("payload"),
    payload_encoding: field("encoding") === "base64" ? "base64" : "text",
    qos: field("qos") === "2" ? 2 : field("qos") === "1" ? 1 : 0,
    retain: field("retain") !== ""
  }
  const { receivers }: PublishedMessage = await (await change("POST", "publish", message)).json()
  tell(receivers === 0 ? t.unheard : t.done)
}

/** A text field would change a carriage return, and a cut payload is not the same message. */
const editableText = (value: Value | undefined): string => {
  if (value === undefined || value.start.length < value.payload_bytes) return ""
  const { kind, text } = value.content
  return (kind === "text" || kind === "number" || kind === "json") && !text.includes("\r") ? text : ""
}

export const PublishForm = ({ latest, topic }: { readonly topic: string; readonly latest: Value | undefined }) => {
  const [payload] = useState(editableText(latest))
  return (
    <Form verb={t.verb} run={publish}>
      <Field label={c.topic} name="topic" defaultValue={topic} required wide />
      <Field label={t.payload} name="payload" type="lines" defaultValue={payload} wide />
      <Field label={t.encoding} name="encoding" options={t.encodings} />
      <Field label={c.qos} name="qos" options={["0", "1", "2"]} />
      <Check label={t.retain} name="retain" />
    </Form>
  )
}
