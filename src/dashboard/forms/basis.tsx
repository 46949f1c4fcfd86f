// Loads the declarations and the present settings for the forms, and keeps the entries of a form.
import { type ComponentChildren, createContext } from "preact"
import { useContext, useEffect, useState } from "preact/hooks"
import type { Config, ConfigSchema } from "../../manage/config/api.ts"
import { ask, mayChange, messageOf } from "../state/api.ts"
import type { Fetched } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Alert } from "../widgets/notices.tsx"
import { type Basis, type Draft, freeName, textIn, valueOf } from "./draft.ts"

type WithTasks = Basis & Pick<ConfigSchema, "tasks">

interface Loaded extends WithTasks {
  readonly isWritable: boolean
  /** Asks the broker again. The entries of the forms stay. */
  readonly renew: () => Promise<void>
}

const context = createContext<Loaded | undefined>(undefined)

/** The declarations are large and change only with the version of the broker. */
let schema: ConfigSchema | undefined

const load = async (): Promise<WithTasks> => {
  const [declared, config, inForce] = await Promise.all([
    schema ?? ask<ConfigSchema>("config/schema"),
    ask<Config>("config"),
    ask<Basis["inForce"]>("settings")
  ])
  schema = declared
  return { ...declared, config, inForce }
}

const renewals = new Set<() => Promise<void>>()

/** Makes the open lists and forms show a change that was made elsewhere on the page. */
export const renewForms = () => Promise.all([...renewals].map((renew) => renew()))

export const WithBasis = ({ children }: { readonly children: ComponentChildren }) => {
  const [{ error, value }, setResponse] = useState<Fetched<WithTasks>>({})
  const renew = async () => setResponse({ value: await load() })
  useEffect(() => void renew().catch((thrown) => setResponse({ error: messageOf(thrown) })), [])
  useEffect(() => {
    renewals.add(renew)
    return () => void renewals.delete(renew)
  }, [])
  if (error !== undefined) return <Alert of={error} />
  if (value === undefined) return <p class="empty" aria-busy>{texts.page.loading}</p>
  const isWritable = mayChange() && value.config.writable
  return <context.Provider value={{ ...value, isWritable, renew }}>{children}</context.Provider>
}

export const useBasis = (): Loaded => {
  const loaded = useContext(context)
  if (loaded === undefined) throw new Error("A form has to be within WithBasis.")
  return loaded
}

export interface OpenDraft extends Draft {
  /** Returns the value of a field as a text, or its default. */
  readonly text: (key: string) => string
  /** False while the field has what the form has proposed. */
  readonly isEntered: (key: string) => boolean
  readonly enter: (entries: Draft["entries"]) => void
  readonly rename: (name: string) => void
}

/** Returns the items of a field that is a list. */
export const listIn = (draft: OpenDraft, key: string): ReadonlyArray<string> => {
  const declaration = draft.table.settings.find((one) => one.key === key)
  const value = declaration && valueOf(declaration, draft.text(key))
  return Array.isArray(value) ? value.map(String) : []
}

interface Proposal {
  readonly name?: string
  readonly entries?: Draft["entries"]
}

/**
 * Opens a table of the settings. Without a name the table is new, and has the proposed name and entries wherever the user
 * has made none. The proposal may depend on the user's entries.
 */
export const useDraft = (
  kind: string,
  name: string | undefined,
  propose: (entered: Draft["entries"]) => Proposal = () => ({})
): OpenDraft => {
  const basis = useBasis()
  const [entered, setEntered] = useState<Draft["entries"]>({})
  const [typedName, rename] = useState<string>()
  const table = basis.tables.find((one) => one.name === kind)
  if (table === undefined) throw new Error(`The broker has no table [${kind}].`)
  const proposal = name === undefined ? propose(entered) : {}
  const draft = {
    table,
    name: name ?? typedName ?? freeName(basis, kind, proposal.name ?? table.example ?? ""),
    isNew: name === undefined,
    isTouched: typedName !== undefined || Object.keys(entered).length > 0,
    entries: { ...proposal.entries, ...entered }
  }
  return {
    ...draft,
    text: (key) => textIn(basis, draft, key),
    isEntered: (key) => key in entered,
    enter: (entries) => setEntered((before) => ({ ...before, ...entries })),
    rename
  }
}
