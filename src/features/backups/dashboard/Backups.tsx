// The scheduled backups of each node, their schedule, and the download of a fresh one.
import { spanText } from "../../../dashboard/format/numbers.ts"
import { useDraft, WithBasis } from "../../../dashboard/forms/basis.tsx"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields } from "../../../dashboard/forms/Fields.tsx"
import { mayUse, withQuery } from "../../../dashboard/state/api.ts"
import { download } from "../../../dashboard/state/download.ts"
import { useInUse } from "../../../dashboard/state/inUse.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { go, route } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card, Properties } from "../../../dashboard/widgets/Card.tsx"
import { Command, ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Alert, Badge } from "../../../dashboard/widgets/notices.tsx"
import { MissingNodes, Table } from "../../../dashboard/widgets/Table.tsx"
import { Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import type { BackupsOfNodes, Schedule } from "../api.ts"

const manual = "docs/operate/backup.md"
const c = texts.columns
const t = {
  scheduled: (node: string | false) => node ? `Scheduled backups of ${node}` : "Scheduled backups",
  unscheduled: "There are no scheduled backups. Name their directory in the config file, best on another disk:",
  example: `[backup]\ndirectory = "/mnt/backups/emqttd"`,
  impossible: (reason: string) => `The broker makes no backups, because ${reason}.`,
  schedule: "Change schedule",
  form: "Schedule of backups",
  directory: "Directory",
  interval: "Interval",
  keep: "Backups to keep",
  next: "Next backup",
  running: "A backup is being written.",
  failing: (reason: string) => `The last backup has failed: ${reason}`,
  none: "The node has written no backup to this directory yet.",
  file: "File",
  states: {
    verified: ["good", "verified"],
    missing: ["bad", "file is missing"],
    unknown: ["warn", "disk does not respond"]
  },
  take: (keep: number) => ({
    verb: "Back up now",
    title: "Write a backup now?",
    effect: `The node keeps ${keep}, so it may delete the oldest one afterwards.`
  }),
  download: {
    title: "Download",
    verb: "Download a fresh backup",
    text: "It has sessions, messages and password hashes. It lacks stored secrets, private keys and the config file, " +
      "so you have to enter those again after a restore.",
    ofCluster: "It has only the node that serves this page. This command backs up all nodes as of one moment:"
  }
} as const

export const Backups = () => {
  const { error, value } = useLive<BackupsOfNodes>("backups")
  const isCluster = (value?.nodes.length ?? 0) + (value?.missing?.length ?? 0) > 1
  if (useShared(route).parameters.has("form")) {
    return (
      <WithBasis>
        <ScheduleForm />
      </WithBasis>
    )
  }
  return (
    <>
      <Alert of={error} />
      <MissingNodes of={value?.missing} />
      {value === undefined && error === undefined && <p class="empty" aria-busy>{texts.page.loading}</p>}
      {value?.nodes.map(({ impossible, node, schedule }) => (
        <Card key={node} title={t.scheduled(isCluster && node)} tools={schedule && <Tools node={node} of={schedule} />}>
          {schedule
            ? <Scheduled of={schedule} />
            : impossible
            ? <Paragraph class="inset" of={t.impossible(impossible)} />
            : (
              <div class="inset">
                <p>{t.unscheduled}</p>
                <Command text={t.example} />
              </div>
            )}
        </Card>
      ))}
      {value?.nodes[0] && !value.nodes[0].impossible && mayUse("GET", "backups/download") && (
        <Card
          title={t.download.title}
          tools={<button onClick={() => download("api/v1/backups/download")}>{t.download.verb}</button>}
        >
          <div class="inset">
            <p>{t.download.text} {isCluster && t.download.ofCluster}</p>
            {isCluster && <Command text={ctl("cluster", "backup", "DIRECTORY")} />}
          </div>
        </Card>
      )}
    </>
  )
}

const Tools = ({ node, of }: { readonly node: string; readonly of: Schedule }) => {
  const path = useInUse("cluster") ? withQuery("backups/now", { node }) : "backups/now"
  return (
    <>
      {mayUse("PATCH", "config") && (
        <button onClick={() => go(route.value.part, undefined, { form: "schedule" })}>{t.schedule}</button>
      )}
      {!of.is_running && <Action words={t.take(of.keep)} isQuiet run={() => change("POST", path)} />}
    </>
  )
}

const Scheduled = ({ of }: { readonly of: Schedule }) => (
  <>
    <Alert of={of.failure && t.failing(of.failure)} />
    {of.is_running && <p class="note" role="status">{t.running}</p>}
    <Properties
      of={[
        [t.directory, of.directory],
        [t.interval, spanText(of.interval_seconds)],
        [t.keep, of.keep],
        [t.next, !of.is_running && <Time at={of.next_at} />]
      ]}
    />
    <Table
      stacks
      rows={of.backups}
      keyOf={(row) => row.file}
      empty={t.none}
      columns={[
        { title: c.time, cell: (row) => <Time at={row.at} /> },
        { title: t.file, cell: (row) => row.file },
        { title: c.state, cell: ({ state }) => <Badge tone={t.states[state][0]}>{t.states[state][1]}</Badge> }
      ]}
    />
  </>
)

const ScheduleForm = () => {
  const draft = useDraft("backup", "")
  return (
    <Editor manual={manual} title={t.form} drafts={[draft]}>
      <Fields of={draft} names={["interval", "keep"]} />
    </Editor>
  )
}
