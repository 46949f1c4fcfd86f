// The tab of the watches and their late topics.
import { counted, numberText, spanText } from "../../../dashboard/format/numbers.ts"
import { AddButton, FormLink } from "../../../dashboard/forms/ListOrForm.tsx"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { CopyCommand, ctl } from "../../../dashboard/widgets/Copy.tsx"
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
  addGateway: "Watch a gateway",
  count: (watches: number) => watches === 1 ? "1 watch" : `${numberText(watches)} watches`,
  severity: "Severity",
  notInstalled: "Not installed",
  selects: "Selects",
  raises: "Alert after",
  covers: "Covers",
  failed: "Missing",
  lateTopics: "Silent topics",
  topic: "Topic",
  since: "No message since",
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
  return (
    <>
      <section aria-label={t.title}>
        <div class="row bar">
          <span class="quiet">{watches && t.count(watches.length)}</span>
          <AddButton isMinor verb={t.addDevices} parameters={{ watch: "devices" }} />
          <AddButton isMinor verb={t.addGateway} parameters={{ watch: "gateway" }} />
          <AddButton isMinor verb={t.addTopics} parameters={{ watch: "topics" }} />
        </div>
        {(watches?.length ?? 0) > 0 && (
          <div class="watch-hint">
            <NoChannel />
          </div>
        )}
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
            { title: t.severity, cell: (row) => row.severity },
            {
              title: t.covers,
              kind: "number",
              cell: ({ covered, offline_for_seconds, topics }) => {
                const text = counted(covered, topics.length > 0 && offline_for_seconds === null ? "topic" : "device")
                return covered === 0 ? <Badge tone="warn">{text}</Badge> : text
              }
            },
            watches?.some((row) => row.not_installed) === true &&
            { title: t.notInstalled, kind: "number", cell: (row) => row.not_installed },
            {
              title: t.failed,
              kind: "number",
              cell: ({ late, failed = late }) => failed === 0 ? 0 : <Badge tone="bad">{numberText(failed)}</Badge>
            }
          ]}
        />
      </section>
      {watches?.some(({ late, topics }) => late > 0 && topics.length > 0) && <LateTopics />}
    </>
  )
}

const LateTopics = () => {
  const response = useLive<WatchedTopicsPage>("watches/topics?state=late&limit=100")
  const forget = (filter: string) => change("POST", "watches/topics/forget", { filter })
  // The late sensors of a gateway are in the list of devices.
  return response.value?.total === 0 ? null : (
    <section aria-label={t.lateTopics}>
      <div class="row bar">
        <h3>{t.lateTopics} {response.value && <span class="count">{numberText(response.value.total)}</span>}</h3>
        <CopyCommand text={ctl("watches", "topics", "--late")} />
      </div>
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
    </section>
  )
}
