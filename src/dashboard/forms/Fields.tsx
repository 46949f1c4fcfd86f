// The fields of a table of settings. All that they show comes from its declaration: control, explanation and default.
import { type ComponentChildren, createContext } from "preact"
import { useContext, useId, useState } from "preact/hooks"
import type { SettingDeclaration } from "../../manage/config/api.ts"
import type { KeyError } from "../../manage/errors.ts"
import { isOfferedSetting, useFeatures } from "../state/inUse.ts"
import { texts } from "../texts.ts"
import { plainText } from "../widgets/Form.tsx"
import { Icon, lock } from "../widgets/Icon.tsx"
import { Code, Paragraph, Text } from "../widgets/Text.tsx"
import { type OpenDraft, useBasis } from "./basis.tsx"
import { Control } from "./Control.tsx"
import type { ControlProps } from "./ControlProps.ts"
import { SettingValue } from "./Differences.tsx"
import { fieldOf, hidden, isBlank, isEmpty, isWithin, matters, pathOf, textOf } from "./draft.ts"

const t = texts.editor

/** A field of a new table shows no error until the user has typed into it, or has tried to save. */
export const errorsContext = createContext({ errors: [] as ReadonlyArray<KeyError>, isAttempted: false })

const useErrors = (draft: OpenDraft) => {
  const { errors, isAttempted } = useContext(errorsContext)
  return (name: string): ReadonlyArray<KeyError> =>
    draft.isNew && !isAttempted && !draft.isEntered(name)
      ? []
      : errors.filter(({ key }) => isWithin(key, `${pathOf(draft)}.${name}`))
}

interface RowProps {
  readonly label: string
  readonly errors?: ReadonlyArray<string>
  readonly help?: ComponentChildren
  /** Gets the attributes that tie the control to its label and to the texts below it. */
  readonly children: (ties: ControlProps["ties"]) => ComponentChildren
}

export const FieldRow = ({ children, errors = [], help, label }: RowProps) => {
  const id = useId()
  return (
    <div class="setting">
      <label id={`${id}-label`} for={id}>{label}</label>
      <div>
        {children({
          id,
          "aria-labelledby": `${id}-label`,
          "aria-describedby": `${id}-help`,
          "aria-invalid": errors.length > 0
        })}
        <div id={`${id}-help`} class="help">
          {errors.map((error) => <Paragraph key={error} class="error" role="alert" of={error} most={1_000} />)}
          {help}
        </div>
      </div>
    </div>
  )
}

/** Only a new table has this field. */
export const NameField = ({ label = texts.columns.name, of }: { readonly of: OpenDraft; readonly label?: string }) => {
  const errors = useContext(errorsContext).errors.filter(({ key }) => key === pathOf(of)).map(({ message }) => message)
  return !of.isNew ? null : (
    <FieldRow label={label} errors={errors}>
      {(ties) => (
        <input
          {...ties}
          value={of.name}
          {...plainText}
          onInput={(event) => of.rename(event.currentTarget.value)}
        />
      )}
    </FieldRow>
  )
}

interface FieldProps {
  readonly of: OpenDraft
  readonly name: string
  readonly label?: string
  readonly example?: string | undefined
  readonly explanation?: ReadonlyArray<string>
  /** Replaces the control that follows from the kind of the setting. */
  readonly control?: ((props: ControlProps) => ComponentChildren) | undefined
  /** Errors that a tester has found. They replace those of the dry run. */
  readonly errors?: ReadonlyArray<string>
}

