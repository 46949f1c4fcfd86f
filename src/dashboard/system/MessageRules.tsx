// The message rules, and what their sinks have done with the results.
import type { ListedMessageRule, MessageRulesList } from "../../manage/messageRules/api.ts"
import { inPath } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { route } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Table } from "../widgets/Table.tsx"
import { countsText, State } from "./State.tsx"

const t = texts.messageRules
const c = texts.columns

const actionFor = ({ name, set_aside }: ListedMessageRule) =>
  set_aside > 0 && (
    <Action
      words={t.retry(set_aside)}
      subject={name}
      run={() => change("POST", `message-rules/${inPath(name)}/set-aside/retry`)}
    />
  )

const reasonOf = ({ reason, sink_answer: answer }: ListedMessageRule): string =>
  answer === undefined ? reason : `${reason}: ${answer}`

export const MessageRules = () => {
  const answer = useLive<MessageRulesList>("message-rules")
  return (
    <Card title={t.title} count={answer.value?.rules.length} command={ctl("message-rules", "list")}>
      <Table
        stacks
        answer={answer}
        rows={answer.value?.rules}
        keyOf={(row) => row.name}
        current={route.value.subject}
        empty={t.none}
        columns={[
          { title: c.name, cell: (row) => row.name },
          { title: c.state, cell: (row) => <State state={row.state} reason={reasonOf(row)} /> },
          { title: t.sink, kind: "minor", cell: (row) => row.sink || t.republish },
          { title: t.matched, kind: "number minor", cell: (row) => row.matched },
          { title: t.written, kind: "number minor", cell: (row) => row.written },
          { title: c.waiting, kind: "number", cell: (row) => row.stored },
          { title: t.refused, kind: "number minor", cell: (row) => row.set_aside },
          { title: c.dropped, kind: "minor", cell: (row) => countsText(row.dropped) },
          { title: c.actions, kind: "actions", cell: actionFor }
        ]}
      />
    </Card>
  )
}
