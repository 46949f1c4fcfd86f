// The results of a message rule that its sink has refused, with their reasons.
import { inPath, login, withQuery } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Preview } from "../../../dashboard/widgets/Payload.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import { DeleteAction } from "../../../dashboard/widgets/withPreview.tsx"
import type { DeadLetterList, ListedMessageRule } from "../api.ts"
import { deadLetterTexts as t, ruleTexts } from "./texts.ts"

const maxShown = 5

const pathOf = (name: string): string => `message-rules/${inPath(name)}/set-aside`

export const retryAction = ({ name, set_aside }: ListedMessageRule) =>
  set_aside > 0 && (
    <Action
      words={ruleTexts.retry(set_aside)}
      subject={name}
      run={() => change("POST", `${pathOf(name)}/retry`)}
    />
  )

export const DeadLetters = ({ name }: { readonly name: string }) => {
  const { value: rule } = useLive<ListedMessageRule>(`message-rules/${inPath(name)}`)
  if (!rule?.set_aside) return null
  const tools = (
    <>
      {retryAction(rule)}
      <DeleteAction words={t.discard} subject={name} path={pathOf(name)} isDeletion />
    </>
  )
  return (
    <Card title={t.title} count={rule.set_aside} command={ctl("message-rules", "refused", name)} tools={tools}>
      <p class="note warn">{t.hint}</p>
      {login.value?.payloads ? <Latest of={rule} /> : <p class="note">{texts.topics.noPayloads}</p>}
    </Card>
  )
}

const Latest = ({ of: { name, set_aside } }: { readonly of: ListedMessageRule }) => {
  const response = useLive<DeadLetterList>(withQuery(pathOf(name), { last: maxShown }))
  const rows = response.value?.results.toSorted((one, other) => other.at - one.at).slice(0, maxShown)
  return (
    <>
      <Table
        stacks
        response={response}
        rows={rows}
        keyOf={(row) => row.id}
        columns={[
          { title: texts.columns.time, cell: (row) => <Time at={row.at} /> },
          { title: texts.columns.topic, cell: (row) => row.topic },
          { title: t.reason, cell: (row) => <Paragraph of={row.reason} /> },
          {
            title: t.result,
            cell: (row) => (
              <code>
                <Preview of={row.result_json ?? JSON.stringify(row.result)} most={160} />
              </code>
            )
          }
        ]}
      />
      {rows && rows.length < set_aside && <footer>{texts.values.shown(rows.length, set_aside)}. {t.more}</footer>}
    </>
  )
}
