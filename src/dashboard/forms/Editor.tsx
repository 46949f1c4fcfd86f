// The frame of every form for settings: its fields, its testers, the same change as text, and its buttons. A dry run
// follows each pause in typing, so errors and effects appear before the user saves.
import type { ComponentChildren } from "preact"
import { useLayoutEffect, useRef, useState } from "preact/hooks"
import type { ConfigChanged, ConfigDiff } from "../../manage/config/api.ts"
import type { KeyError } from "../../manage/errors.ts"
import type { ManualSection } from "../manualSections.ts"
import { ask, mayChange, messageOf, RequestRefused } from "../state/api.ts"
import { go, route } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Command } from "../widgets/Copy.tsx"
import { useLeaveQuestion } from "../widgets/Dialog.tsx"
import { Switch } from "../widgets/Form.tsx"
import { HelpLink } from "../widgets/HelpLink.tsx"
import { Alert, Waiting } from "../widgets/notices.tsx"
import { Paragraph, Text } from "../widgets/Text.tsx"
import { useBasis } from "./basis.tsx"
import { commandOf, hasSecret, tomlOf } from "./changeText.ts"
import { Differences } from "./Differences.tsx"
import { type Basis, type Change, changeOf, type Draft, isWithin, namesOf, pathOf } from "./draft.ts"
import { errorsContext } from "./Fields.tsx"
import { type Confirmation, Effects, saveChange } from "./saveChange.tsx"
import { TestShortcut } from "./Tester.tsx"
import { useDryRun } from "./useDryRun.ts"

const t = texts.editor

interface Props {
  readonly title: string
  readonly manual: ManualSection
  /** The first one is the subject of the form. */
  readonly drafts: readonly [Draft, ...ReadonlyArray<Draft>]
  /** The key, if the form has only this one. */
  readonly only?: string
  /** The question before the table is removed. Without it, the form cannot remove it. */
  readonly removal?: Confirmation["words"]
  /** True while the form still fills a field by itself. */
  readonly isWaiting?: boolean
  readonly testers?: ComponentChildren
  /** The label of the tester's button, if it is not the usual one. */
  readonly testVerb?: string
  readonly children: ComponentChildren
}

const nameErrors = (basis: Basis, draft: Draft): ReadonlyArray<KeyError> => {
  if (!draft.isNew) return []
  if (!/^[\w-]+$/.test(draft.name)) return [{ key: pathOf(draft), message: t.wrongName }]
  return namesOf(basis, draft.table.name).includes(draft.name) ? [{ key: pathOf(draft), message: t.takenName }] : []
}

const errorsOf = (thrown: unknown): ReadonlyArray<KeyError> => {
  if (thrown === undefined) return []
  return thrown instanceof RequestRefused && thrown.faults.length > 0
    ? thrown.faults
    : [{ key: "", message: messageOf(thrown) }]
}

