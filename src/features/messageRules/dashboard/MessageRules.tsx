// The message rules and their sinks, and what the sinks have done with the results.
import { numberText, spanText } from "../../../dashboard/format/numbers.ts"
import { AddButton, FormLink, type FormProps, ListOrForm } from "../../../dashboard/forms/ListOrForm.tsx"
import { PartFigures } from "../../../dashboard/overview/Figures.tsx"
import { useLive } from "../../../dashboard/state/live.ts"
import { route } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { KeptQueues } from "../../../dashboard/system/KeptQueues.tsx"
import { Counts } from "../../../dashboard/system/State.tsx"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"
import { Sql } from "../../../dashboard/widgets/Sql.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import type { Config } from "../../../manage/config/api.ts"
import type { ListedMessageRule, MessageRulesList } from "../api.ts"
import { DeadLetters, retryAction } from "./DeadLetters.tsx"
import { RuleState } from "./RuleState.tsx"
import { SinkForm, sinkForms } from "./SinkForm.tsx"
import { ruleTexts as t, sinkTexts } from "./texts.ts"

const RuleForm = onDemand(async () => (await import("./RuleForm.tsx")).RuleForm)

const c = texts.columns
const ofSinks = { table: "sinks" }

export const MessageRules = () => {
  const isSink = useShared(route).parameters.get("table") === ofSinks.table
  return (
    <ListOrForm kind={isSink ? "sinks" : "message_rules"} form={isSink ? SinkForm : RulePage}>
      <Lists />
    </ListOrForm>
  )
}

const RulePage = ({ name }: FormProps) => (
  <>
    {name !== undefined && <DeadLetters name={name} />}
    <RuleForm name={name} />
  </>
)

const waitingOf = ({ oldest_seconds: oldest, stored }: ListedMessageRule) => (
  <>
    {numberText(stored)}
    {oldest !== null && oldest >= 1 && <p class="quiet small">{t.oldest(spanText(oldest))}</p>}
  </>
)

const Lists = () => {
  const response = useLive<MessageRulesList>("message-rules")
  const rules = response.value?.rules
  const { error, value: config } = useLive<Config>("config")
  const values = new Map(config && [...config.stored, ...config.fixed].map(({ key, value }) => [key, value]))
  const textAt = (key: string) => String(values.get(key) ?? "")
  const targetOf = (sink: string) =>
    textAt(`${sink}.${Object.keys(sinkForms()[textAt(`${sink}.type`)]?.usual ?? {})[0]}`)
  const sinks = config &&
    [...values.keys()].flatMap((key) => /^sinks\.([^.]+)\.type$/.exec(key)?.[1] ?? []).map((name) => ({ name }))
  return (
    <>
      <Card
        title={t.title}
        count={rules?.length}
        command={ctl("message-rules", "list")}
        tools={<AddButton verb={t.add} />}
      >
        <Table
          stacks
          response={response}
          rows={rules}
          keyOf={(row) => row.name}
          empty={t.none}
          columns={[
            {
              title: c.name,
              cell: ({ name }) => (
                <>
                  <FormLink name={name} />
                  <p class="statement">
                    <Sql of={textAt(`message_rules.${name}.sql`).trim()} />
                  </p>
                </>
              )
            },
            { title: c.state, cell: (row) => <RuleState of={row} /> },
            {
              title: t.sink,
              kind: "minor",
              cell: (row) => row.notify === undefined ? row.sink || t.republish : t.notifies(row.notify)
            },
            { title: t.matched, kind: "number minor", cell: (row) => row.matched },
            { title: t.written, kind: "number minor", cell: (row) => row.written },
            { title: c.waiting, kind: "number", cell: waitingOf },
            { title: t.refused, kind: "number minor", cell: (row) => row.set_aside },
            { title: c.dropped, kind: "number minor", cell: (row) => <Counts of={row.dropped} /> }
          ]}
          actions={retryAction}
        />
      </Card>
      <KeptQueues kind="message_rule" />
      <PartFigures kind="message_rule" of={rules} />
      <Card
        title={sinkTexts.title}
        count={sinks?.length}
        tools={<AddButton verb={sinkTexts.add} parameters={ofSinks} isMinor />}
      >
        <Table
          stacks
          response={error === undefined ? {} : { error }}
          rows={sinks}
          keyOf={(row) => row.name}
          empty={sinkTexts.none}
          columns={[
            { title: c.name, cell: ({ name }) => <FormLink name={name} parameters={ofSinks} /> },
            { title: sinkTexts.target, cell: ({ name }) => targetOf(`sinks.${name}`) },
            { title: texts.listeners.type, cell: ({ name }) => textAt(`sinks.${name}.type`) },
            {
              title: texts.files.usedBy,
              cell: ({ name }) => rules?.filter(({ sink }) => sink === name).map((rule) => rule.name).join(", ") || "–"
            }
          ]}
        />
      </Card>
    </>
  )
}
