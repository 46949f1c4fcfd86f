// The watches and their late topics, and the form for one watch. The page of the devices shows them.
import type { ComponentChildren } from "preact"
import { nameFor } from "../../../dashboard/format/names.ts"
import { counted, spanText } from "../../../dashboard/format/numbers.ts"
import { useDraft } from "../../../dashboard/forms/basis.tsx"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields, MoreFields, NameField } from "../../../dashboard/forms/Fields.tsx"
import { AddButton, FormLink, type FormProps, ListOrForm } from "../../../dashboard/forms/ListOrForm.tsx"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { route } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Badge } from "../../../dashboard/widgets/notices.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Text, Time } from "../../../dashboard/widgets/Text.tsx"
import { NoChannel } from "../../alerts/dashboard/index.ts"
import type { ListedWatch, WatchedTopicsPage, WatchList } from "../watches/api.ts"

const t = {
  title: "Watches",
  none: "No watches. A watch raises an alert when a device or a topic stops.",
  addDevices: "Watch devices",
  addTopics: "Watch topics",
  new: "New watch",
  one: (name: string) => `Watch ${name}`,
  selects: "Selects",
  raises: "Alert after",
  covers: "Covers",
  late: "Late",
  lateTopics: "Silent topics",
  topic: "Topic",
  since: "No message since",
  remove: { verb: "Remove", title: "Remove this watch?", effect: "Its alerts end." },
  forget: { verb: "Forget", title: "Forget this topic?", effect: "It is watched again from its next message." }
}

const selectionOf = ({ devices, except, tags, topics }: ListedWatch): string =>
  [...devices, ...tags.map((tag) => `tag ${tag}`), ...topics, ...except.map((one) => `not ${one}`)].join(", ")

const limitsOf = ({ no_message_for_seconds: silent, offline_for_seconds: offline }: ListedWatch): string =>
  [offline && `${spanText(offline)} offline`, silent && `${spanText(silent)} without a message`].filter(Boolean)
    .join(", or ")

const subjectOf = ({ topics }: ListedWatch) => topics.length > 0 ? "topics" : "devices"

export const Watches = () => {
  const response = useLive<WatchList>("watches")
  const watches = response.value?.watches
  const tools = (
    <>
      <AddButton isMinor verb={t.addDevices} parameters={{ watch: "devices" }} />
      <AddButton isMinor verb={t.addTopics} parameters={{ watch: "topics" }} />
    </>
  )
  return (
    <>
      {(watches?.length ?? 0) > 0 && <NoChannel />}
      <Card title={t.title} count={watches?.length} command={ctl("watches", "list")} tools={tools}>
        <Table
          stacks
          response={response}
          rows={watches}
          keyOf={(row) => row.name}
          empty={t.none}
          columns={[
            {
              title: texts.columns.name,
              cell: (row) => <FormLink name={row.name} parameters={{ watch: subjectOf(row) }} />
            },
            { title: t.selects, cell: (row) => <Text of={selectionOf(row)} /> },
            { title: t.raises, cell: limitsOf },
            {
              title: t.covers,
              kind: "number",
              cell: ({ covered, topics }) => {
                const text = counted(covered, topics.length > 0 ? "topic" : "device")
                return covered === 0 ? <Badge tone="warn">{text}</Badge> : text
              }
            },
            {
              title: t.late,
              kind: "number",
              cell: ({ late }) => late === 0 ? 0 : <Badge tone="bad">{`${late}`}</Badge>
            }
          ]}
        />
      </Card>
      {watches?.some(({ late, topics }) => late > 0 && topics.length > 0) && <LateTopics />}
    </>
  )
}

const LateTopics = () => {
  const response = useLive<WatchedTopicsPage>("watches/topics?state=late&limit=100")
  const forget = (filter: string) => change("POST", "watches/topics/forget", { filter })
  return (
    <Card title={t.lateTopics} count={response.value?.total} command={ctl("watches", "topics", "--late")}>
      <Table
        response={response}
        rows={response.value?.topics}
        keyOf={(row) => row.topic}
        empty=""
        columns={[
          { title: t.topic, cell: (row) => <Text of={row.topic} /> },
          { title: t.since, cell: (row) => <Time at={row.silent_since} /> }
        ]}
        actions={({ topic }) => <Action words={t.forget} subject={topic} run={() => forget(topic)} />}
      />
    </Card>
  )
}

const WatchForm = ({ name }: FormProps) => {
  const isOfTopics = route.value.parameters.get("watch") === "topics"
  const watch = useDraft("watches", name, (entered) => ({
    name: nameFor(String(entered["topics"] || entered["tags"] || entered["devices"] || "watch")),
    entries: isOfTopics ? { no_message_for: "2h" } : { offline_for: "5m" }
  }))
  const usual = isOfTopics ? ["topics", "no_message_for"] : ["devices", "tags", "offline_for", "no_message_for"]
  const foreign = isOfTopics ? ["devices", "tags", "offline_for"] : ["topics", "max_topics"]
  return (
    <Editor
      manual="docs/reference/devices.md#watches"
      title={name === undefined ? t.new : t.one(name)}
      drafts={[watch]}
      removal={t.remove}
    >
      <Fields of={watch} names={usual} examples={{ devices: "meter-*", topics: "zigbee2mqtt/+" }} />
      <NameField of={watch} />
      <MoreFields of={watch} besides={[...usual, ...foreign]} />
    </Editor>
  )
}

/** Shows the form of a watch in place of the page, if the address says so. */
export const OrWatchForm = ({ children }: { readonly children: ComponentChildren }) =>
  useShared(route).parameters.has("watch")
    ? <ListOrForm kind="watches" form={WatchForm}>{children}</ListOrForm>
    : <>{children}</>