export const Editor = (
  { children, drafts, isWaiting = false, manual, only, removal, testers, testVerb, title }: Props
) => {
  const basis = useBasis()
  const { config: { fixed, revision, stored }, isWritable } = basis
  const form = useRef<HTMLFormElement>(null)
  const [attempt, setAttempt] = useState<{ readonly entries: string; readonly thrown: unknown }>()
  const [isBusy, setBusy] = useState(false)
  const [missed, setMissed] = useState<ConfigDiff>()

  const change = changeOf(basis, drafts)
  const entries = JSON.stringify(change)
  const isChanged = change.unset.length + Object.keys(change.set).length > 0
  const wrongNames = drafts.flatMap((draft) => nameErrors(basis, draft))
  const isComplete = isChanged && wrongNames.length === 0
  const dryRun = useDryRun<ConfigChanged>(
    "PATCH",
    "config",
    isComplete && isWritable ? { ...change, dry_run: true } : undefined
  )
  const errors = [
    ...wrongNames,
    ...errorsOf((attempt?.entries === entries ? attempt.thrown : undefined) ?? dryRun.error)
  ]
  const hasField = ({ key }: KeyError) =>
    only === undefined
      ? drafts.some((draft) =>
        (draft.isNew && key === pathOf(draft)) ||
        draft.table.settings.some((one) => isWithin(key, `${pathOf(draft)}.${one.key}`))
      )
      : isWithin(key, only)

  useLayoutEffect(() => form.current?.querySelector("h2")?.focus(), [])
  useLayoutEffect(() => {
    if (attempt !== undefined) form.current?.querySelector<HTMLElement>("[aria-invalid=true]")?.focus()
  }, [attempt])

  // The proposals of the form for a new table are no loss.
  const isUnsaved = isWritable && isChanged && (!drafts[0].isNew || drafts.some(({ isTouched }) => isTouched))
  const letLeave = useLeaveQuestion(isUnsaved ? t.leave : undefined)

  const close = () => go(route.value.part)
  const closeSaved = () => {
    letLeave()
    close()
  }
  const save = async (wanted: Change, asks?: Confirmation) => {
    setBusy(true)
    setMissed(undefined)
    try {
      await saveChange({ ...wanted, revision }, { asks, onSaved: () => basis.renew().finally(closeSaved) })
    } catch (thrown) {
      if (thrown instanceof RequestRefused && thrown.code === "outdated") await catchUp()
      else setAttempt({ entries, thrown })
    }
    setBusy(false)
  }
  const catchUp = () =>
    Promise.all([ask<ConfigDiff>(`config/diff?from=${revision}`).then(setMissed), basis.renew()])
      .catch((thrown: unknown) => setAttempt({ entries, thrown }))

  const [subject] = drafts
  const path = pathOf(subject)
  const has = (list: ReadonlyArray<{ readonly key: string }>) => list.some(({ key }) => isWithin(key, path))
  const isRemovable = removal !== undefined && !subject.isNew && has(stored) && !has(fixed)
  return (
    <div class="editor">
      <form
        ref={form}
        class="card"
        aria-label={title}
        noValidate
        onSubmit={(event) => {
          event.preventDefault()
          if (!isComplete) setAttempt({ entries, thrown: undefined })
          else if (isWritable && !isBusy) void save(change)
        }}
      >
        <header>
          <h2 tabIndex={-1}>
            <Text of={title} />
          </h2>
          <HelpLink to={manual} />
          <button type="button" class="plain" onClick={close}>{texts.page.close}</button>
        </header>
        {!isWritable && (
          <Paragraph class="note warn" of={mayChange() ? basis.config.read_only_because ?? "" : t.notForViewers} />
        )}
        <errorsContext.Provider value={{ errors, isAttempted: attempt !== undefined }}>
          <fieldset disabled={!mayChange()}>{children}</fieldset>
        </errorsContext.Provider>
        {isWritable && (
          <div class="foot">
            {missed && (
              <div class="note warn" role="alert">
                <p>{t.outdated}</p>
                <Differences of={missed.difference} />
              </div>
            )}
            {errors.filter((error) => !hasField(error) && (attempt !== undefined || !subject.isNew)).map((
              { key, message }
            ) => <Alert key={key + message} of={key === "" ? message : `${key}: ${message}`} />)}
            {isBusy && <Waiting />}
            <div class="row">
              {isRemovable && (
                <button
                  type="button"
                  class="remove"
                  onClick={() => save({ set: {}, unset: [path] }, { words: removal, subject: subject.name })}
                >
                  {removal.verb}
                </button>
              )}
              <div class="buttons">
                <button type="button" onClick={close}>{texts.page.cancel}</button>
                <TestShortcut verb={testVerb} />
                <button class="primary" disabled={!isChanged || isWaiting} aria-disabled={isBusy}>{t.save}</button>
              </div>
            </div>
          </div>
        )}
      </form>
      {mayChange() && (
        <div class="part">
          {testers}
          <ChangeCard change={isComplete ? change : undefined} dryRun={dryRun.value} />
        </div>
      )}
    </div>
  )
}

const ChangeCard = (
  { change, dryRun }: { readonly change: Change | undefined; readonly dryRun: ConfigChanged | undefined }
) => {
  const { tables } = useBasis()
  const [isToml, setToml] = useState(true)
  const isSecret = Object.entries(change?.set ?? {}).some(([key, value]) => hasSecret(tables, key, value))
  const text = change && (isToml ? tomlOf : commandOf)(tables, change)
  return (
    <Card
      title={t.change}
      tools={<Switch options={[[true, t.toml], [false, t.command]]} chosen={isToml} choose={setToml} />}
    >
      {text === undefined ? <p class="empty">{t.noChange}</p> : (
        <div class="inset">
          <Command text={text} />
          {isSecret && <p class="quiet small">{isToml ? t.hidesSecret : t.asksForSecret}</p>}
        </div>
      )}
      {dryRun && (
        <>
          <h3>{t.effect}</h3>
          <Effects of={dryRun} />
        </>
      )}
    </Card>
  )
}
