// Shows what the message rule in the form makes of recent messages, and of a message that the user types.
import { useEffect, useState } from "preact/hooks"
import type { DryRun } from "../../../dashboard/forms/useDryRun.ts"
import { messageOf } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { plainText } from "../../../dashboard/widgets/Form.tsx"
import { Alert } from "../../../dashboard/widgets/notices.tsx"
import { Preview } from "../../../dashboard/widgets/Payload.tsx"
import { Paragraph, Text } from "../../../dashboard/widgets/Text.tsx"
import type { RuleDraft, RuleDryRun, RuleRemark, TriedMessage } from "../dryRun/api.ts"
import { resultTexts as t, ruleTexts } from "./texts.ts"

export type Example = NonNullable<RuleDraft["messages"]>[number]

export const remarkText = ({ column, line, message }: RuleRemark): string =>
  line ? ruleTexts.location(line, column ?? 1, message) : message

export const Warnings = ({ of = [] }: { readonly of: ReadonlyArray<RuleRemark> | undefined }) => (
  <>
    {of.map(remarkText).map((warning) => <Paragraph key={warning} class="note warn" of={warning} />)}
  </>
)

interface Props {
  readonly dryRun: DryRun<RuleDryRun>
  readonly onExample: (example: Example | undefined) => void
}

export const Results = ({ onExample, dryRun: { error, value } }: Props) => {
  // This request makes the broker remember the latest message of each topic.
  useLive("topics/tree")
  const [typed, setTyped] = useState<Partial<Example>>({})
  // The topic fits the SQL until the user types another one.
  const { payload = "", topic = value?.topic_filters[0]?.replace(/[+#]/g, "example") ?? "" } = typed
  useEffect(() => onExample(topic === "" || payload === "" ? undefined : { topic, payload }), [topic, payload])
  const enter = (part: Partial<Example>) => setTyped({ ...typed, ...part })
  const empty = () =>
    value === undefined ? texts.page.loading : value.faults.length > 0 ? t.invalid : t.none(value.topic_filters)
  return (
    <Card title={t.title}>
      <Warnings of={value?.warnings.filter(({ key }) => key === "sql")} />
      {error !== undefined
        ? <Alert of={messageOf(error)} />
        : value?.messages.length
        ? (
          <ol class="results scroll" tabIndex={0}>
            {value.messages.map((message, at) => <Tried key={at} of={message} />)}
          </ol>
        )
        : <Paragraph class="empty" of={empty()} />}
      <details class="more">
        <summary>{t.own}</summary>
        <div class="fields inset">
          <label class="field wide">
            {texts.columns.topic}
            <input
              {...plainText}
              value={topic}
              onInput={(event) => enter({ topic: event.currentTarget.value })}
            />
          </label>
          <label class="field wide">
            {t.payload}
            <textarea
              {...plainText}
              placeholder={`{"temp": 21.5}`}
              onInput={(event) => enter({ payload: event.currentTarget.value })}
            />
          </label>
        </div>
      </details>
    </Card>
  )
}

const Tried = (
  { of: { payload, problem, results, shortened, source, topic, total_results } }: { readonly of: TriedMessage }
) => (
  <li>
    <p>
      <b>
        <Text of={topic} most={80} />
      </b>
      <span class="count">{t.sources[source]}</span>
    </p>
    <code class="quiet">
      <Preview of={payload} most={160} />
    </code>
    {results.map(({ json }, at) => (
      <code key={at} class="effect good">
        <Preview of={json} />
      </code>
    ))}
    {problem && <Paragraph class="effect warn" of={problem.split("\n")[0] ?? ""} />}
    {!problem && total_results === 0 && <p class="effect idle">{t.noResult}</p>}
    {shortened && <p class="quiet small">{t.shortened(total_results)}</p>}
  </li>
)
