// The channels and the heartbeat, their forms, and the notice that nobody will be told.
import { type OpenDraft, useDraft } from "../../../dashboard/forms/basis.tsx"
import { Control } from "../../../dashboard/forms/Control.tsx"
import type { ControlProps } from "../../../dashboard/forms/ControlProps.ts"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields, MoreFields, NameField, SettingField } from "../../../dashboard/forms/Fields.tsx"
import { AddButton, FormLink, type FormProps } from "../../../dashboard/forms/ListOrForm.tsx"
import { Steps, Tester } from "../../../dashboard/forms/Tester.tsx"
import { login, mayChange } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { go } from "../../../dashboard/state/route.ts"
import { useDismissal } from "../../../dashboard/state/useDismissal.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Badge } from "../../../dashboard/widgets/notices.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import type { Config } from "../../../manage/config/api.ts"
import type { SinkDryRun } from "../../../manage/trials/api.ts"
import type { ChannelList, ListedChannel } from "../channels/api.ts"
import { useOfferedKinds } from "./Silences.tsx"
import { alertTexts } from "./texts.ts"

const t = alertTexts.channels

/** The overview asks for the settings anyway. */
export const NoChannel = () => {
  const config = useLive<Config>("config").value
  const [isDismissed, dismiss] = useDismissal("no-channel")
  const hasNone = config && ![...config.stored, ...config.fixed].some(({ key }) => key.startsWith("channels."))
  return isDismissed || !hasNone ? null : (
    <section class="note idle row no-channel" aria-label={t.title}>
      <p>{t.nobody}</p>
      {mayChange() && <button onClick={() => go("alerts", undefined, { form: "new" })}>{t.add}</button>}
      <button class="plain" onClick={dismiss}>{texts.page.dismiss}</button>
    </section>
  )
}

const tones = { ok: "good", unused: "idle", failing: "bad" } as const

const ChannelState = ({ of: { error, failing_since, retry_at, state } }: { readonly of: ListedChannel }) => (
  <>
    <Badge tone={tones[state]}>{state}</Badge> {failing_since !== null && (
      <span class="quiet">
        {texts.page.since} <Time at={failing_since} />
      </span>
    )}
    {error !== null && <Paragraph class="quiet" of={error} />}
    {retry_at !== null && (
      <p class="quiet">
        {t.nextAttempt} <Time at={retry_at} />
      </p>
    )}
  </>
)

export const Channels = () => {
  const response = useLive<ChannelList>("channels")
  const channels = response.value?.channels
  const config = useLive<Config>("config").value
  const heartbeat = config &&
    [...config.fixed, ...config.stored].find(({ key }) => key === "alerts.heartbeat_url")?.value
  return (
    <Card title={t.title} count={channels?.length} command={ctl("channels", "list")} tools={<AddButton verb={t.add} />}>
      <Table
        stacks
        response={response}
        rows={channels}
        keyOf={(row) =>
          row.name}
        empty={t.nobody}
        columns={[
          { title: texts.columns.name, cell: ({ name }) => <FormLink name={name} /> },
          { title: texts.columns.state, cell: (row) => <ChannelState of={row} /> },
          {
            title: t.target,
            cell: ({ target, type }) =>
              target === "" ? type : `${type}: ${target}`
          },
          {
            title: t.gets,
            cell: ({ kinds, min_severity }) =>
              t.selection(min_severity, kinds)
          },
          {
            title: t.lastSent,
            cell: (row) =>
              row.last_sent_at === null ? "–" : <Time at={row.last_sent_at} />
          },
          { title: texts.columns.waiting, kind: "number", cell: (row) => row.waiting }
        ]}
      />
      <footer>
        <Paragraph of={heartbeat ? alertTexts.heartbeat.on(String(heartbeat)) : alertTexts.heartbeat.off} />
        <button onClick={() => go("alerts", undefined, { form: "heartbeat" })}>{alertTexts.heartbeat.title}</button>
      </footer>
    </Card>
  )
}

/** The broker refuses the settings of another type. So they count as empty, and come back with their type. */
const useChannel = (name: string | undefined): OpenDraft => {
  const draft = useDraft("channels", name, (entered) => {
    const type = String(entered["type"] || "ntfy")
    return { name: type, entries: { type } }
  })
  const foreign = draft.table.settings.filter(({ only_if = [] }) =>
    only_if.some(({ key, values }) => !values.includes(draft.text(key)))
  )
  return { ...draft, entries: { ...draft.entries, ...Object.fromEntries(foreign.map(({ key }) => [key, ""])) } }
}

const KindsControl = (props: ControlProps) => (
  <>
    <Control {...props} example={alertTexts.silences.everyKind} />
    <select
      class="add-kind"
      aria-label={t.addKind}
      value=""
      onChange={({ currentTarget: { value } }) => props.enter(`${String(props.entry)}\n${value}`.trim())}
    >
      <option value="">{t.addKind}</option>
      {useOfferedKinds().map(({ name, title }) => <option key={name} value={name}>{name}: {title}</option>)}
    </select>
  </>
)

/** Optional settings that the form shows at once. */
const oftenNeeded: { readonly [type: string]: ReadonlyArray<string> } = {
  email: ["username", "password"],
  telegram: ["topic_id"],
  webhook: ["token", "body"]
}

export const ChannelForm = ({ name }: FormProps) => {
  const channel = useChannel(name)
  const type = channel.text("type")
  const examples = login.value?.channels[type] ?? {}
  const usual = [...Object.keys(examples), ...oftenNeeded[type] ?? [], "min_severity"]
  return (
    <Editor
      manual="docs/reference/channels.md"
      title={name === undefined ? t.new : t.one(name)}
      drafts={[channel]}
      removal={t.remove}
      testVerb={t.test.verb}
      testers={
        <Tester<SinkDryRun> words={t.test} path="trials/channel" of={channel}>
          {({ steps }) => <Steps of={steps} />}
        </Tester>
      }
    >
      <Fields of={channel} names={["type"]} />
      <NameField of={channel} />
      <Fields of={channel} names={usual} examples={examples} />
      <SettingField of={channel} name="kinds" control={(props) => <KindsControl {...props} />} />
      <MoreFields of={channel} besides={["type", "kinds", ...usual]} />
    </Editor>
  )
}

export const HeartbeatForm = () => {
  const draft = useDraft("alerts", "")
  return (
    <Editor
      manual="docs/guides/alerts.md#get-told-when-the-broker-is-down"
      title={alertTexts.heartbeat.title}
      drafts={[draft]}
    >
      <Fields
        of={draft}
        names={draft.table.settings.map(({ key }) => key)}
      />
    </Editor>
  )
}
