// The buttons that resend, export and discard some or all letters of an entry. A long entry takes several requests.
import { useState } from "preact/hooks"
import { ask, inPath, send, withQuery } from "../../../dashboard/state/api.ts"
import { change } from "../../../dashboard/state/live.ts"
import { Shared, useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { question } from "../../../dashboard/widgets/Dialog.tsx"
import { Check, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { tell } from "../../../dashboard/widgets/notices.tsx"
import { save } from "../../../dashboard/widgets/Payload.tsx"
import { TaskButton } from "../../../dashboard/widgets/TaskButton.tsx"
import { Paragraph } from "../../../dashboard/widgets/Text.tsx"
import { withPreview } from "../../../dashboard/widgets/withPreview.tsx"
import { previewOf } from "../../../manage/preview/Preview.ts"
import type { Discarded, LetterPage, Resent } from "../api.ts"
import { exportedLines, exportQuery } from "../exportedLines.ts"
import { addDiscarded, addResent, stayLines } from "../texts.ts"
import { letterTexts as t, manual } from "./texts.ts"

interface Choice {
  /** The id of the entry, and the name of its receiver. */
  readonly id: string
  readonly name: string
  readonly filter?: string | undefined
  /** The ids of messages, with commas between them. */
  readonly messages?: string
  /** Runs after a change, also after one that has failed halfway. */
  readonly onChange: () => void
}

export const Verbs = (choice: Choice) => {
  const verbs = t.verbs[choice.messages !== undefined ? "selected" : choice.filter !== undefined ? "matching" : "all"]
  return (
    <>
      <TaskButton verb={verbs.resend} run={() => askToResend(choice)} />
      <TaskButton verb={verbs.export} run={() => exportLetters(choice)} />
      <TaskButton verb={verbs.discard} run={() => askToDiscard(choice)} />
    </>
  )
}

type Query = Parameters<typeof withQuery>[1]

const pathOf = ({ filter, id, messages }: Choice, query: Query, verb = ""): string =>
  withQuery(`dead-letters/${inPath(id)}${verb}`, { filter, messages, ...query })

const subjectOf = ({ filter, name }: Choice): string => filter === undefined ? name : `${name} · ${filter}`

// --- export ----------------------------------------------------------------------------------------------------------

const exportLetters = async (choice: Choice): Promise<void> => {
  // A browser may keep a Blob on disk, and one string could not hold a large export.
  const parts: Array<Blob> = []
  let page: LetterPage | undefined
  do {
    page = await ask<LetterPage>(pathOf(choice, { ...exportQuery, after: page?.next ?? undefined }))
    parts.push(new Blob(exportedLines(page).map((line) => `${line}\n`)))
  } while (page.next !== null)
  save(`${choice.id}.jsonl`, new Blob(parts))
}

// --- discard ---------------------------------------------------------------------------------------------------------

const discard = async (choice: Choice, dry_run: "true" | "false", as_of: string | undefined): Promise<Discarded> => {
  let sum: Discarded | undefined
  do {
    const path = pathOf(choice, { dry_run, as_of: as_of ?? sum?.preview?.as_of, after: sum?.next ?? undefined })
    sum = addDiscarded(sum, await (await change("DELETE", path)).json())
  } while (sum.next !== null)
  if (sum.messages === 0) throw new Error(t.gone)
  return sum
}

const askToDiscard = (choice: Choice): Promise<void> =>
  withPreview({
    words: ({ deletes }) => t.discard(deletes),
    subject: subjectOf(choice),
    isAlwaysAsked: true,
    dryRun: async (asOf) => (await discard(choice, "true", asOf)).preview ?? previewOf([]),
    run: ({ as_of }) => discard(choice, "false", as_of).finally(choice.onChange)
  })

// --- resend ----------------------------------------------------------------------------------------------------------

const pauseMillis = 500

const countResendable = async (choice: Choice, in_doubt: "true" | "false"): Promise<Resent> => {
  let sum: Resent | undefined
  do {
    const path = pathOf(choice, { dry_run: "true", in_doubt, after: sum?.next ?? undefined }, "/resend")
    sum = addResent(sum, await send<Resent>("POST", path, {}))
  } while (sum.next !== null && !sum.is_busy)
  return sum
}

/** Waits for a busy receiver for as long as the dialog stays open. */
const resend = async (choice: Choice, field: Fields, progress: Shared<Resent | undefined>): Promise<void> => {
  const asked = question.value
  const in_doubt = String(field("in_doubt") !== "")
  let sum: Resent | undefined
  do {
    const path = pathOf(choice, { in_doubt, after: sum?.next ?? undefined }, "/resend")
    sum = addResent(sum, await (await change("POST", path)).json())
    progress.set(sum)
    if (sum.is_busy) await new Promise((resolve) => setTimeout(resolve, pauseMillis))
  } while (sum.next !== null && question.value === asked)
  if (question.value === asked && stayLines(sum).length > 0) showResult(choice, t.resent(sum.resent), sum)
  else tell(`${t.resent(sum.resent)}.`)
}

const askToResend = async (choice: Choice): Promise<void> => {
  const certain = await countResendable(choice, "false")
  const withDoubt = certain.stayed.in_doubt > 0 ? await countResendable(choice, "true") : undefined
  const most = withDoubt ?? certain
  if (most.resent === 0 && !most.is_busy) {
    if (stayLines(most).length === 0) throw new Error(t.gone)
    return showResult(choice, t.notResendable, most)
  }
  const progress = new Shared<Resent | undefined>(undefined)
  question.set({
    words: t.resend,
    subject: subjectOf(choice),
    manual,
    isQuiet: true,
    run: (field) =>
      resend(choice, field, progress).finally(() => {
        progress.set(undefined)
        choice.onChange()
      }),
    children: <ResendPreview certain={certain} withDoubt={withDoubt} progress={progress} />
  })
}

const Stayed = ({ of }: { readonly of: Resent }) =>
  stayLines(of).map((line) => <Paragraph key={line} class="cost warn" of={line} />)

const showResult = (choice: Choice, title: string, result: Resent): void =>
  question.set({
    words: { title, verb: texts.page.close, cancelVerb: false },
    subject: subjectOf(choice),
    manual,
    isQuiet: true,
    run: () => {},
    children: (
      <div class="wide preview">
        <Stayed of={result} />
      </div>
    )
  })

interface PreviewProps {
  /** The dry runs without and with the letters in doubt. The second is undefined if there are none. */
  readonly certain: Resent
  readonly withDoubt: Resent | undefined
  readonly progress: Shared<Resent | undefined>
}

const ResendPreview = ({ certain, progress, withDoubt }: PreviewProps) => {
  const [isDoubtAccepted, setDoubtAccepted] = useState(false)
  const shown = isDoubtAccepted && withDoubt ? withDoubt : certain
  const soFar = useShared(progress)
  return (
    <div class="wide preview">
      <p>
        <b>{t.wouldResend(shown.resent)}</b>
      </p>
      {shown.notes.map((note) => <Paragraph key={note} of={note} />)}
      <Stayed of={shown} />
      {withDoubt && (
        <Check
          label={t.acceptDoubt}
          name="in_doubt"
          onCheck={({ checked }) => setDoubtAccepted(checked)}
        />
      )}
      {soFar && <p class="note" role="status">{t.progress(soFar.resent)} {soFar.is_busy && t.busy}</p>}
    </div>
  )
}
