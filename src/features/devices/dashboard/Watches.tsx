// The tab of the watches and their late topics.
import { counted, numberText, spanText } from "../../../dashboard/format/numbers.ts"
import { AddButton, FormLink } from "../../../dashboard/forms/ListOrForm.tsx"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { CopyCommand, ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Badge } from "../../../dashboard/widgets/notices.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Paragraph, Text, Time } from "../../../dashboard/widgets/Text.tsx"
import { NoChannel } from "../../alerts/dashboard/index.ts"
import type { ListedWatch, WatchedTopicsPage, WatchList } from "../watches/api.ts"
import { conditionText, selectionOf } from "../watches/texts.ts"

const t = {
  title: "Watches",
  none: "No watches. A watch raises an alert when a device or a topic stops, or when a value meets a condition.",
  addDevices: "Watch devices",
  addTopics: "Watch topics",
  addValues: "Watch values",
  addGateway: "Watch a gateway",
  count: (watches: number) => watches === 1 ? "1 watch" : `${numberText(watches)} watches`,
  severity: "Severity",
  notInstalled: "Not installed",
  selects: "Selects",
  raises: "Alert",
  covers: "Covers",
  failed: "Failed",
  lateTopics: "Failed topics",
  topic: "Topic",
  state: "State",
  silent: "Silent",
  since: "Last message",
  forget: { verb: "Forget", title: "Forget this topic?", effect: "It is watched again from its next message." }
}

const limitsOf = ({ no_message_for_seconds: silent, offline_for_seconds: offline, values }: ListedWatch): string =>
  values !== undefined
    ? conditionText(values, spanText)
    : [offline && `${spanText(offline)} offline`, silent && `${spanText(silent)} without a message`].filter(Boolean)
      .join(", or ")

const subjectOf = ({ topics, values }: ListedWatch) => values ? "values" : topics.length > 0 ? "topics" : "devices"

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
          <AddButton isMinor verb={t.addValues} parameters={{ watch: "values" }} />
        </div>
        {watches?.map(({ name, unreadable }) =>
          unreadable && <Paragraph key={name} class="note warn" of={unreadable} />
        )}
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
            { title: t.raises, cell: (row) => <Text of={limitsOf(row)} /> },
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
        stacks
        response={response}
        rows={response.value?.topics}
        keyOf={(row) => `${row.watches.join()} ${row.topic}`}
        empty=""
        columns={[
          { title: t.topic, cell: (row) => <Text of={row.topic} /> },
          { title: t.state, cell: (row) => <Text of={row.values ?? t.silent} /> },
          { title: t.since, cell: (row) => <Time at={row.silent_since} /> }
        ]}
        actions={({ topic }) => <Action words={t.forget} subject={topic} run={() => forget(topic)} />}
      />
    </section>
  )
}