export const SettingField = (
  { control, example, explanation, errors = [], label, name, of }: FieldProps
) => {
  const basis = useBasis()
  const found = useErrors(of)(name)
  const declaration = of.table.settings.find(({ key }) => key === name)
  if (declaration === undefined) return null
  const { entry, fallback, fixed, key } = fieldOf(basis, of, declaration)
  const isLocked = fixed !== undefined || declaration.file_only
  const paragraphs = explanation ?? declaration.explanation
  // If a default depends on other settings, the explanation says so.
  const hasDefault = !declaration.required && !isEmpty(fallback) && !paragraphs.join().includes("Default:")
  const help = (
    <>
      {isLocked && (
        <p class="lock">
          <Icon path={lock} /> <Text of={fixed ? t.fixed(fixed.origin) : t.fileOnly} />
        </p>
      )}
      <Explanation
        name={name}
        summary={declaration.summary}
        of={isLocked ? paragraphs : paragraphs.map(withoutSecretFile)}
      >
        {hasDefault && (
          <span>
            {t.default}{" "}
            <Code
              of={typeof fallback === "boolean" ? t.switches[`${fallback}`] : textOf(fallback).replaceAll("\n", ", ")}
            />
          </span>
        )}
        {!isLocked && (hasDefault ? !isBlank(entry) : entry === hidden) && (
          <button
            type="button"
            class="link"
            onClick={() => of.enter({ [name]: "" })}
          >
            {hasDefault ? t.useDefault : t.removeSecret}
          </button>
        )}
        {!isLocked && !declaration.live && <span class="count">{t.needsRestart}</span>}
      </Explanation>
    </>
  )
  const enter: ControlProps["enter"] = (next, others) => of.enter({ ...others, [name]: next })
  const errorPaths = found.map((error) => error.key.slice(key.length + 1))
  return (
    <FieldRow
      label={label ?? declaration.label}
      errors={errors.length > 0 ? errors : [...new Set(found.map(({ message }) => message))]}
      help={help}
    >
      {(ties) => {
        if (isLocked) {
          return (
            <output id={ties.id} aria-live="off">
              <SettingValue name={key} of={fixed?.value ?? fallback} />
            </output>
          )
        }
        const props = { declaration, entry, example, fallback, errorPaths, ties, enter }
        return control ? control(props) : <Control {...props} />
      }}
    </FieldRow>
  )
}

/** Only the settings file may name a file with a secret. */
const withoutSecretFile = (text: string): string =>
  text.replace(/(?:: a text)?,? or "file:\/\/PATH"[^.]*| "file:\/\/PATH" = [^.]*\./, "")

interface ExplanationProps {
  readonly name: string
  readonly summary: string
  /** The explanation of the settings file. */
  readonly of: ReadonlyArray<string>
  /** Short remarks that follow the summary. */
  readonly children: ComponentChildren
}

const Explanation = ({ children, name, of, summary }: ExplanationProps) => {
  const [isExpanded, setExpanded] = useState(false)
  return of.length === 0 ? null : (
    <>
      <p class="explanation">
        {summary}{" "}
        <button type="button" class="link" aria-expanded={isExpanded} onClick={() => setExpanded(!isExpanded)}>
          {t.more}
        </button>
        {children}
      </p>
      {isExpanded && (
        <p class="explanation">
          <Code of={name} />
          {of.join("\n")}
        </p>
      )}
    </>
  )
}

interface FieldsProps {
  readonly of: OpenDraft
  readonly names: ReadonlyArray<string>
  readonly examples?: Readonly<Record<string, string | undefined>>
}

export const Fields = ({ examples, names, of }: FieldsProps) => (
  <>{names.map((name) => <SettingField key={name} of={of} name={name} example={examples?.[name]} />)}</>
)

interface MoreProps {
  readonly of: OpenDraft
  /** The fields that the form shows elsewhere. */
  readonly besides: ReadonlyArray<string>
  readonly title?: string
}

/** Folds all other fields away. They open by themselves and stay open while one of them has an error. */
export const MoreFields = ({ besides, of, title = t.moreSettings }: MoreProps) => {
  const basis = useBasis()
  const errorsAt = useErrors(of)
  const [isOpen, setOpen] = useState(false)
  useFeatures()
  const isAskedFor = !isOfferedSetting(`${of.table.name}.`)
  const isSet = (one: SettingDeclaration) => !isBlank(fieldOf(basis, of, one).entry)
  const isOffered = (one: SettingDeclaration) =>
    matters(basis, of, one) && (isSet(one) || isAskedFor || isOfferedSetting(`${pathOf(of)}.${one.key}`))
  const others = of.table.settings.filter((one) =>
    !besides.includes(one.key) && (isOffered(one) || errorsAt(one.key).length > 0)
  )
  const set = others.filter(isSet).length
  const hasError = others.some(({ key }) => errorsAt(key).length > 0)
  const isShown = isOpen || hasError
  // If the browser closed the element while `open` stays true, no render would open it again.
  const toggle = (event: Event) => {
    event.preventDefault()
    setOpen(hasError || !isShown)
  }
  return others.length === 0
    ? null
    : (
      <details class="more" open={isShown} onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary onClick={toggle}>
          {title} <span class="count">{t.howMany(others.length, set)}</span>
        </summary>
        {isShown && <Fields of={of} names={others.map(({ key }) => key)} />}
      </details>
    )
}
