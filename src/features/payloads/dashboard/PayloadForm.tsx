// The form for one declaration. It tries its entries on the latest messages before the user saves them.
import { nameFor } from "../../../dashboard/format/names.ts"
import { listIn, type OpenDraft, useDraft } from "../../../dashboard/forms/basis.tsx"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields, NameField } from "../../../dashboard/forms/Fields.tsx"
import type { FormProps } from "../../../dashboard/forms/ListOrForm.tsx"
import { useDryRun } from "../../../dashboard/forms/useDryRun.ts"
import { messageOf } from "../../../dashboard/state/api.ts"
import { route } from "../../../dashboard/state/route.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { Paragraph } from "../../../dashboard/widgets/Text.tsx"
import type { Trial } from "../api.ts"
import { CheckedMessages } from "./CheckedMessages.tsx"

const t = {
  new: "New payload format",
  one: (name: string) => `Payload format ${name}`,
  remove: {
    verb: "Remove",
    title: "Remove this declaration?",
    effect: "Message rules, watches and charts can then no longer read binary payloads on its topics."
  },
  trial: "Latest messages",
  noTopics: "Enter a topic filter to try the declaration on its latest messages.",
  none: "No message on these topics yet. The next one appears here."
}

const repeatMillis = 2_000

const TrialCard = ({ of }: { readonly of: OpenDraft }) => {
  const topics = listIn(of, "topics")
  const [format, message, schema] = ["format", "message", "schema"].map(of.text)
  const draft = { name: of.name, topics, format, proto: listIn(of, "proto"), message, schema }
  const { error, value } = useDryRun<Trial>(
    "POST",
    "payloads/trial",
    topics.length > 0 ? draft : undefined,
    repeatMillis
  )
  const notes = [
    ...error === undefined ? [] : [messageOf(error)],
    ...value?.warnings ?? [],
    ...value?.missing?.map(({ node }) => texts.page.missing([node])) ?? []
  ]
  return (
    <Card title={t.trial}>
      {notes.map((note) => <Paragraph key={note} class="note warn" of={note} most={1_000} />)}
      {topics.length === 0 && <p class="empty">{t.noTopics}</p>}
      {value && (value.messages.length === 0 ? <p class="empty">{t.none}</p> : <CheckedMessages of={value.messages} />)}
    </Card>
  )
}

export const PayloadForm = ({ name }: FormProps) => {
  const draft = useDraft("payloads", name, (entered) => {
    const topics = route.value.parameters.get("topics") ?? ""
    return { name: nameFor(String(entered["topics"] || topics || "payloads")), entries: { topics } }
  })
  // A value that no longer fits the format stays visible, so that the user can remove it.
  const isProtobuf = draft.text("format") === "protobuf" || draft.text("proto") + draft.text("message") !== ""
  return (
    <Editor
      manual="docs/reference/payloads.md"
      title={name === undefined ? t.new : t.one(name)}
      drafts={[draft]}
      removal={t.remove}
      testers={<TrialCard of={draft} />}
    >
      <Fields
        of={draft}
        names={["topics", "format", ...isProtobuf ? ["proto", "message"] : [], "schema", "invalid"]}
        examples={{ topics: "rooms/+/state" }}
      />
      <NameField of={draft} />
    </Editor>
  )
}
