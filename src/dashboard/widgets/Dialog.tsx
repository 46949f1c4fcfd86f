// Asks before a change. The dialog names exactly what the change concerns.
import type { ComponentChildren } from "preact"
import { useLayoutEffect, useRef } from "preact/hooks"
import type { ManualSection } from "../manualSections.ts"
import { mayChange } from "../state/api.ts"
import { guardRoute } from "../state/route.ts"
import { Shared, useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Form, type FormProps } from "./Form.tsx"
import { tell } from "./notices.tsx"
import { Code } from "./Text.tsx"

interface Confirmation extends Pick<FormProps, "isDangerous" | "run"> {
  readonly words: {
    readonly verb: string
    readonly title: string
    readonly effect?: string
    /** False for a result, which has nothing to cancel. */
    readonly cancelVerb?: string | false
  }
  /** The client, topic or other name that the change concerns. */
  readonly subject?: string
  /** True if the change shows its own outcome. */
  readonly isQuiet?: boolean
}

/** A dialog with fields is a form, so it names its section of the manual. */
export type DialogContent =
  & Confirmation
  & (
    | { readonly children?: undefined; readonly manual?: undefined }
    | { readonly children: ComponentChildren; readonly manual: ManualSection }
  )

export const question = new Shared<DialogContent | undefined>(undefined)

/** A button that opens a confirmation dialog. Viewers do not see it. */
export const Action = (asked: DialogContent) =>
  mayChange() ? <button onClick={() => question.set(asked)}>{asked.words.verb}</button> : null

/** Asks before the address changes, while there are words. The returned function lets it change at once. */
export const useLeaveQuestion = (words: Confirmation["words"] | undefined): () => void => {
  const remove = useRef<(() => void) | undefined>(undefined)
  useLayoutEffect(
    () => remove.current = words && guardRoute((run) => question.set({ words, isDangerous: true, isQuiet: true, run })),
    [words]
  )
  return () => remove.current?.()
}

export const Dialog = () => {
  const asked = useShared(question)
  useLayoutEffect(() => () => question.set(undefined), [])
  return asked === undefined ? null : <OpenDialog key={asked} {...asked} />
}

const OpenDialog = ({ children, isDangerous = false, isQuiet, manual, run, subject, words }: DialogContent) => {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => dialog.current?.showModal(), [])
  const close = () => dialog.current?.close()
  return (
    <dialog
      ref={dialog}
      class="card"
      aria-label={words.title}
      onClose={() => dialog.current && question.set(undefined)}
    >
      <h2>{words.title}</h2>
      {subject !== undefined && (
        <p class="command">
          <Code of={subject} most={1_000} isName />
        </p>
      )}
      {words.effect !== undefined && <p>{words.effect}</p>}
      <Form
        verb={words.verb}
        manual={manual}
        isDangerous={isDangerous}
        {...words.cancelVerb !== false && { cancel: close, cancelVerb: words.cancelVerb }}
        run={async (field) => {
          const asked = question.value
          await run(field)
          // The change may have opened another dialog, which must stay open.
          if (question.value !== asked) return
          close()
          if (!isQuiet) tell(texts.page.done)
        }}
      >
        {children}
      </Form>
    </dialog>
  )
}
