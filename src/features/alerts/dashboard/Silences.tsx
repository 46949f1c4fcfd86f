// The silences in force, and the dialog that adds one.
import { useEffect } from "preact/hooks"
import { ask, withQuery } from "../../../dashboard/state/api.ts"
import { isOfferedAlertKind, useFeatures } from "../../../dashboard/state/inUse.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { Shared, useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Field, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { showError } from "../../../dashboard/widgets/notices.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Time } from "../../../dashboard/widgets/Text.tsx"
import type { AlertKinds, Silences as SilencesResponse } from "../api.ts"
import { alertTexts } from "./texts.ts"

const t = alertTexts.silences
const manual = "docs/guides/alerts.md#silence-an-alert"

const kinds = new Shared<AlertKinds["kinds"]>([])

/** The kinds change only with the version of the broker, so the page asks once. */
export const useKinds = (isNeeded = true): AlertKinds["kinds"] => {
  useEffect(() => {
    if (!isNeeded || kinds.value.length > 0) return
    ask<AlertKinds>("alerts/kinds").then((response) => kinds.set(response.kinds), showError)
  }, [isNeeded])
  return useShared(kinds)
}

/** The kinds from which the user chooses. */
export const useOfferedKinds = (): AlertKinds["kinds"] => {
  useFeatures()
  return useKinds().filter(({ name }) => isOfferedAlertKind(name))
}

export const addSilence = (kind: string | undefined, subject: string | undefined, field: Fields) =>
  change("POST", "alerts/silences", {
    kind: kind || null,
    subject: subject || null,
    // Only a typed subject is a pattern. That of an alert may come from a client.
    is_pattern: field("subject").includes("*"),
    note: field("note"),
    milliseconds: Number(field("minutes")) * 60_000 || null
  })

export const TimeAndNote = () => (
  <>
    <Field label={t.duration} name="minutes" options={t.minutes} defaultValue="60" />
    <Field label={t.note} name="note" />
  </>
)

/** Silences an active alert. A field would change a subject with a line break, so the user only chooses the scope. */
export const Silence = ({ kind, subject }: { readonly kind: string; readonly subject: string | undefined }) => (
  <Action
    words={t.silence}
    subject={subject === undefined ? kind : `${kind}: ${subject}`}
    manual={manual}
    run={(field) =>
      addSilence(field("scope") === "subject" ? "" : kind, field("scope") === "kind" ? "" : subject, field)}
  >
    {subject !== undefined && <Field label={t.scope} name="scope" options={t.scopes} wide />}
    <TimeAndNote />
  </Action>
)

export const Silences = () => {
  const response = useLive<SilencesResponse>("alerts/silences")
  const silences = response.value?.silences
  const options = Object.fromEntries([
    ["", t.everyKind],
    ...useOfferedKinds().map(({ name, title }) => [name, `${name}: ${title}`]).sort()
  ])
  const adding = (
    <Action
      words={{ ...t.silence, ...t.add }}
      manual={manual}
      run={(field) => addSilence(field("kind"), field("subject"), field)}
    >
      <Field label={t.kind} name="kind" options={options} wide />
      <Field label={t.subject} name="subject" placeholder={t.everySubject} wide />
      <TimeAndNote />
    </Action>
  )
  return (
    <Card title={t.title} count={silences?.length} command={ctl("alerts", "silences")} tools={adding}>
      <Table
        stacks
        response={response}
        rows={silences}
        keyOf={(row) => `${row.kind} ${row.subject}`}
        empty={t.none}
        columns={[
          { title: t.kind, cell: (row) => row.kind ?? <i>{t.everyKind}</i> },
          { title: t.subject, cell: (row) => row.subject ?? <i>{t.everySubject}</i> },
          {
            title: texts.columns.expires,
            cell: (row) => row.until === null ? texts.page.never : <Time at={row.until} />
          },
          { title: t.by, cell: (row) => row.by },
          { title: t.note, cell: (row) => row.note || null }
        ]}
        actions={({ kind, subject }) => (
          <Action
            words={t.remove}
            subject={`${kind ?? t.everyKind}: ${subject ?? t.everySubject}`}
            run={() =>
              change(
                "DELETE",
                withQuery("alerts/silences", { kind: kind ?? undefined, subject: subject ?? undefined })
              )}
          />
        )}
      />
    </Card>
  )
}
