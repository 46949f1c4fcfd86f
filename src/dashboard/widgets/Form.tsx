// Forms and their fields. A form shows why the broker has refused it, and keeps what the user has typed.
import type { ComponentChildren } from "preact"
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks"
import type { ManualSection } from "../manualSections.ts"
import { messageOf } from "../state/api.ts"
import { texts } from "../texts.ts"
import { HelpLink } from "./HelpLink.tsx"
import { Alert, InView, Waiting } from "./notices.tsx"

/** Returns the content of a field; "" for a box that is not checked. */
export type Fields = (name: string) => string

export interface FormProps {
  readonly verb: string
  /** Only a confirmation, which has no fields, has no section. */
  readonly manual: ManualSection | undefined
  readonly isDangerous?: boolean
  readonly isDisabled?: boolean
  readonly run: (field: Fields) => unknown
  readonly cancel?: () => void
  readonly cancelVerb?: string | undefined
  readonly children?: ComponentChildren
}

export const Form = ({ cancel, cancelVerb, children, isDangerous, isDisabled, manual, run, verb }: FormProps) => {
  const [error, setError] = useState<string>()
  const [isBusy, setBusy] = useState(false)
  const submit = async (data: FormData) => {
    setBusy(true)
    setError(undefined)
    try {
      await run((name) => String(data.get(name) ?? ""))
    } catch (thrown) {
      setError(messageOf(thrown))
    }
    setBusy(false)
  }
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        if (!isBusy) void submit(new FormData(event.currentTarget))
      }}
    >
      {children}
      <div class="buttons">
        {cancel && <button type="button" onClick={cancel}>{cancelVerb ?? texts.page.cancel}</button>}
        <button class={isDangerous ? "danger" : "primary"} disabled={isDisabled} aria-disabled={isBusy}>{verb}</button>
        {manual !== undefined && <HelpLink to={manual} />}
      </div>
      {isBusy && <Waiting />}
      {error !== undefined && (
        <InView class="wide">
          <Alert of={error} />
        </InView>
      )}
    </form>
  )
}

export const plainText = { autocomplete: "off", autocapitalize: "off", spellcheck: false } as const

interface FieldProps {
  readonly label: string
  readonly name: string
  readonly type?: "password" | "number" | "lines"
  readonly defaultValue?: string | undefined
  readonly placeholder?: string
  readonly autocomplete?: string
  readonly required?: boolean
  readonly wide?: boolean
  /** Values and their labels. */
  readonly options?: ReadonlyArray<string> | Readonly<Record<string, string>>
  readonly onChoose?: (select: HTMLSelectElement) => void
  readonly onText?: (text: string) => void
}

export const Field = ({ label, onChoose, onText, options, type, wide, ...rest }: FieldProps) => {
  const shared = { id: useId(), ...plainText, ...rest } as const
  const control = () => {
    if (type === "lines") return <textarea rows={2} {...shared} />
    if (type === "number") return <input type="number" min={0} max={0xffff_ffff} {...shared} />
    if (type === "password") return <input type="password" {...shared} />
    if (options === undefined) return <input {...shared} onInput={(event) => onText?.(event.currentTarget.value)} />
    const pairs = Array.isArray(options) ? options.map((one) => [one, one]) : Object.entries(options)
    return (
      <select id={shared.id} name={rest.name} onChange={(event) => onChoose?.(event.currentTarget)}>
        {pairs.map(([value, text]) => (
          <option key={value} value={value} selected={value === rest.defaultValue}>{text}</option>
        ))}
      </select>
    )
  }
  return (
    <div class={wide ? "field wide" : "field"}>
      <label for={shared.id}>{label}</label>
      {control()}
    </div>
  )
}

interface CheckProps {
  readonly label: string
  readonly name: string
  readonly defaultChecked?: boolean
  readonly onCheck?: (box: HTMLInputElement) => void
}

export const Check = ({ label, onCheck, ...rest }: CheckProps) => (
  <label class="check">
    <input type="checkbox" {...rest} onChange={(event) => onCheck?.(event.currentTarget)} /> {label}
  </label>
)

interface SearchProps {
  readonly label: string
  readonly initial?: string
  readonly onSearch: (text: string) => void
}

/** Reports its text when the user pauses. */
export const Search = ({ initial = "", label, onSearch }: SearchProps) => {
  const [text, setText] = useState<string>()
  const reported = useRef(initial)
  // The back button can change the search.
  useLayoutEffect(() => {
    if (initial !== reported.current) setText(undefined)
    reported.current = initial
  }, [initial])
  useEffect(() => {
    const timer = setTimeout(() => text !== undefined && onSearch(reported.current = text), 150)
    return () => clearTimeout(timer)
  }, [text])
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      spellcheck={false}
      autocapitalize="off"
      value={text ?? initial}
      onInput={(event) => setText(event.currentTarget.value)}
    />
  )
}

interface SwitchProps<Key> {
  readonly options: ReadonlyArray<readonly [Key, string]>
  readonly chosen: Key
  readonly choose: (key: Key) => void
}

export const Switch = <Key extends boolean | string>({ choose, chosen, options }: SwitchProps<Key>) => (
  <div class="switch">
    {options.map(([key, label]) => (
      <button
        key={label}
        type="button"
        aria-pressed={key === chosen}
        onClick={() => choose(key)}
      >
        {label}
      </button>
    ))}
  </div>
)
