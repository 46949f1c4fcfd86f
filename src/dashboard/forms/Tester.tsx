// Runs the test of a bridge, a sink or a channel with the entries of its form, and shows each step.
import type { ComponentChildren } from "preact"
import { useState } from "preact/hooks"
import type { DryRunStep } from "../../manage/trials/api.ts"
import { messageOf, send, waitSeconds } from "../state/api.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Alert, Badge, Waiting } from "../widgets/notices.tsx"
import { Paragraph, Text } from "../widgets/Text.tsx"
import { useBasis } from "./basis.tsx"
import { changeOf, type Draft } from "./draft.ts"

const t = texts.tester

interface Props<A> {
  readonly words: { readonly title: string; readonly hint: string; readonly verb?: string }
  readonly path: string
  readonly of: Draft
  /** Further fields of the request. */
  readonly more?: object
  /** True if a field that the request leaves out has an error. Then the test cannot pass. */
  readonly hasError?: boolean | undefined
  /** A test with a second request passes its response to `replace`. */
  readonly children: (response: A, replace: (next: A) => void) => ComponentChildren
}

export const Tester = <A extends { readonly ok: boolean; readonly steps?: ReadonlyArray<DryRunStep> }>(
  { children, hasError, more, of, path, words }: Props<A>
) => {
  const body = { name: of.table.named ? of.name : undefined, ...changeOf(useBasis(), [of]), ...more }
  const asked = JSON.stringify([body, hasError])
  const [last, setLast] = useState<{ readonly asked: string; readonly response?: A; readonly error?: string }>()
  const [isBusy, setBusy] = useState(false)
  const run = async () => {
    setBusy(true)
    setLast(undefined)
    const result = await send<A>("POST", path, body).then(
      (response) => ({ response }),
      (thrown) => ({ error: messageOf(thrown) })
    )
    setLast({ asked, ...result })
    setBusy(false)
  }
  const verdict = () => {
    if (isBusy) return <Badge tone="idle">{t.running}</Badge>
    if (last === undefined) return null
    if (last.asked !== asked) return <Badge tone="idle">{t.outdated}</Badge>
    if (!last.response?.ok || hasError) return <Badge tone="bad">{t.failed}</Badge>
    return last.response.steps?.some(({ is_doubtful }) => is_doubtful)
      ? <Badge tone="warn">{t.doubtful}</Badge>
      : <Badge tone="good">{t.passed}</Badge>
  }
  const tools = (
    <>
      <span role="status">{verdict()}</span>
      <button class="run-test" aria-disabled={isBusy} onClick={() => isBusy || run()}>{words.verb ?? t.run}</button>
    </>
  )
  return (
    <Card title={words.title} tools={tools}>
      {last === undefined && <p class="inset quiet small">{words.hint}</p>}
      {isBusy && <Waiting most={waitSeconds("POST", path)} />}
      <Alert of={last?.error} />
      {last?.response && hasError && <Alert of={t.invalidForm} />}
      {last?.response && children(last.response, (response) => setLast({ asked, response }))}
    </Card>
  )
}

/** On a narrow page the tester is below the form, so this button stands beside "Save". */
export const TestShortcut = ({ verb = t.run }: { readonly verb: string | undefined }) => {
  const run = () => {
    const button = document.querySelector<HTMLElement>(".run-test")
    button?.scrollIntoView({ block: "center" })
    button?.focus()
    button?.click()
  }
  return <button type="button" class="test-shortcut" onClick={run}>{verb}</button>
}

export const Steps = ({ of }: { readonly of: ReadonlyArray<DryRunStep> }) => (
  <ol class="events steps">
    {of.map(({ advice, is_doubtful, ok, step, text }, at) => (
      <li key={at} class={!ok ? "bad" : is_doubtful ? "warn" : "good"}>
        <b>{t.steps.get(step) ?? step}</b>
        <div>
          <p>
            {!ok && `${t.failed}: `}
            <Text of={text} most={1_000} />
          </p>
          {advice && <Paragraph class="quiet" of={advice} most={1_000} />}
        </div>
      </li>
    ))}
  </ol>
)
